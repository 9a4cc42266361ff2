// A read learns the size of its response only while it runs. If each read reserved its largest possible response, small
// reads would wait for memory that they never use.
//
// So a read starts without a share, and accounts for each value before it keeps the value. If the budget has no room,
// the read drops all its values, waits for a share, and runs again. A waiting read thus holds no memory.

import { CairnError } from '../base/errors.ts';
import type { Caller } from './admission-queue.ts';
import { MAX_MEMORY_WAIT_MS, SMALL_MESSAGE_BYTES, type MemoryShare } from './memory-budget.ts';

/** An error would waste the earlier pages of a stream, so a later page waits longer than a request. */
export const MAX_PAGE_WAIT_MS = 60_000;
export const NO_ROOM: CairnError = new CairnError(
  'overloaded',
  'the node has no memory free for this response at the moment; retry',
);

export interface Recipient {
  readonly isOpen: boolean;
  readonly identity?: { readonly user: string } | null;
  /** Default: `MAX_MEMORY_WAIT_MS`. */
  readonly maxMemoryWaitMs?: number;
  newShare(): MemoryShare;
}

/** Counts the bytes of one attempt to build a response. */
export class ResponseMemory {
  readonly share: MemoryShare;
  bytes = 0;
  /** Also true after the attempt, so that reads that are still running cannot grow the share. */
  isRefused = false;

  constructor(share: MemoryShare) {
    this.share = share;
  }

  /** After false, the caller must drop the value, and call `check` when it can throw. */
  tryAdd(bytes: number): boolean {
    if (this.isRefused) return false;
    this.bytes += bytes;
    this.isRefused = this.bytes > SMALL_MESSAGE_BYTES && !this.share.tryGrow(this.bytes);
    return !this.isRefused;
  }

  /** Ends the attempt with an error if the budget has no room. */
  add(bytes: number): void {
    if (!this.tryAdd(bytes)) throw NO_ROOM;
  }

  growTo(totalBytes: number): void {
    this.add(Math.max(0, totalBytes - this.bytes));
  }

  check(): void {
    this.add(0);
  }
}

/**
 * Runs `attempt`, which must be repeatable, and must pass its response and the share to the transport. A repeated
 * attempt starts with a share of at least `retryBytes`. The wait for that share ends early if `caller` cancels.
 */
export async function withResponseMemory<T>(
  recipient: Recipient,
  retryBytes: number,
  attempt: (memory: ResponseMemory) => Promise<T>,
  maxWaitMs: number = recipient.maxMemoryWaitMs ?? MAX_MEMORY_WAIT_MS,
  caller?: Caller,
): Promise<T> {
  for (let reservedBytes = 0; ;) {
    const memory = new ResponseMemory(recipient.newShare());
    try {
      if (reservedBytes > 0) await reserve(recipient, memory.share, reservedBytes, maxWaitMs, caller);
      return await attempt(memory);
    } catch (error) {
      if (error !== NO_ROOM) throw error;
      reservedBytes = Math.max(retryBytes, memory.bytes, 2 * reservedBytes);
    } finally {
      memory.isRefused = true;
      memory.share.release();
    }
  }
}

export async function reserve(
  recipient: Recipient,
  share: MemoryShare,
  bytes: number,
  maxWaitMs: number,
  caller?: Caller,
): Promise<void> {
  await share.grow(bytes, { maxWaitMs, user: recipient.identity?.user, caller });
  if (!recipient.isOpen) throw new CairnError('unavailable', 'the client has disconnected');
}
