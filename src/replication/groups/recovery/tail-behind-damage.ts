import { entryBytes, type Entry } from '../../raft/entry.ts';

/** Enough for the entries that other nodes did not have yet when all nodes stopped. */
const KEPT_BYTES = 1 << 20;

/** The newest readable entries of a group's log after damage, without a gap. */
export class TailBehindDamage {
  #entries: Entry[] = [];
  #bytes = 0;

  get entries(): readonly Entry[] {
    return this.#entries;
  }

  add(entry: Entry): void {
    const first = this.#entries[0]?.index ?? entry.index;
    if (entry.index < first || entry.index > first + this.#entries.length) this.clear();
    // This is a copy of an entry that was already read, so it does not truncate later entries.
    if (this.#entries[entry.index - first]?.term === entry.term) return;
    while ((this.#entries.at(-1)?.index ?? 0) >= entry.index) this.#bytes -= entryBytes(this.#entries.pop()!);
    this.#entries.push(entry);
    this.#bytes += entryBytes(entry);
    if (this.#bytes > 2 * KEPT_BYTES) this.#dropOldest();
  }

  #dropOldest(): void {
    let count = 0;
    while (this.#bytes > KEPT_BYTES) this.#bytes -= entryBytes(this.#entries[count++]!);
    this.#entries = this.#entries.slice(count);
  }

  clear(): void {
    this.#entries = [];
    this.#bytes = 0;
  }
}
