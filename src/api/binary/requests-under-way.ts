import type { Clock } from '../../ports/clock.js';
import type { AuditLog } from '../../observability/audit-log.js';
import { addressOfPeer } from '../client-address.js';
import type { SlowRequestLog } from '../../observability/slow-requests.js';
import { OK, type RequestKind, type RequestKinds } from './request-kinds.js';

/** What the connections of one server share. */
export interface RequestObservers {
  readonly kinds: RequestKinds;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly slowRequests: SlowRequestLog;
  /** Null: no request is recorded. */
  readonly audit: Pick<AuditLog, 'record'> | null;
}

/** The key or range of a request. */
type Names = Readonly<Record<string, string>>;
const NO_NAMES: Names = {};

interface WaitingRequest {
  readonly kind: RequestKind;
  readonly partition: number;
  readonly startedMs: number;
  readonly names: Names;
}

/**
 * Counts and times the requests of one connection, and logs slow ones. Most are answered while they
 * are read, so only the others need an entry in a map. When a client breaks the protocol and uses
 * an id twice at a time, only one of the two requests is counted.
 */
export class RequestsUnderWay {
  readonly #observers: RequestObservers;
  readonly #peer: string;
  readonly #waiting = new Map<number, WaitingRequest>();
  #readMs = 0;
  /** The kind of the request that is being read; null when it has been answered. */
  #kind: RequestKind | null = null;
  #id = 0;
  /** For the audit log. */
  #names = NO_NAMES;
  #instantGets = 0;
  /** Who sends the requests; null while nobody has to say it. */
  user: string | null = null;
  /** The client's address without its port. */
  readonly address: string;

  /** `peer` is the client's address. */
  constructor(observers: RequestObservers, peer: string) {
    this.#observers = observers;
    this.#peer = peer;
    this.address = addressOfPeer(peer);
  }

  /** Must be called before requests are read. They share one reading of the clock. */
  readingBegins(): void {
    this.#readMs = this.#observers.clock.monotonicMs();
  }

  /** When the requests arrived that are being read. */
  get readMs(): number {
    return this.#readMs;
  }

  /** `names`: only needed with an audit log. */
  begin(id: number, kind: RequestKind, names = NO_NAMES): void {
    this.#id = id;
    this.#kind = kind;
    this.#names = names;
  }

  /** Whether the request that began last waits for its answer. */
  get waits(): boolean {
    return this.#kind !== null;
  }

  /** The request that began last is answered later. `partition` is -1 without a key. */
  wait(partition: number): void {
    this.#waiting.set(this.#id, { kind: this.#kind!, partition, startedMs: this.#readMs, names: this.#names });
    this.#kind = null;
  }

  /** The request that began last has no answer of its own. */
  forget(): void {
    this.#kind = null;
  }

  /** The request that began last is a Get that memory has answered. It is counted by `written`. */
  instantGet(): void {
    this.#instantGets++;
    if (this.#observers.audit !== null) {
      const durationMs = this.#observers.clock.monotonicMs() - this.#readMs;
      this.#record(this.#id, this.#kind!, this.#names, durationMs, OK);
    }
    this.#kind = null;
  }

  /** `code` is `OK` or that of the error. */
  answered(id: number, code: string, nowMs = this.#observers.clock.monotonicMs()): void {
    if (this.#kind !== null && id === this.#id) {
      const kind = this.#kind;
      this.#kind = null;
      this.#end(id, { kind, partition: -1, startedMs: this.#readMs, names: this.#names }, code, nowMs);
      return;
    }
    const request = this.#waiting.get(id);
    if (request === undefined) return;
    this.#waiting.delete(id);
    this.#end(id, request, code, nowMs);
  }

  /** Must be called when answers are written to the connection. */
  written(): void {
    if (this.#instantGets === 0) return;
    const { kinds, clock } = this.#observers;
    kinds.get.answered(OK, clock.monotonicMs() - this.#readMs, this.#instantGets);
    this.#instantGets = 0;
  }

  /** The client has gone. */
  abort(): void {
    const nowMs = this.#observers.clock.monotonicMs();
    for (const [id, request] of this.#waiting) {
      this.#observers.kinds.aborted();
      this.#report(id, request, nowMs - request.startedMs, 'aborted');
    }
    this.#waiting.clear();
  }

  /** What log lines call a request. */
  nameOf(id: number): string {
    return `${this.#peer}#${id}`;
  }

  #end(id: number, request: WaitingRequest, code: string, nowMs: number): void {
    const durationMs = nowMs - request.startedMs;
    request.kind.answered(code, durationMs);
    this.#report(id, request, durationMs, code);
  }

  #report(id: number, { kind, partition, names }: WaitingRequest, durationMs: number, code: string): void {
    const { slowRequests, audit } = this.#observers;
    if (audit !== null) this.#record(id, kind, names, durationMs, code);
    if (durationMs < slowRequests.thresholdMs) return;
    const requestId = this.nameOf(id);
    slowRequests.report({ protocol: 'tcp', kind: kind.name, partition, durationMs, code, requestId });
  }

  #record(id: number, kind: RequestKind, names: Names, durationMs: number, code: string): void {
    const { user, address } = this;
    const requestId = this.nameOf(id);
    const rounded = Math.round(durationMs * 100) / 100;
    this.#observers.audit!.record({ user, address, requestId, what: kind.name, ...names, code, durationMs: rounded });
  }
}
