import { copyBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import type { Authenticator } from '../../../database/access/authenticator.ts';
import type { Identity } from '../../../database/access/identity.ts';
import type { RequestHandler, ResponseStream } from '../../../database/etcd/streams.ts';
import { decodeEtcd } from '../../../encoding/codec/etcd-protocol.ts';
import { sleep } from '../../../ports/backoff.ts';
import { OK } from '../../observability/request-metrics.ts';
import { countPartialFailure } from '../partial-failures.ts';
import { throwIf } from '../problem.ts';
import { AdmittedCall, type CallHost } from './admitted-call.ts';
import { noteStreamRequest } from './call-details.ts';
import type { StreamMethod } from './method.ts';

export interface StreamHost extends CallHost {
  readonly access: Pick<Authenticator, 'follow' | 'identify'>;
  readonly streams: Set<StreamCall>;
}

/** A request above the rate limit waits, because an error would end all watches or leases of its stream. */
const RATE_LIMIT_PAUSE_MS = 100;

/**
 * A call with any number of messages. It is counted when it opens, so a long stream is not a slow request. Lock and
 * Campaign are counted at their end, because only then is their outcome known.
 */
export class StreamCall extends AdmittedCall<StreamMethod, StreamHost> implements ResponseStream<object> {
  readonly isUnary = false;
  #handler: RequestHandler<object> | null = null;

  get isClosed(): boolean {
    return !this.isOpen;
  }

  /** True for Lock and Campaign, which have a key in the keyspace while they wait. */
  get isWaiter(): boolean {
    return this.method.respondsOnce === true;
  }

  override begin(): void {
    super.begin();
    this.noteUse(false);
    if (this.host.gate.isHolding) this.#openAfterHold().catch((error: unknown) => this.endWithThrown(error));
    else this.#open();
  }

  async #openAfterHold(): Promise<void> {
    const { host } = this;
    this.call.pause();
    while (host.gate.isHolding && this.isOpen) await this.waitAtGate();
    this.identity = host.admission.current(this.identity);
    this.#open();
    this.call.resume();
  }

  #open(): void {
    const { host } = this;
    if (this.isOpen) host.access.follow({ watch: this, refusal: () => this.refusal() });
    if (!this.isOpen) return;
    try {
      this.#handler = this.method.open(this, host, this);
      host.streams.add(this);
      if (this.isWaiter) this.beginsWaiting();
      else this.count(OK);
      if (!this.isOpen) this.aborted();
    } catch (error) {
      this.endWithThrown(error);
    }
  }

  protected override identifyToken(token: string): Identity {
    const { host, method } = this;
    if (method.loginGraceMs === undefined) return super.identifyToken(token);
    const identity = host.access.identify(token).withLoginGrace(method.loginGraceMs);
    throwIf(host.admission.refusal(identity, method));
    return identity;
  }

  receive(message: Uint8Array): void {
    this.countBytes(message.length);
    try {
      // A watch keeps the keys of its request, which must not keep a whole chunk of the connection in memory.
      const waiting = this.#pass(decodeEtcd(this.method.request, copyBytes(message)));
      if (waiting === null) return;
      this.call.pause();
      void waiting.then(
        () => this.call.resume(),
        (error: unknown) => this.endWithThrown(error),
      );
    } catch (error) {
      this.endWithThrown(error);
    }
  }

  #pass(request: object): Promise<void> | null {
    const { admission, clock } = this.host;
    if (!this.isOpen) return null;
    throwIf(this.refusal());
    if (this.rateRefusal(request) !== null) {
      return sleep(clock, RATE_LIMIT_PAUSE_MS).then(() => this.#pass(request) ?? undefined);
    }
    if (this.isWaiter) this.request ??= request;
    else noteStreamRequest(this.details, this.method, request);
    if (admission.isAudited) this.names = this.method.audited?.(request) ?? null;
    if (this.names !== null) admission.record(this, 'received', 0);
    return this.#handler!.receive(request);
  }

  requestsEnded(): void {
    this.#handler!.requestsEnded();
  }

  send(response: object): void {
    if (this.respond(response)) return this.count(OK);
    this.end(new CairnError('unavailable', 'too many responses are queued for slow clients; open the stream again'));
  }

  whenWritable(): Promise<void> | null {
    return this.call.whenWritable();
  }

  reportFailure(error: unknown): void {
    // Until the call is counted, an error is its outcome.
    if (this.#handler !== null && this.isOpen && !this.isWaiter) countPartialFailure(this.series, [error]);
  }

  override end(error: CairnError | null): void {
    if (error !== null) this.reportFailure(error);
    super.end(error !== null && this.#isResumable(error) ? new CairnError('unavailable', error.message) : error);
    this.#close();
  }

  /**
   * Clients of etcd resume a stream after Unavailable, and give up after other codes. The Go client logs in before it
   * opens a stream, so its watches outlive a login. A stream that opens with an invalid token has no identity.
   */
  #isResumable({ code }: CairnError): boolean {
    if (code !== 'unauthenticated') return code === 'overloaded';
    // A client repeats a unary call after etcd's error for an invalid token.
    return this.identity?.isLogin === true && this.method.respondsOnce !== true;
  }

  override aborted(): void {
    if (this.#handler === null || this.isWaiter) super.aborted();
    this.#close();
  }

  #close(): void {
    if (this.host.streams.delete(this)) this.#handler!.close();
  }
}
