// A client may call any node, but only the leader of a partition can write to it. So a node
// forwards the request as a message of the binary protocol, and this file executes it with the
// handlers that clients use. A call is forwarded once: a node that does not lead answers
// `not_leader`, and the first node tries again. So calls cannot circle, and one node knows whether
// a write may have taken effect.

import type { Authenticator } from '../../../database/access/authenticator.ts';
import { GuardedCalls, type UserRights } from '../../../database/access/guarded-service.ts';
import { Stranger } from '../../../database/access/stranger.ts';
import { AssertionFailure } from '../../../base/assert.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { principalOf, userField, type Principal } from '../../../base/principal.ts';
import {
  HotRequestReader,
  MAX_PUT_ANSWER_FRAME_BYTES,
  writePutAnswerFrame,
} from '../../../encoding/codec/client-hot-codec.ts';
import {
  decodeRequest,
  encodeResponseFrame,
  errorToWire,
  type Request,
  type ResponseFields,
} from '../../../encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../encoding/codec/frame.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { MemoryBudget, MemoryShare } from '../../../ports/memory-budget.ts';
import { QueuePool, type QueueQuota } from '../../../ports/queue-pool.ts';
import type { ReadOptions } from '../../../database/reads/scan.ts';
import { admitForwarded, forwardedStrangerRefusal } from '../admission.ts';
import { DEFAULT_TCP_LIMITS } from '../binary/limits.ts';
import type { CommandChecks, Body } from '../binary/requests.ts';
import { UnaryRequests, type AnswerSink } from '../binary/unary-requests.ts';
import type { BinaryRequest } from '../operations/binary-request.ts';
import { operationOf } from '../operations/table.ts';
import { NeverForwards, type NeverForwardsOptions } from './never-forwards.ts';

export interface ForwardedCallsOptions extends NeverForwardsOptions {
  /** Default: rights are not checked. */
  readonly access?: Authenticator;
  readonly memory: MemoryBudget;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly maxCalls?: number;
  readonly queuePool?: QueuePool;
  readonly limits?: Partial<CommandChecks['limits']>;
}

/** The limit for the calls in progress, from all nodes together. */
const DEFAULT_MAX_CALLS = 16_384;
const MAX_SENDERS = 10_000;
/** The first node has validated the JSON, and frames between nodes have checksums. */
const checkedBefore = (): null => null;

export class ForwardedCalls {
  readonly #options: ForwardedCallsOptions;
  /** The key is the sending node, the user, and whether the rights are checked here too. */
  readonly #requests = new Map<string, UnaryRequests>();
  readonly #reader = new HotRequestReader();
  readonly #quota: QueueQuota;

  constructor(options: ForwardedCallsOptions) {
    const { queuePool = new QueuePool(), maxCalls = DEFAULT_MAX_CALLS } = options;
    this.#options = options;
    this.#quota = queuePool.quota('requests that other nodes have forwarded', maxCalls);
  }

  /** Executes an encoded Request, and resolves with the encoded Response. A rejection means that nothing was done. */
  handle(body: Uint8Array, from: string, timeoutMs: number): Promise<Uint8Array> {
    return new Promise((resolve) => this.#begin(body, from, timeoutMs, resolve));
  }

  #begin(body: Uint8Array, from: string, timeoutMs: number, answer: (response: Uint8Array) => void): void {
    const { length } = body;
    const refusal = this.#quota.refusal(length);
    if (refusal !== null) throw refusal;
    const isPlainPut = this.#reader.read(body, 0, length) === 'put';
    const request = isPlainPut ? null : decodeRequest(body, 0, length);
    const handler = request && forwardedHandler(request);
    const requests = this.#of(from, principalOf(request?.user ?? '', request?.roles));
    this.#quota.add(length);
    const call = new ForwardedCall(requests, this.#options, timeoutMs, (response) => {
      this.#quota.remove(length);
      answer(response);
    });
    if (request === null) return requests.plainPut(call, body, this.#reader);
    try {
      handler!.handle(call, request, request[request.body!]!);
    } catch (error) {
      call.answerError(request.id, errorOrThrow(error));
    }
  }

  #of(nodeId: string, user: Principal): UnaryRequests {
    const isChecked = admitForwarded(this.#options.access, user);
    const name = user === '' ? nodeId : `${nodeId} ${isChecked} ${user}`;
    let requests = this.#requests.get(name);
    if (requests === undefined) {
      if (this.#requests.size >= MAX_SENDERS) this.#requests.clear();
      this.#requests.set(name, (requests = this.#requestsFrom(nodeId, user, isChecked)));
    }
    return requests;
  }

  #requestsFrom(nodeId: string, user: Principal, isChecked: boolean): UnaryRequests {
    const { access, limits } = this.#options;
    const service = new NeverForwards(this.#options, nodeId, user);
    const rights = access === undefined ? null : rightsOf(access, user, isChecked);
    return new UnaryRequests({
      service: rights === null ? service : new GuardedCalls(service, rights),
      user: userField(user)!,
      limits: { ...DEFAULT_TCP_LIMITS, ...limits },
      checkJson: checkedBefore,
    });
  }
}

/** Returns null if this node trusts the check of the other node. */
function rightsOf(access: Authenticator, user: Principal, isChecked: boolean): UserRights | null {
  if (user === '') return new Stranger(() => forwardedStrangerRefusal(access), access.stranger.follow);
  return isChecked ? access.ofUser(user) : null;
}

function forwardedHandler({ body }: Request): BinaryRequest<Body> & { isForwarded: true } {
  const handler = body && operationOf(body).request;
  if (handler?.isForwarded === true) return handler;
  // A node of a later version may forward a kind that this one does not know.
  throw new CairnError(
    'not_implemented',
    `this node rejects a forwarded request (${body ?? 'an unknown kind'}): ` +
      'other nodes can forward only writes and reads of one key',
  );
}

/** One call of another node, until its answer. */
class ForwardedCall implements AnswerSink {
  readonly requests: UnaryRequests;
  readonly #clock: Clock;
  readonly #memory: MemoryBudget;
  readonly #deadlineMs: number;
  readonly #logger: Logger;
  readonly #resolve: (response: Uint8Array) => void;

  constructor(
    requests: UnaryRequests,
    { clock, logger, memory }: ForwardedCallsOptions,
    timeoutMs: number,
    resolve: (response: Uint8Array) => void,
  ) {
    this.requests = requests;
    this.#clock = clock;
    this.#memory = memory;
    this.#deadlineMs = clock.monotonicMs() + timeoutMs;
    this.#logger = logger;
    this.#resolve = resolve;
  }

  /** True while the other node still waits for the response. */
  get isOpen(): boolean {
    return this.#clock.monotonicMs() < this.#deadlineMs;
  }

  get(id: number, key: Uint8Array, options: ReadOptions): void {
    this.requests.get(this, id, key, options);
  }

  // The peer transport already counts the calls in flight.
  began(): void {}
  ended(): void {}

  answerPut(id: number, revision: number): void {
    const frame = new Uint8Array(MAX_PUT_ANSWER_FRAME_BYTES);
    this.#resolve(frame.subarray(FRAME_HEADER_BYTES, writePutAnswerFrame(frame, 0, id, revision)));
  }

  answer(response: ResponseFields): void {
    this.#resolve(encodeResponseFrame(response).subarray(FRAME_HEADER_BYTES));
  }

  newShare(): MemoryShare {
    return this.#memory.share('peer');
  }

  /** The share lasts until the end of the turn. By then, the response is in the bounded queue of the peer transport. */
  answerWithin(response: ResponseFields, share: MemoryShare): void {
    this.answer(response);
    if (share.bytes === 0) return;
    const kept = this.newShare();
    kept.absorb(share);
    this.#clock.defer(() => kept.release());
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
