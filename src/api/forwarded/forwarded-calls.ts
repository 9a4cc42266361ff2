import { GuardedCalls } from '../../access/guarded-service.js';
import type { Authenticator } from '../../access/authenticator.js';
import { AssertionFailure } from '../../base/assert.js';
import { CairnError } from '../../base/errors.js';
import { bugPlanted } from '../../base/mutations.js';
import type { Logger } from '../../base/logger.js';
import { principalOf, userField, type Principal } from '../../base/principal.js';
import { HotRequestReader, MAX_PUT_ANSWER_FRAME_BYTES, writePutAnswerFrame } from '../../codec/client-hot-codec.js';
import {
  decodeRequest,
  encodeResponseFrame,
  errorToWire,
  type Request,
  type ResponseFields,
} from '../../codec/client-protocol.js';
import { FRAME_HEADER_BYTES } from '../../codec/frame.js';
import type { Clock } from '../../ports/clock.js';
import type { Command } from '../../commands/command.js';
import type { PartitionMap } from '../../cluster/partition-map.js';
import type { LocalService } from '../../service/service.js';
import { DEFAULT_TCP_LIMITS, type TcpLimits } from '../binary/limits.js';
import { readOptionsOf } from '../binary/requests.js';
import { UnaryRequests, type AnswerSink } from '../binary/unary-requests.js';
import { NeverForwards } from './never-forwards.js';

export interface ForwardedCallsOptions {
  readonly local: LocalService;
  readonly map: PartitionMap;
  /** Default: rights are not checked. */
  readonly access?: Authenticator;
  readonly clock: Clock;
  readonly logger: Logger;
  /** A write was taken that came in through another node. */
  readonly onWrite?: (partition: number, nodeId: string) => void;
  readonly maxCalls?: number;
  readonly maxBytes?: number;
  readonly limits?: Partial<Pick<TcpLimits, 'maxValueBytes' | 'maxBatchKeys' | 'maxFrameBytes'>>;
}

/** What nodes forward: reads of one key, and every kind of command. */
const FORWARDABLE: Readonly<Record<'get' | 'versions' | Command['kind'], true>> = {
  get: true,
  versions: true,
  put: true,
  delete: true,
  patch: true,
  batch: true,
  txn: true,
};
/** Calls that are being executed, and their bytes, of all nodes together. */
const DEFAULT_MAX_CALLS = 16_384;
const MAX_SENDERS = 10_000;
const DEFAULT_MAX_BYTES = 64 << 20;
/** Values were checked where they came in, and frames between nodes have checksums. */
const checkedBefore = (): null => null;

/** Answers what other nodes send on because this node leads the partitions, or holds their data. */
export class ForwardedCalls {
  readonly #requestsFrom: (nodeId: string, user: Principal, isChecked: boolean) => UnaryRequests;
  readonly #access: Authenticator | null;
  /** By the node that sends them, their user, and whether its rights are checked here too. */
  readonly #requests = new Map<string, UnaryRequests>();
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #reader = new HotRequestReader();
  readonly #maxCalls: number;
  readonly #maxBytes: number;
  #calls = 0;
  #bytes = 0;

  constructor({ local, map, access, clock, logger, onWrite, limits, ...bounds }: ForwardedCallsOptions) {
    this.#maxCalls = bounds.maxCalls ?? DEFAULT_MAX_CALLS;
    this.#maxBytes = bounds.maxBytes ?? DEFAULT_MAX_BYTES;
    this.#access = access ?? null;
    this.#requestsFrom = (nodeId, user, isChecked) => {
      const service = new NeverForwards(local, map, (partition) => onWrite?.(partition, nodeId));
      return new UnaryRequests({
        service: access !== undefined && isChecked ? new GuardedCalls(service, access.ofUser(user)) : service,
        user: userField(user)!,
        limits: { ...DEFAULT_TCP_LIMITS, ...limits },
        checkJson: checkedBefore,
      });
    };
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Takes the bytes of a Request and resolves with those of its Response. What it rejects had no
   * effect.
   */
  handle(body: Uint8Array, from: string, timeoutMs: number): Promise<Uint8Array> {
    return new Promise((resolve) => this.#begin(body, from, timeoutMs, resolve));
  }

  #begin(body: Uint8Array, from: string, timeoutMs: number, answer: (response: Uint8Array) => void): void {
    const { length } = body;
    const isFull = this.#calls >= this.#maxCalls || this.#bytes + length > this.#maxBytes;
    if (isFull && this.#calls > 0) {
      const found = `${this.#calls} calls with ${this.#bytes} bytes`;
      throw new CairnError('overloaded', `the leader is executing ${found} of other nodes; retry`);
    }
    const isPlainPut = this.#reader.read(body, 0, length) === 'put';
    const request = isPlainPut ? null : decodeRequest(body, 0, length);
    // A node of a later version may forward a kind that this one can't read.
    if (request !== null && !Object.hasOwn(FORWARDABLE, request.body ?? '')) {
      const known = Object.keys(FORWARDABLE).join(', ');
      throw new CairnError('not_implemented', `expected one of ${known}; found ${request.body ?? 'an unknown kind'}`);
    }
    const requests = this.#of(from, principalOf(request?.user ?? '', request?.roles));
    this.#calls++;
    this.#bytes += length;
    const call = new ForwardedCall(this.#clock, timeoutMs, this.#logger, (response) => {
      this.#calls--;
      this.#bytes -= length;
      answer(response);
    });
    if (request === null) requests.plainPut(call, body, this.#reader);
    else dispatch(requests, request, call);
  }

  /**
   * The other node has checked the rights. This one does so again, as the other may not have heard that
   * they have changed. If this one may not know the newest rights, it takes the other's word: otherwise the
   * partitions that it leads would take no writes while it can't hear of a change.
   */
  #of(nodeId: string, user: Principal): UnaryRequests {
    const isEnabled = this.#access?.isEnabled === true;
    const problem = this.#access?.problem ?? null;
    if (isEnabled && user === '' && !bugPlanted('access-forwarded-unchecked')) {
      const text = 'authentication was turned on; send the request again with a token';
      // After a restart, this node may not know yet that it was turned off again.
      throw problem ?? new CairnError('unauthenticated', text);
    }
    const isChecked = isEnabled && user !== '' && problem === null;
    const name = user === '' ? nodeId : `${nodeId} ${isChecked} ${user}`;
    let requests = this.#requests.get(name);
    if (requests === undefined) {
      if (this.#requests.size >= MAX_SENDERS) this.#requests.clear();
      this.#requests.set(name, (requests = this.#requestsFrom(nodeId, user, isChecked)));
    }
    return requests;
  }
}

function dispatch(requests: UnaryRequests, request: Request, call: ForwardedCall): void {
  const { id } = request;
  if (request.versions) requests.versions(call, id, request.versions);
  else if (!request.get) requests.write(call, id, request);
  else {
    const options = readOptionsOf(request.get);
    if (options instanceof CairnError) call.answerError(id, options);
    else requests.get(call, id, request.get.key ?? new Uint8Array(0), options);
  }
}

/** One call of another node, until its answer. */
class ForwardedCall implements AnswerSink {
  readonly #clock: Clock;
  readonly #deadlineMs: number;
  readonly #logger: Logger;
  readonly #resolve: (response: Uint8Array) => void;

  constructor(clock: Clock, timeoutMs: number, logger: Logger, resolve: (response: Uint8Array) => void) {
    this.#clock = clock;
    this.#deadlineMs = clock.monotonicMs() + timeoutMs;
    this.#logger = logger;
    this.#resolve = resolve;
  }

  /** The other node waits for the answer. */
  get isOpen(): boolean {
    return this.#clock.monotonicMs() < this.#deadlineMs;
  }

  // The connections between nodes count what is under way.
  began(): void {}
  ended(): void {}

  answerPut(id: number, revision: number): void {
    const frame = new Uint8Array(MAX_PUT_ANSWER_FRAME_BYTES);
    this.#resolve(frame.subarray(FRAME_HEADER_BYTES, writePutAnswerFrame(frame, 0, id, revision)));
  }

  answer(response: ResponseFields): void {
    this.#resolve(encodeResponseFrame(response).subarray(FRAME_HEADER_BYTES));
  }

  answerError(id: number, error: CairnError): void {
    this.answer({ id, error: errorToWire(error) });
  }

  unexpected(error: unknown): CairnError {
    // A broken invariant is not answered: it becomes an unhandled rejection, which ends the
    // process.
    if (error instanceof AssertionFailure) throw error;
    this.#logger.error({ err: error }, 'a forwarded request failed unexpectedly');
    return new CairnError('internal', 'the request failed; the log of the leader says why', { cause: error });
  }
}
