import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import type { Event, WatchCreateRequest, WatchResponse } from '../../../encoding/codec/etcd-messages.ts';
import { withDefaults, type Fields } from '../../../encoding/codec/etcd-protocol.ts';
import { sleep } from '../../../ports/backoff.ts';
import type { Clock } from '../../../ports/clock.ts';
import { RETRYABLE } from '../../../replication/cluster/leader-rpc.ts';
import type { Identity } from '../../access/identity.ts';
import type { Etcd } from '../etcd.ts';
import type { Outgoing, ResponseStream } from '../streams.ts';
import { decodedResponse } from '../watch/events.ts';
import { PERMISSION_DENIED } from '../watch/watch-stream.ts';

const RETRY_PAUSE_MS = 250;
const CANCELLED = new CairnError('deadline_exceeded', 'the client has cancelled the request');

type Client = Pick<ResponseStream<object>, 'isOpen' | 'whenWritable'>;

/** A call that waits without a timeout. It outlasts leader changes, and stops when its client leaves. */
export class Waiter {
  readonly etcd: Etcd;
  readonly identity: Identity | null;
  /** Gets the write that puts the call's key into the queue, when that write begins. */
  onEnqueue: ((key: Uint8Array, written: Promise<Revision>) => void) | null = null;
  readonly #clock: Clock;
  readonly #client: Client;
  #isCancelled = false;
  #watching: ResponseStream<WatchResponse> | null = null;

  constructor(etcd: Etcd, identity: Identity | null, clock: Clock, client: Client) {
    this.etcd = etcd;
    this.identity = identity;
    this.#clock = clock;
    this.#client = client;
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#watching?.end(CANCELLED);
  }

  /** Repeats a read until the cluster responds. Rejects if the call is cancelled before the result is known. */
  async read<T>(attempt: () => Promise<T>): Promise<T> {
    const result = await this.#retry(attempt, () => this.#isOpen);
    if (!this.#isOpen) throw CANCELLED;
    return result;
  }

  /** Repeats an idempotent task until the cluster responds or the node stops, even if the call is cancelled. */
  cleanUp(attempt: () => Promise<void>): Promise<void> {
    return this.#retry(attempt, () => true);
  }

  /**
   * Passes events to `isLast` until it returns true. Also resolves if the events are compacted, so the caller must read
   * its keys again in either case.
   */
  async watch(requests: readonly Fields<WatchCreateRequest>[], isLast: (event: Event) => boolean): Promise<void> {
    if (!this.#isOpen) throw CANCELLED;
    const failure = await new Promise<CairnError | null>((resolve) => {
      const stream = {
        isOpen: true,
        send(response: Outgoing<WatchResponse>): void {
          const { events = [], canceled, compactRevision, cancelReason = '' } = decodedResponse(response);
          if (canceled === true) stream.end(compactRevision === undefined ? refusalOf(cancelReason) : null);
          else if (stream.isOpen && (events as readonly Event[]).some(isLast)) stream.end(null);
        },
        whenWritable: () => this.#client.whenWritable(),
        end(error: CairnError | null): void {
          if (!stream.isOpen) return;
          stream.isOpen = false;
          handler.close();
          resolve(error);
        },
      };
      const handler = this.etcd.watchStream(this.identity, stream);
      this.#watching = stream;
      for (const createRequest of requests) void handler.receive(withDefaults('WatchRequest', { createRequest }));
    });
    if (failure !== null) throw failure;
  }

  get #isOpen(): boolean {
    return !this.#isCancelled && this.#client.isOpen;
  }

  async #retry<T>(attempt: () => Promise<T>, isWanted: () => boolean): Promise<T> {
    while (isWanted() && !this.etcd.isClosed) {
      try {
        return await attempt();
      } catch (error) {
        if (!RETRYABLE.has(errorOrThrow(error).code)) throw error;
      }
      await sleep(this.#clock, RETRY_PAUSE_MS);
    }
    throw CANCELLED;
  }
}

function refusalOf(cancelReason: string): CairnError {
  if (cancelReason !== PERMISSION_DENIED) return new CairnError('overloaded', cancelReason);
  return new CairnError('forbidden', 'this user has lost the right to read the keys of the lock or election');
}
