// In uWebSockets.js a request is valid only while its handler runs, and a response must not be
// touched after its client has gone. An `Exchange` carries a request across that gap: it copies
// what the answer needs, notices the abort, and counts the request as in flight, so that a graceful
// shutdown waits for it.

import type { Identity } from '../../../database/access/identity.ts';
import type { Allowance } from '../../../database/access/rate-limits.ts';
import { CairnError } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import type { Command, Done } from '../../../database/commands/command.ts';
import type { needsWrite } from '../../../database/commands/command-spec.ts';
import { hashKey, type Key } from '../../../database/commands/key.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import type { RequestSeries } from '../../observability/request-metrics.ts';
import type { BodyHandler, HttpResponse } from '../../../ports/http.ts';
import type { MemoryShare } from '../../../ports/memory-budget.ts';
import type { Service } from '../../../database/service/service.ts';
import { withRetry } from '../../../database/writes/idempotency/idempotency-keys.ts';
import type { AuditedCall, Right } from '../admission.ts';
import { ipAddressText } from '../client-address.ts';
import { countPartialFailure } from '../partial-failures.ts';
import { throwIf } from '../problem.ts';
import { interrupted } from '../request-gate.ts';
import type { HttpContext, RequestStage } from './context.ts';
import type { BodyState } from './request/discard-body.ts';
import type { RequestId } from './request/request-id.ts';
import { requestEnded, writeAnswer, writeProblem, writeRevisionAnswer, type AnswerTarget } from './response/answer.ts';
import type { Caching } from './response/caching.ts';

const HALF_CLOSED = new CairnError('unavailable', 'the client has closed its half of the connection; keep it open');

/**
 * One request that is answered after its handler has returned. `isOpen` says whether the response
 * may still be used: after the client has gone, any use of it ends the process.
 */
export class Exchange implements AnswerTarget {
  readonly context: HttpContext;
  readonly response: HttpResponse;
  identity: Identity | null;
  readonly right: Right;
  readonly isAboutAccess: boolean;
  service: Service;
  readonly allowance: Allowance | null;
  address: string;
  readonly details: RequestDetails;
  readonly audited: AuditedCall | null;
  readonly series: RequestSeries;
  readonly startedMs: number;
  readonly id: RequestId;
  partition: number;
  readonly headOnly: boolean;
  readonly cors: string;
  isLast: boolean;
  bodyState: BodyState;
  onDiscardedChunk: BodyHandler | null = null;
  /** A copy, because the context has the headers of another request by the time the body arrives. */
  readonly idempotencyKey: string;
  /** The request has `Prefer: return=representation`. */
  readonly wantsValue: boolean;
  share: MemoryShare | null = null;
  stage: RequestStage = 'executing';
  listIndex = -1;
  /** Why a streamed response must end now, or null. */
  interruption: CairnError | null = null;
  /** Wakes a stream that waits for something else than its client. */
  onInterrupted: (() => void) | null = null;
  #isOpen = true;
  /** The request was counted when its answer began. */
  isCounted = false;
  /** Called when the client goes away before the answer is complete. */
  onAborted: (() => void) | null = null;
  /** Called when the exchange ends in any way. */
  onFinished: (() => void) | null = null;

  constructor(target: AnswerTarget) {
    this.context = target.context;
    this.response = target.response;
    this.identity = target.identity;
    this.right = target.right;
    this.isAboutAccess = target.isAboutAccess;
    this.service = target.service;
    this.allowance = target.allowance;
    this.address = target.address;
    this.details = target.details;
    this.audited = target.audited;
    this.series = target.series;
    this.startedMs = target.startedMs;
    this.id = target.id;
    this.partition = target.partition;
    this.headOnly = target.headOnly;
    this.cors = target.cors;
    this.isLast = target.isLast;
    this.bodyState = target.bodyState;
    this.idempotencyKey = target.context.headers.idempotencyKey;
    this.wantsValue = target.context.headers.wantsValue;
    this.context.begin();
    this.context.exchanges.add(this);
    this.context.readAddressesSoon();
    if (target.isArriving && this.bodyState === 'complete') this.context.pipelining.pending(this.response);
    this.response.onAborted(() => this.abort());
  }

  get requestId(): string {
    return this.context.requestIds.textOf(this.id);
  }

  get user(): string | undefined {
    return this.identity?.user;
  }

  readAddress(): void {
    if (this.address === '' && this.#isOpen) this.address = ipAddressText(this.response.getRemoteAddress());
  }

  /** False once the request is answered or the client has gone. Do not use the response then. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** The response takes this share with it if its client is slow. */
  newShare(): MemoryShare {
    return (this.share = this.context.memory.share('response'));
  }

  /** Returns a key that was hashed for `partitionCount` before the body arrived, with its partition of now. */
  placed(key: Key, partitionCount: number): Key {
    if (partitionCount === this.context.partitionCount) return key;
    const rehashed = hashKey(key.bytes, this.context.partitionCount);
    this.partition = rehashed.partition;
    return rehashed;
  }

  /** The service checks the rights of a write, but a client that waits for `100 Continue` can be spared its upload. */
  checkBeforeContinue(rights: typeof needsWrite, key: Key): void {
    if (this.identity !== null && this.response.owesContinue === true) throwIf(rights({ key }, this.identity));
  }

  /** Executes a command. With an Idempotency-Key it takes effect once. */
  write(command: Command, done: Done): void {
    const sent = withRetry(command, this.idempotencyKey, '', this.identity?.user);
    sent.caller = this;
    this.service.write(sent, this.details.observe(command, done));
  }

  /** Sends the answer unless the client has gone. `body` is read before this returns. */
  answer(status: number, headers: string, body: string | Uint8Array, caching?: Caching): void {
    if (!this.#isOpen) return;
    this.#send(() => writeAnswer(this, status, headers, body, caching));
  }

  /** Sends the JSON in the context's writer, as `writeRevisionAnswer` does. */
  answerRevision(revision: Revision): void {
    if (!this.#isOpen) return;
    this.#send(() => writeRevisionAnswer(this, revision));
  }

  /** Sends the response to a request that cannot be repeated. Without memory, a large response becomes an error. */
  answerValues(headers: string, body: string | Uint8Array, status = 200): void {
    // The request has taken effect, so the error must not say that the request was rejected.
    const refusal = this.share === null ? this.context.memory.refusalOf(body.length, 'deadline_exceeded') : null;
    if (refusal === null) this.answer(status, headers, body);
    else this.fail(refusal);
  }

  /** Sends the answer that `write` writes, unless the client has gone. */
  answerWith(write: (target: AnswerTarget) => void): void {
    if (!this.#isOpen) return;
    this.#send(() => {
      try {
        write(this);
      } catch (error) {
        writeProblem(this, error);
      }
    });
  }

  fail(error: unknown): void {
    if (!this.#isOpen) return;
    this.#send(() => writeProblem(this, error));
  }

  /** Counts a server error among the parts of a successful response. Call it before the response ends. */
  reportParts(outcomes: readonly unknown[]): void {
    if (this.#isOpen) countPartialFailure(this.series, outcomes);
  }

  /** Answers with the error if `work` rejects. */
  failOn(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.fail(error));
  }

  /** Records the request in metrics and logs now, because its streamed response may last for days. */
  streamBegins(status: number): void {
    this.isCounted = true;
    this.#readAddressIfSlow();
    requestEnded(this, status);
    // Such a stream has no end that a half-closed client could wait for.
    this.response.onHalfClosed?.(() => this.endStream(HALF_CLOSED));
  }

  sendsPart(bytes: number): void {
    const { admission } = this.context;
    // The stream may have begun while nothing needed its address.
    if (admission.isProfiling) this.readAddress();
    admission.streamed(this, bytes);
  }

  /** Ends the exchange of a streamed answer. The caller ends the response itself. */
  streamed(status: number): void {
    if (!this.#isOpen) return;
    this.#readAddressIfSlow();
    this.#finish();
    if (!this.isCounted) requestEnded(this, status);
  }

  useCurrentNode(): void {
    this.identity = this.context.admission.current(this.identity);
    this.service = this.context.serviceFor(this.identity);
  }

  endStream(reason: CairnError): void {
    if (this.stage !== 'streaming') return;
    this.interruption = reason;
    this.onInterrupted?.();
  }

  /** Ends the request if it depends on a node that has closed. */
  abandon(): void {
    if (!this.#isOpen) return;
    if (this.stage === 'streaming') this.response.close();
    else if (this.stage === 'executing') this.fail(interrupted(this.series.traffic !== 'read'));
  }

  /** Ends the exchange of a request whose connection is closed. */
  abort(): void {
    if (!this.#isOpen) return;
    this.context.pipelining.aborted(this);
    const callback = this.onAborted;
    this.#finish();
    if (!this.isCounted) requestEnded(this, 'aborted');
    callback?.();
  }

  /** A response that can't be sent at once is counted as in flight before the exchange ends, so a drain waits. */
  #send(write: () => void): void {
    this.#readAddressIfSlow();
    this.#isOpen = false;
    try {
      // A response that closes the connection is written later, in a cork of its own.
      if (this.isLast) write();
      else this.response.cork(write);
    } finally {
      this.#finish();
    }
  }

  /** After a blocked event loop, the response may come before the timer of `readAddressesSoon`. */
  #readAddressIfSlow(): void {
    const { clock, admission } = this.context;
    if (clock.monotonicMs() - this.startedMs >= admission.slowMs / 2) this.readAddress();
  }

  #finish(): void {
    this.#isOpen = false;
    this.onAborted = null;
    this.context.exchanges.delete(this);
    this.context.end();
    this.onFinished?.();
  }
}

/** Runs a handler that answers later. It can read the request only until its first `await`. */
export function answerLater(target: AnswerTarget, answer: (exchange: Exchange) => Promise<void>): void {
  const exchange = new Exchange(target);
  exchange.failOn(answer(exchange));
}
