// A restore remembers a revision for each key that has changed since the full backup, which may be tens of millions of
// keys. A Map of strings needs 100 bytes of V8's heap for each key. This hash table needs about 20 bytes and the key
// itself, outside the heap: its entries lie one after the other in a buffer, and are found by linear probing.
import { compareBytes, equalRanges, readUint32, writeUint32 } from '../../../base/bytes.ts';
import { xxHash32 } from '../../../base/hash.ts';

/** An entry is a revision (8 bytes), the length of its key (4 bytes), and the key. */
const LENGTH_OFFSET = 8;
const KEY_OFFSET = 12;
/** No entry has the offset 0, which marks a free slot. */
const FIRST_ENTRY = 1;
const MAX_LOAD = 0.75;
const SAMPLES = 1000;

export class KeyRevisions {
  size = 0;
  /** The end of the last entry. */
  bytes = FIRST_ENTRY;
  #entries = Buffer.alloc(1024);
  /** The offsets of the entries. The length is a power of two. */
  #slots = new Uint32Array(64);

  /** Returns 0 for an unknown key. */
  get(key: Uint8Array): number {
    const entry = this.size === 0 ? 0 : this.#slots[this.#slotOf(key, 0, key.length)]!;
    return entry === 0 ? 0 : this.#entries.readDoubleLE(entry);
  }

  /** Stores the revision, unless the key has a higher revision. */
  raise(key: Uint8Array, revision: number): void {
    const entry = (this.#slots[this.#slotOf(key, 0, key.length)] ||= this.#append(key));
    if (revision > this.#entries.readDoubleLE(entry)) this.#entries.writeDoubleLE(revision, entry);
    if (this.size > MAX_LOAD * this.#slots.length) this.#rehash(new Uint32Array(2 * this.#slots.length));
  }

  /** Keeps the memory for reuse. */
  clear(): void {
    [this.size, this.bytes] = [0, FIRST_ENTRY];
    this.#slots.fill(0);
  }

  /**
   * Removes about the highest quarter of the keys, and returns the lowest removed key. Needs two keys, and keeps at
   * least one.
   */
  removeHighest(): Buffer {
    const limit = this.#upperQuartile();
    let kept = FIRST_ENTRY;
    for (let entry = FIRST_ENTRY, end = 0; entry < this.bytes; entry = end) {
      end = this.#endOf(entry);
      if (compareBytes(this.#keyOf(entry), limit) < 0) kept += this.#entries.copy(this.#entries, kept, entry, end);
      else this.size--;
    }
    this.bytes = kept;
    this.#rehash(this.#slots.fill(0));
    return limit;
  }

  #upperQuartile(): Buffer {
    const step = Math.ceil(this.size / SAMPLES);
    const sample: Buffer[] = [];
    for (let entry = FIRST_ENTRY, i = 0; entry < this.bytes; entry = this.#endOf(entry), i++) {
      if (i % step === 0) sample.push(this.#keyOf(entry));
    }
    return Buffer.from(sample.sort(compareBytes)[(3 * sample.length) >> 2]!);
  }

  /** Returns the slot of the key, or the free slot where the key belongs. */
  #slotOf(key: Uint8Array, start: number, length: number): number {
    const mask = this.#slots.length - 1;
    for (let slot = xxHash32(key, start, length) & mask; ; slot = (slot + 1) & mask) {
      const entry = this.#slots[slot]!;
      if (entry === 0) return slot;
      if (this.#keyLengthOf(entry) !== length) continue;
      if (equalRanges(this.#entries, entry + KEY_OFFSET, key, start, length)) return slot;
    }
  }

  #append(key: Uint8Array): number {
    const entry = this.bytes;
    this.size++;
    this.bytes += KEY_OFFSET + key.length;
    while (this.bytes > this.#entries.length) {
      const grown = Buffer.alloc(2 * this.#entries.length);
      grown.set(this.#entries);
      this.#entries = grown;
    }
    this.#entries.writeDoubleLE(0, entry);
    writeUint32(this.#entries, entry + LENGTH_OFFSET, key.length);
    this.#entries.set(key, entry + KEY_OFFSET);
    return entry;
  }

  #rehash(emptySlots: Uint32Array<ArrayBuffer>): void {
    this.#slots = emptySlots;
    for (let entry = FIRST_ENTRY; entry < this.bytes; entry = this.#endOf(entry)) {
      this.#slots[this.#slotOf(this.#entries, entry + KEY_OFFSET, this.#keyLengthOf(entry))] = entry;
    }
  }

  #keyOf(entry: number): Buffer {
    return this.#entries.subarray(entry + KEY_OFFSET, this.#endOf(entry));
  }

  #endOf(entry: number): number {
    return entry + KEY_OFFSET + this.#keyLengthOf(entry);
  }

  #keyLengthOf(entry: number): number {
    return readUint32(this.#entries, entry + LENGTH_OFFSET);
  }
}
