/** Maps the name of each key to whether it is needed exclusively. Otherwise the key is shared. */
export type WantedKeys = ReadonlyMap<string, boolean>;

export interface LatchRequest {
  readonly keys: WantedKeys;
  /** How many latches the request still waits for. At 0 it is granted. */
  readonly missingKeys: number;
}

interface QueuedRequest extends LatchRequest {
  missingKeys: number;
  readonly onAcquired: () => void;
}

/** The requests that hold one key, and the requests that wait for it in order of arrival. */
interface Latch {
  readonly holders: Set<LatchRequest>;
  readonly waiting: Set<QueuedRequest>;
  isExclusive: boolean;
}

/**
 * Fair readers-writer locks in memory, one for each key. A request joins the queues of all its keys
 * in one step. So all queues agree on the order of requests, and there is no deadlock.
 */
export class KeyLatches {
  readonly #latches = new Map<string, Latch>();

  get isEmpty(): boolean {
    return this.#latches.size === 0;
  }

  /** Whether a request holds the key or waits for it. */
  has(name: string): boolean {
    return this.#latches.has(name);
  }

  /** How many requests hold the key or wait for it. */
  countOf(name: string): number {
    const latch = this.#latches.get(name);
    return latch === undefined ? 0 : latch.holders.size + latch.waiting.size;
  }

  /** If the request has to wait, a later `release` calls `onAcquired`, which must not call this class. */
  acquire(keys: WantedKeys, onAcquired: () => void): LatchRequest {
    const request: QueuedRequest = { keys, missingKeys: keys.size, onAcquired };
    for (const name of keys.keys()) {
      let latch = this.#latches.get(name);
      if (latch === undefined) {
        this.#latches.set(name, (latch = { holders: new Set(), waiting: new Set(), isExclusive: false }));
      }
      if (latch.waiting.size > 0 || !tryGrant(latch, request, name)) latch.waiting.add(request);
    }
    return request;
  }

  /** Releases the latches of a request, and withdraws it if it still waits. A second call does nothing. */
  release(request: LatchRequest): void {
    for (const name of request.keys.keys()) {
      const latch = this.#latches.get(name);
      if (latch === undefined) continue;
      if (!latch.holders.delete(request) && !latch.waiting.delete(request as QueuedRequest)) continue;
      for (const next of latch.waiting) {
        if (!tryGrant(latch, next, name)) break;
        latch.waiting.delete(next);
        if (next.missingKeys === 0) next.onAcquired();
      }
      if (latch.holders.size === 0) this.#latches.delete(name);
    }
  }
}

/** Gives the latch to the request unless that conflicts with the current holders. */
function tryGrant(latch: Latch, request: QueuedRequest, name: string): boolean {
  const isExclusive = request.keys.get(name)!;
  if (latch.holders.size > 0 && (isExclusive || latch.isExclusive)) return false;
  latch.holders.add(request);
  latch.isExclusive = isExclusive;
  request.missingKeys--;
  return true;
}
