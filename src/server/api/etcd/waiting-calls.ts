// Lock, Campaign and Observe have one request, and can wait for days. They run as streams, so they are not slow requests,
// and they end when the node stops or their user becomes invalid. They have limits of their own, because waiters must
// not use up the memory that Unlock needs.

import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import { userKeyOf } from '../../../database/commands/etcd/layout.ts';
import type { Identity } from '../../../database/access/identity.ts';
import { Waiter } from '../../../database/etcd/concurrency/waiter.ts';
import type { Etcd } from '../../../database/etcd/etcd.ts';
import type { RequestHandler, ResponseStream } from '../../../database/etcd/streams.ts';
import type { Fields } from '../../../encoding/codec/etcd-protocol.ts';
import { succeedsWithin } from '../../../ports/backoff.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { QueuePool, QueueQuota } from '../../../ports/queue-pool.ts';
import { clippedKey, type AuditedWrites } from '../../observability/audited-writes.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import { asCairnError } from '../problem.ts';

/** This is below the limit on a connection's calls, so that the owner's Unlock can always pass a proxy's waiters. */
export const MAX_WAITING_CALLS = 8000;
/** How long a stopping node tries to delete the keys of its waiters. */
const CLEAN_UP_MS = 1000;

interface WaitingRequest {
  readonly name: Uint8Array;
  readonly value?: Uint8Array;
}

export class WaitingCalls {
  readonly #etcd: Etcd;
  readonly #clock: Clock;
  readonly #quota: QueueQuota;
  /** A cancelled call counts until it has deleted its key. */
  readonly #running = new Map<Promise<void>, { readonly isOpen: boolean }>();

  constructor(etcd: Etcd, clock: Clock, queuePool: QueuePool) {
    this.#etcd = etcd;
    this.#clock = clock;
    this.#quota = queuePool.quota('Lock, Campaign and Observe calls', MAX_WAITING_CALLS);
  }

  /** Passes the first request to `run`, and ends the stream with the result. */
  open<Request extends WaitingRequest, Response>(
    stream: ResponseStream<Response>,
    { identity, details }: { readonly identity: Identity | null; readonly details: RequestDetails },
    run: (request: Request, waiter: Waiter, stream: ResponseStream<Response>) => Promise<Fields<NoInfer<Response>>>,
  ): RequestHandler<Request> {
    const waiter = new Waiter(this.#etcd, identity, this.#clock, stream);
    const { writes } = details;
    if (writes !== null) waiter.onEnqueue = (key, written) => auditEnqueue(writes, key, written);
    let hasRequest = false;
    return {
      receive: (request) => {
        if (hasRequest) return null;
        hasRequest = true;
        return this.#admit(stream, bytesOf(request), async () => {
          stream.send(await run(request, waiter, stream));
        }).then(
          () => stream.end(null),
          (error: unknown) => stream.end(errorOrThrow(error)),
        );
      },
      requestsEnded() {
        if (!hasRequest)
          stream.end(new CairnError('protocol_error', 'the client ended the call without sending a request message'));
      },
      close: () => waiter.cancel(),
    };
  }

  /** False until the calls that have ended have deleted their keys. */
  get isSettled(): boolean {
    return [...this.#running.values()].every((stream) => stream.isOpen);
  }

  /** Call it after the streams have ended. Resolves when their keys are deleted, or the time is over. */
  async drain(timeoutMs: number): Promise<void> {
    await succeedsWithin(this.#clock, Promise.allSettled(this.#running.keys()), Math.min(timeoutMs, CLEAN_UP_MS));
  }

  async #admit(stream: { readonly isOpen: boolean }, bytes: number, work: () => Promise<void>): Promise<void> {
    const refusal = this.#quota.refusal(bytes);
    if (refusal !== null) throw refusal;
    const running = work();
    this.#running.set(running, stream);
    this.#quota.add(bytes);
    try {
      await running;
    } finally {
      this.#running.delete(running);
      this.#quota.remove(bytes);
    }
  }
}

function auditEnqueue(writes: AuditedWrites, etcdKey: Uint8Array, written: Promise<Revision>): void {
  const key = clippedKey(userKeyOf(etcdKey));
  const end = writes.begin([key]);
  written.then(
    (revision) => {
      end(null);
      writes.changed(revision, key);
    },
    (error: unknown) => end(asCairnError(error)),
  );
}

/** A field is a view that keeps its whole message in memory. `StreamCall` has copied the message out of its chunk. */
function bytesOf({ name, value = name }: WaitingRequest): number {
  return Math.max(name.buffer.byteLength, value.buffer.byteLength);
}
