import { CairnError } from '../../base/errors.ts';
import { decodeError } from '../../encoding/codec/client-protocol.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import type { ReceivedResponse } from './frame-reader.ts';
import type { PeerCounters } from './stats.ts';

interface Pending {
  readonly deadlineMs: number;
  readonly isRepeatable?: boolean;
  readonly onResponse: (body: Uint8Array) => void;
  readonly reject: (error: CairnError) => void;
}

export function notDelivered(nodeId: string, why: string): CairnError {
  return new CairnError('unavailable', `the request did not reach node ${nodeId}: ${why}`);
}

function outcomeUnknown(nodeId: string, why: string): CairnError {
  const extra = { outcome: 'unknown' };
  return new CairnError('deadline_exceeded', `node ${nodeId} may have executed the request: ${why}`, { extra });
}

/**
 * The requests of one connection that have no response yet. They end with the connection, as
 * responses never come on another one.
 */
export class PendingRequests {
  readonly #nodeId: string;
  readonly #counters: PeerCounters;
  readonly #pending = new Map<number, Pending>();
  #lastId = 0;
  /** Ids up to here were handed to the network. */
  #sentId = 0;

  constructor(nodeId: string, counters: PeerCounters) {
    this.#nodeId = nodeId;
    this.#counters = counters;
  }

  get size(): number {
    return this.#pending.size;
  }

  /** Returns the id of the request. */
  add(pending: Pending): number {
    const id = ++this.#lastId;
    this.#pending.set(id, pending);
    return id;
  }

  allSent(): void {
    this.#sentId = this.#lastId;
  }

  onResponse({ id, body, status }: ReceivedResponse): void {
    const pending = this.#pending.get(id);
    // The request has already timed out.
    if (pending === undefined) return;
    this.#pending.delete(id);
    if (status === peerWire.AnswerStatus.ANSWERED) pending.onResponse(body);
    else if (status === peerWire.AnswerStatus.FAILED) this.#failed(pending, body);
    else if (status === peerWire.AnswerStatus.REFUSED) {
      this.#counters.refusedRequests++;
      pending.reject(
        new CairnError('unavailable', `node ${this.#nodeId} did not execute the request: it has too many requests`),
      );
    } else this.#unknown(pending, 'its response was lost');
  }

  #failed(pending: Pending, body: Uint8Array): void {
    let error: CairnError;
    try {
      error = decodeError(body);
    } catch {
      this.#unknown(pending, "its response can't be read");
      return;
    }
    pending.reject(error);
  }

  /** `isGone`: the peer seems to have failed. */
  expire(expiredMs: number, isGone = false): void {
    for (const [id, pending] of this.#pending) {
      if (expiredMs < pending.deadlineMs && !(isGone && pending.isRepeatable === true)) continue;
      this.#pending.delete(id);
      this.#unknown(pending, 'it has not responded in time');
    }
  }

  /** The peer is shutting down and has responded to all accepted requests, so the others were not executed. */
  drained(why: string): void {
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    this.#counters.refusedRequests += pending.length;
    for (const { reject } of pending) reject(notDelivered(this.#nodeId, why));
  }

  /** The connection is gone. */
  fail(why: string): void {
    const pending = [...this.#pending];
    this.#pending.clear();
    for (const [id, request] of pending) {
      if (id <= this.#sentId) this.#unknown(request, why);
      else {
        this.#counters.refusedRequests++;
        request.reject(notDelivered(this.#nodeId, why));
      }
    }
  }

  #unknown({ reject }: Pending, why: string): void {
    this.#counters.unknownRequests++;
    reject(outcomeUnknown(this.#nodeId, why));
  }
}
