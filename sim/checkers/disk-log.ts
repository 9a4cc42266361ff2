import type { PersistRequest } from '../../src/replication/raft/ready.ts';

interface Write {
  readonly sequence: number;
  /** The snapshot replaces the whole log up to this index; 0 without a snapshot. */
  readonly snapshotIndex: number;
  readonly from: number;
  /** Of the entries from `from` on. */
  readonly terms: readonly number[];
}

/**
 * What the disk of one member holds of its group's log, computed from the completed writes of its
 * core. It shares no code with the core's own `Durability`.
 */
export class DiskLog {
  /** Everything up to here was there at the start, or came with a snapshot. */
  #base: number;
  readonly #terms = new Map<number, number>();
  lastIndex: number;
  readonly #writes: Write[] = [];

  constructor(base: number, terms: readonly number[]) {
    this.#base = base;
    this.lastIndex = base;
    this.#append(base + 1, terms);
  }

  /** A write begins. */
  handedOut({ sequence, snapshot, entries }: PersistRequest, termAt: (index: number) => number): void {
    const from = entries?.from ?? 0;
    const terms = entries === null ? [] : Array.from({ length: entries.to - from + 1 }, (_, i) => termAt(from + i));
    this.#writes.push({ sequence, snapshotIndex: snapshot?.index ?? 0, from, terms });
  }

  /** All writes up to this one are complete. */
  completed(sequence: number): void {
    while (this.#writes.length > 0 && this.#writes[0]!.sequence <= sequence) {
      const { snapshotIndex, from, terms } = this.#writes.shift()!;
      if (snapshotIndex > 0) {
        this.#terms.clear();
        this.#base = snapshotIndex;
        this.lastIndex = snapshotIndex;
      }
      this.#append(from, terms);
    }
  }

  /** Logs that share an entry are equal up to it, so one entry is enough. */
  has(index: number, term: number): boolean {
    return index <= this.#base || this.#terms.get(index) === term;
  }

  /** A later entry replaces what stands in its place, and all that followed. */
  #append(from: number, terms: readonly number[]): void {
    if (terms.length === 0) return;
    for (let index = from; index <= this.lastIndex; index++) this.#terms.delete(index);
    terms.forEach((term, i) => this.#terms.set(from + i, term));
    this.lastIndex = from + terms.length - 1;
  }
}
