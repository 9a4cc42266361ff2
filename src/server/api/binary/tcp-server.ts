import { PooledBuffer } from '../../../base/pooled-buffer.ts';
import { CairnError } from '../../../base/errors.ts';
import { SILENT_LOGGER, type Logger } from '../../../base/logger.ts';
import { HotRequestReader } from '../../../encoding/codec/client-hot-codec.ts';
import type { Metrics } from '../../observability/metrics.ts';
import { UNKNOWN_KIND, type RequestSeries, type RequestMetrics } from '../../observability/request-metrics.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';
import type { Listener, Network } from '../../../ports/network.ts';
import type { Random } from '../../../ports/random.ts';
import { DEFAULT_MEMORY_BUDGET_BYTES, MemoryBudget } from '../../../ports/memory-budget.ts';
import type { EtcdKeyspace } from '../../../database/etcd/keyspace.ts';
import type { Source } from '../../../streams/mirror/source.ts';
import type { Service } from '../../../database/service/service.ts';
import { Admission, type AdmissionOptions } from '../admission.ts';
import type { CutOff } from '../cut-off.ts';
import type { CatalogCalls } from '../operations/data-calls.ts';
import { operationOf } from '../operations/table.ts';
import { statusOfOutcome } from '../problem.ts';
import { RequestGate, type GatedPort } from '../request-gate.ts';
import { WriterPool } from '../writer-pool.ts';
import { ClientConnection, type ConnectionHost } from './client-connection.ts';
import type { ClusterMapFields } from './cluster-map-answer.ts';
import { DEFAULT_TCP_LIMITS, type TcpLimits } from './limits.ts';
import type { JsonCheck, Body } from './requests.ts';
import { UnaryRequests } from './unary-requests.ts';

export interface TcpServerOptions extends AdmissionOptions {
  readonly service: Service;
  /** Default: the server has its own budget. */
  readonly memory?: MemoryBudget;
  /** Default: no request is ever held. */
  readonly gate?: RequestGate;
  /** Default: the node is never cut off. */
  readonly cutOff?: CutOff;
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Pick<Random, 'uint32'>;
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
  readonly checkJson: JsonCheck;
  /** The leaders of all partitions, as this node knows them. Default: an empty map. */
  readonly clusterMap?: () => ClusterMapFields;
  /** Names the cluster and its last promotion, for run ids. Default: ''. */
  readonly dataOrigin?: () => string;
  readonly metrics: Metrics;
  readonly limits?: Partial<TcpLimits>;
  readonly logger?: Logger;
  /** Without it no mirror can follow. */
  readonly source?: Source;
  readonly etcdKeyspace?: EtcdKeyspace;
  /** Without it, requests about indexes and schemas are rejected. */
  readonly catalog?: CatalogCalls;
}

/** Time between the notice of a shutdown and the end of idle connections. */
const DRAIN_NOTICE_MS = 100;
const DRAIN_POLL_MS = 20;

/** The server of the binary client protocol (proto/README.md). */
export class TcpServer implements ConnectionHost, GatedPort {
  service!: Service;
  readonly gate: RequestGate;
  readonly admission: Admission;
  readonly limits: TcpLimits;
  readonly logger: Logger;
  source: Source | null = null;
  etcdKeyspace: EtcdKeyspace | null = null;
  catalog: CatalogCalls | null = null;
  requests!: UnaryRequests;
  readonly getSeries: RequestSeries;
  readonly putSeries: RequestSeries;
  readonly clock: Clock;
  readonly random: Pick<Random, 'uint32'>;
  clusterMap!: () => ClusterMapFields;
  dataOrigin!: () => string;
  readonly writer = new PooledBuffer();
  readonly writers = new WriterPool();
  readonly reader = new HotRequestReader();
  readonly memory: MemoryBudget;
  draining = false;
  readonly #metrics: RequestMetrics;
  readonly #checkJson: JsonCheck;
  readonly #connections = new Set<ClientConnection>();
  #awake: ClientConnection[] = [];
  #listener: Listener | null = null;
  #sweepTimer: Timer | null = null;
  #sweeps = 0;
  #sweptAtMs = 0;
  #onEmpty: (() => void) | null = null;

  private constructor(options: TcpServerOptions) {
    this.admission = new Admission(options);
    options.profiler?.addPort(() => [...this.#connections].flatMap(({ runningCalls }) => runningCalls));
    this.limits = { ...DEFAULT_TCP_LIMITS, ...options.limits };
    this.memory = options.memory ?? new MemoryBudget(DEFAULT_MEMORY_BUDGET_BYTES, options.clock);
    this.logger = options.logger ?? SILENT_LOGGER;
    this.#checkJson = options.checkJson;
    this.clock = options.clock;
    this.random = options.random;
    this.#metrics = options.metrics.addProtocol('tcp', statusOfOutcome);
    this.getSeries = this.seriesOf('get');
    this.putSeries = this.seriesOf('put');
    this.gate = options.gate ?? new RequestGate(options.clock);
    this.gate.add(this);
    options.cutOff?.onRound(() => {
      for (const connection of this.#connections) connection.letGo();
    });
    this.switchTo(options);
  }

  /** Rejects with a NetworkError when the port is taken. */
  static async listen(options: TcpServerOptions): Promise<TcpServer> {
    const server = new TcpServer(options);
    server.#listener = await options.network.listen(options.host, options.port, (stream) => {
      const connection = new ClientConnection(stream, server, server.#servedMs);
      server.#connections.add(connection);
      if (server.#connections.size > server.limits.maxConnections) {
        const problem =
          `the node accepts at most ${server.limits.maxConnections} connections; ` + 'retry later or use another node';
        connection.refuse(new CairnError('overloaded', problem));
      }
    });
    server.#sweepLater();
    return server;
  }

  /** Serves the node in `options` from now on. The connections keep their users. */
  switchTo(options: TcpServerOptions): void {
    this.service = options.service;
    this.admission.switchTo(options);
    this.clusterMap = options.clusterMap ?? (() => ({}));
    this.dataOrigin = options.dataOrigin ?? (() => '');
    this.source = options.source ?? null;
    this.etcdKeyspace = options.etcdKeyspace ?? null;
    this.catalog = options.catalog ?? null;
    this.requests = this.requestsOf(this.admission.serviceFor(null, this.service), '');
    for (const connection of this.#connections) connection.useCurrentNode();
  }

  get isDrained(): boolean {
    for (const connection of this.#connections) if (!connection.isDrained) return false;
    return true;
  }

  holdChanged(isHolding: boolean): void {
    if (!isHolding) for (const connection of this.#connections) connection.gateOpened();
  }

  endStreams(reason: CairnError): void {
    for (const connection of this.#connections) connection.endStreams(reason);
  }

  abortRequests(): void {
    for (const connection of this.#connections) connection.abortRequests();
  }

  requestsOf(service: Service, user: string): UnaryRequests {
    return new UnaryRequests({ service, user, limits: this.limits, checkJson: this.#checkJson });
  }

  seriesOf(body: Body | undefined): RequestSeries {
    if (body === undefined) return this.#metrics.series(UNKNOWN_KIND);
    const operation = operationOf(body);
    return this.#metrics.series(operation, operation.request.label);
  }

  get port(): number {
    return this.#listener!.port;
  }

  get connectionCount(): number {
    return this.#connections.size;
  }

  wake(connection: ClientConnection): void {
    this.#awake.push(connection);
    if (this.#awake.length === 1) this.clock.defer(() => this.#finishTurn());
  }

  #finishTurn(): void {
    const awake = this.#awake;
    this.#awake = [];
    for (const connection of awake) connection.finishTurn();
  }

  closed(connection: ClientConnection): void {
    this.#connections.delete(connection);
    if (this.#connections.size === 0) this.#onEmpty?.();
  }

  /** The clock of the connections' timeouts. It stands still while a sweep is late, which is not a client's fault. */
  get #servedMs(): number {
    const { sweepMs } = this.limits;
    return this.#sweeps * sweepMs + Math.min(sweepMs, this.clock.monotonicMs() - this.#sweptAtMs);
  }

  #sweepLater(): void {
    this.#sweptAtMs = this.clock.monotonicMs();
    this.#sweepTimer = this.clock.setTimer(this.limits.sweepMs, () => {
      const servedMs = ++this.#sweeps * this.limits.sweepMs;
      for (const connection of this.#connections) connection.sweep(servedMs);
      this.#sweepLater();
    });
  }

  /**
   * Refuses new connections and requests, answers those under way, then closes. Cuts connections
   * that are not done after `timeoutMs`.
   */
  async close(timeoutMs: number): Promise<void> {
    this.draining = true;
    const deadlineMs = this.clock.monotonicMs() + timeoutMs;
    const listening = this.#listener!.close();
    for (const connection of this.#connections) connection.startDrain();
    await this.#emptyWithin(Math.min(DRAIN_NOTICE_MS, timeoutMs));
    while (this.#connections.size > 0 && this.clock.monotonicMs() < deadlineMs) {
      for (const connection of this.#connections) connection.endDrain();
      await this.#emptyWithin(DRAIN_POLL_MS);
    }
    for (const connection of this.#connections) connection.destroy();
    this.#sweepTimer?.cancel();
    await listening;
  }

  /** Resolves when the last connection has closed, or after `delayMs`. */
  async #emptyWithin(delayMs: number): Promise<void> {
    if (this.#connections.size === 0 || delayMs <= 0) return;
    await new Promise<void>((resolve) => {
      const timer = this.clock.setTimer(delayMs, resolve);
      this.#onEmpty = () => {
        timer.cancel();
        resolve();
      };
    });
    this.#onEmpty = null;
  }
}
