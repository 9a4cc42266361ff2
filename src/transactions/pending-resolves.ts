import type { Done } from '../commands/command.js';
import type { ResolveStep } from './resolve-step.js';

/** The end of a lock that can wait for an entry to share. */
export interface PendingResolve {
  readonly step: ResolveStep;
  readonly done: Done;
  /** Then it waits no longer. */
  readonly dueMs: number;
}

const NONE: readonly PendingResolve[] = [];

/**
 * Ends of locks that need no entry of their own: each becomes part of the next entry of its partition.
 * An entry costs the nodes more than the rows in it. When somebody wants the keys, or no entry comes,
 * the writer gives them one.
 */
export class PendingResolves {
  readonly #byPartition: (PendingResolve[] | undefined)[] = [];
  #count = 0;

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  add(partition: number, end: PendingResolve): void {
    const waiting = this.#byPartition[partition];
    if (waiting === undefined) this.#byPartition[partition] = [end];
    else waiting.push(end);
    this.#count++;
  }

  /** Removes those of the partition. */
  take(partition: number): readonly PendingResolve[] {
    const waiting = this.isEmpty ? undefined : this.#byPartition[partition];
    if (waiting === undefined) return NONE;
    this.#byPartition[partition] = undefined;
    this.#count -= waiting.length;
    return waiting;
  }

  /** Whether one in the partition is due at `nowMs`. */
  isDue(partition: number, nowMs: number): boolean {
    return this.#byPartition[partition]?.some(({ dueMs }) => dueMs <= nowMs) === true;
  }
}
