// A body takes memory from the budget as its bytes arrive, so a declared length alone costs nothing. When the budget is
// exhausted, the body waits with its socket paused (rule busy-nodes-queue).

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import type { FrameBudget } from '../../encoding/codec/frame.ts';
import type { Clock } from '../../ports/clock.ts';
import { MAX_MEMORY_WAIT_MS, type MemoryBudget, type MemoryShare } from '../../ports/memory-budget.ts';

const NO_ROOM = new CairnError('overloaded', 'the node has no memory for this request at the moment; retry');

type EndWait = (refusal: CairnError | null) => void;

/** The memory of one body. After `giveBack`, the share can serve the next body. */
export class BodyShare implements FrameBudget {
  readonly memory: MemoryShare;
  readonly #clock: Clock;
  #wantedBytes = 0;
  #endWait: EndWait | null = null;

  constructor({ memory, clock }: { readonly memory: MemoryBudget; readonly clock: Clock }) {
    this.memory = memory.share('request');
    this.#clock = clock;
  }

  get isWaiting(): boolean {
    return this.#endWait !== null;
  }

  grow(_fromBytes: number, toBytes: number): CairnError | null {
    this.#wantedBytes = toBytes;
    return this.memory.tryGrow(toBytes) ? null : NO_ROOM;
  }

  /**
   * Waits for the memory that `grow` has refused, and replaces an earlier wait. `heldBytes` have been read from the
   * socket, but are not in the budget. If the queue is full, the result is an error, and the caller must drop these
   * bytes at once: one turn of the event loop can read hundreds of sockets.
   */
  wait(
    heldBytes: number,
    user: string | undefined,
    done: EndWait,
    maxWaitMs: number = MAX_MEMORY_WAIT_MS,
  ): CairnError | null {
    this.#endWait = done;
    // The call is deferred, because the request that frees the memory may still use the server's scratch objects.
    const wake: EndWait = (refusal) =>
      this.#clock.defer(() => {
        if (this.#endWait !== done) return;
        this.#endWait = null;
        done(refusal);
      });
    try {
      if (this.memory.tryGrow(this.#wantedBytes)) wake(null);
      else this.memory.enqueue(this.#wantedBytes, { bytes: heldBytes, maxWaitMs, user }, wake);
      return null;
    } catch (error) {
      this.#endWait = null;
      return errorOrThrow(error);
    }
  }

  /** Also cancels a wait. Call this however the body ends. A second call has no effect. */
  giveBack(): void {
    this.#endWait = null;
    this.memory.release();
  }
}
