import { NO_STEPS, type ClockSteps } from '../../../base/clock-steps.ts';
import type { Identity } from '../../../database/access/identity.ts';
import type { CairnError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { JsonScanner } from '../../../encoding/codec/json-scan.ts';
import type { RunningRequest } from '../../observability/load-profiler.ts';
import type { Metrics } from '../../observability/metrics.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Http } from '../../../ports/http.ts';
import type { Random } from '../../../ports/random.ts';
import { DEFAULT_MEMORY_BUDGET_BYTES, MemoryBudget } from '../../../ports/memory-budget.ts';
import type { Service } from '../../../database/service/service.ts';
import { Admission, type AdmissionOptions } from '../admission.ts';
import { CutOff } from '../cut-off.ts';
import { OpenRequests, type ListedRequest } from '../open-requests.ts';
import { RequestGate, type GatedPort } from '../request-gate.ts';
import { TrustedProxies } from '../trusted-proxies.ts';
import { WriterPool } from '../writer-pool.ts';
import { BrowserGuard, type BrowserGuardOptions } from './browser-guard.ts';
import { FailureCloser } from './failover.ts';
import { PipeliningDetector } from './pipelining-detector.ts';
import { KeyDecoder } from './request/key.ts';
import { RequestHeaders } from './request/request-headers.ts';
import { RequestIds } from './request/request-id.ts';
import { RevisionHead } from './response/revision-head.ts';
import { ShortViews } from './response/short-views.ts';
import { TurnLimit } from './turn-limit.ts';

export interface HttpLimits {
  readonly maxValueBytes: number;
  /** The largest body of a batch request, and of its answer. */
  readonly maxBodyBytes: number;
}

/**
 * What an unanswered request is doing, as the gate sees it:
 * - `waiting`: for its body or at the gate. It can go on with a reopened node.
 * - `executing`: in the node.
 * - `streaming`: its response has begun, and needs the node for the rest.
 * - `detached`: it needs no open node. For example, a plugin's own requests wait at the gate.
 */
export type RequestStage = 'waiting' | 'executing' | 'streaming' | 'detached';

/** An `Exchange`, as its context sees it. */
interface OpenExchange extends ListedRequest, RunningRequest {
  readonly isCounted: boolean;
  readonly stage: RequestStage;
  readAddress(): void;
  useCurrentNode(): void;
  endStream(reason: CairnError): void;
  abandon(): void;
}

/** The defaults of the limits are 1 MiB for a value, and 16 MiB for a body. */
export interface HttpContextOptions extends AdmissionOptions, BrowserGuardOptions, Partial<HttpLimits> {
  readonly service: Service;
  readonly http: Omit<Http, 'listen'>;
  /** Default: the server has its own budget. */
  readonly memory?: MemoryBudget;
  /** Default: no request is ever held. */
  readonly gate?: RequestGate;
  /** Default: the node is never cut off. */
  readonly cutOff?: CutOff;
  /** The first revision of this store (`HistoryBegin.revision`). Default: 0. */
  readonly storeBegin?: () => number;
  /** Names the cluster and its last promotion, for run ids. Default: ''. */
  readonly dataOrigin?: () => string;
  /** `Engine.history.floor`. Default: 0. */
  readonly historyFloor?: () => number;
  /** `Engine.clockSteps`. Default: none. */
  readonly clockSteps?: () => ClockSteps;
  /** Whether the node rejects writes until its disk has caught up. Default: never. */
  readonly hasStalledWrites?: () => boolean;
  /** The addresses and networks whose X-Forwarded-For is believed. Default: none. */
  readonly trustedProxies?: readonly string[];
  readonly metrics: Metrics;
  readonly clock: Clock;
  readonly random: Pick<Random, 'uint32'>;
  readonly logger: Logger;
}

const SCRATCH_BYTES = 64 << 10;
const MAX_ADDRESS_DELAY_MS = 1000;
const noRevision = (): number => 0;

/**
 * What all requests of one server share. `key`, `headers`, `scanner` and `writer` are scratch
 * objects that are valid only during the current call stack.
 */
export class HttpContext implements GatedPort {
  readonly nodeId: string;
  /** Changes when the node reopens, which can happen while a request waits for its body. */
  partitionCount!: number;
  storeBegin!: () => number;
  dataOrigin!: () => string;
  historyFloor!: () => number;
  clockSteps!: () => ClockSteps;
  hasStalledWrites!: () => boolean;
  readonly gate: RequestGate;
  readonly cutOff: CutOff;
  readonly failureCloser = new FailureCloser();
  readonly exchanges = new OpenRequests<OpenExchange>();
  readonly admission: Admission;
  readonly metrics: Metrics;
  readonly clock: Clock;
  readonly random: Pick<Random, 'uint32'>;
  readonly logger: Logger;
  readonly pipelining: PipeliningDetector;
  readonly keepAliveHeader: string;
  readonly requestIds: RequestIds;
  readonly limits: HttpLimits;
  readonly guard: BrowserGuard;
  readonly proxies: TrustedProxies;
  readonly memory: MemoryBudget;
  readonly turnLimit: TurnLimit;
  readonly key = new KeyDecoder();
  readonly headers = new RequestHeaders();
  readonly scanner = new JsonScanner();
  readonly writer = new ByteWriter(SCRATCH_BYTES, SCRATCH_BYTES);
  readonly written = new ShortViews(this.writer);
  readonly revisionHead: RevisionHead;
  /** Answers that outlive the current call stack borrow their writer here. */
  readonly writers = new WriterPool();
  /** True once the node shuts down: each answer then closes its connection. */
  draining = false;
  /** The number of open requests when the last round of `cutOff` began. Most of them are event streams. */
  requestsAtRound = 0;
  /** The streams that may wait for their clients beyond the server's timeout. */
  readonly slowStreams = new Set<object>();
  #inFlight = 0;
  #willReadAddresses = false;
  #idleCallbacks: (() => void)[] = [];
  readonly #jsonHeads: string[] = [];
  #service!: Service;

  constructor(options: HttpContextOptions) {
    this.nodeId = options.service.nodeId;
    this.admission = new Admission(options);
    options.profiler?.addPort(() => this.exchanges.all.filter(({ isCounted }) => !isCounted));
    this.metrics = options.metrics;
    this.clock = options.clock;
    this.random = options.random;
    this.logger = options.logger;
    this.pipelining = new PipeliningDetector(options.http, options.clock, options.logger);
    this.keepAliveHeader = options.http.keepAliveHeader;
    this.requestIds = new RequestIds(options.random);
    this.revisionHead = new RevisionHead(
      (partition) => this.jsonHead(partition),
      this.requestIds.prefix,
      this.keepAliveHeader,
    );
    const { maxValueBytes = 1 << 20, maxBodyBytes = 16 << 20 } = options;
    this.limits = { maxValueBytes, maxBodyBytes };
    this.memory = options.memory ?? new MemoryBudget(DEFAULT_MEMORY_BUDGET_BYTES, options.clock);
    this.turnLimit = new TurnLimit(options.clock);
    this.guard = new BrowserGuard(options);
    this.proxies = new TrustedProxies(options.trustedProxies ?? []);
    this.gate = options.gate ?? new RequestGate(options.clock);
    this.gate.add(this);
    this.cutOff = options.cutOff ?? new CutOff();
    this.cutOff.onRound(() => (this.requestsAtRound = this.exchanges.all.length));
    this.switchTo(options);
  }

  /** Serves the node in `options` from now on, also to the requests that wait. */
  switchTo(
    options: Pick<
      HttpContextOptions,
      'service' | 'storeBegin' | 'dataOrigin' | 'historyFloor' | 'clockSteps' | 'hasStalledWrites' | 'access'
    >,
  ): void {
    this.#service = options.service;
    this.partitionCount = options.service.partitionCount;
    this.storeBegin = options.storeBegin ?? noRevision;
    this.dataOrigin = options.dataOrigin ?? (() => '');
    this.historyFloor = options.historyFloor ?? noRevision;
    this.clockSteps = options.clockSteps ?? (() => NO_STEPS);
    this.hasStalledWrites = options.hasStalledWrites ?? (() => false);
    this.admission.switchTo(options);
    for (const exchange of this.exchanges.all) exchange.useCurrentNode();
  }

  get isDrained(): boolean {
    return this.exchanges.all.every(({ stage }) => stage !== 'executing');
  }

  endStreams(reason: CairnError): void {
    for (const exchange of [...this.exchanges.all]) exchange.endStream(reason);
  }

  abortRequests(): void {
    for (const exchange of [...this.exchanges.all]) exchange.abandon();
  }

  /** Returns the service with the rights of the user. Handlers get no other one. */
  serviceFor(identity: Identity | null): Service {
    return this.admission.serviceFor(identity, this.#service);
  }

  /**
   * The headers of a JSON answer up to the revision. The caller appends the revision and a double
   * quote. All are one header value with line breaks: one call of uWebSockets instead of four.
   * `partition` is -1 without one.
   */
  jsonHead(partition: number): string {
    return (this.#jsonHeads[partition + 1] ??= `application/json${this.dataHeaders(partition)}\r\nETag: "`);
  }

  /** The headers that name the node and the partition. `partition` -1: no partition. */
  dataHeaders(partition: number): string {
    const node = `\r\nX-Cairn-Node: ${this.nodeId}`;
    return partition === -1 ? node : `${node}\r\nX-Cairn-Partition: ${partition}`;
  }

  /**
   * A slow request needs its client's address, which is gone once the client has left. Reading the address for each
   * request would cost 3 % of a get, so a timer reads the addresses of the requests that are open.
   */
  readAddressesSoon(): void {
    if (this.#willReadAddresses || this.admission.slowMs === Infinity) return;
    this.#willReadAddresses = true;
    this.clock.setTimer(Math.min(MAX_ADDRESS_DELAY_MS, this.admission.slowMs / 2), () => {
      this.#willReadAddresses = false;
      for (const exchange of this.exchanges.all) exchange.readAddress();
    });
  }

  /** Counts a request that is answered later. `end` must follow. */
  begin(): void {
    this.#inFlight++;
  }

  end(): void {
    if (--this.#inFlight > 0) return;
    const callbacks = this.#idleCallbacks;
    this.#idleCallbacks = [];
    for (const callback of callbacks) callback();
  }

  /** Resolves when no request waits for its answer. */
  idle(): Promise<void> {
    return this.#inFlight === 0 ? Promise.resolve() : new Promise((resolve) => this.#idleCallbacks.push(resolve));
  }
}
