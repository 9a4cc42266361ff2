// A page is the longest run of the best items that has at most `limit` items and MAX_QUERY_PAGE_BYTES.
// Items come in any order, so this keeps the best ones so far (top-k), and drops the worst while
// they are too many or too large. Whatever ranks behind a dropped item can't be on the page either.
// So a page takes the same memory for any amount of data, and pages of parts merge to that of all.
//
// The items lie in one buffer as finished JSON, because an object for each would cost more than
// matching it. An entry is: slot u32 (only for `#compact`), lengths of fields u16, key u16 and item
// u32, and then these three. A partial result has the entries in order without their slots, and
// ends with the bound, if there is one, as an entry without an item.

import { readUint32, writeUint32 } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { ByteWriter } from '../../encoding/codec/items/byte-writer.ts';
import { writeListItem } from '../../encoding/codec/items/list-item.ts';
import type { ItemView } from '../../encoding/codec/versions.ts';
import { RankView, type Rank } from './rank.ts';

/** A page is larger only if its first item alone is larger. */
export const MAX_QUERY_PAGE_BYTES = 4 << 20;

const SLOT_BYTES = 4;
const LENGTHS_BYTES = 8;
const PRESENT = -1;
const DROPPED = 0xffff_ffff;
/** Less garbage is not worth a compaction. */
const MIN_GARBAGE_BYTES = 64 << 10;
/** Many pages have one small item. These pages share an allocation in the pool of `Buffer`. */
const FIRST_BYTES = 1 << 10;
/** A page that outgrows its first buffer gets room for `limit` items at once, but no more than this. */
const MAX_EXPECTED_BYTES = 64 << 10;
/** Longer fields count towards the size of a page. Otherwise they could take many times its memory. */
const MAX_UNCOUNTED_FIELDS_BYTES = 1 << 10;
const COMMA = 0x2c;

export class BestItems {
  count = 0;
  readonly #limit: number;
  readonly #keyDirection: 1 | -1;
  readonly #entries = new ByteWriter(FIRST_BYTES);
  /** Where the lengths of each entry begin, best first. */
  #offsets = new Int32Array(16);
  /** The items as JSON, each with a comma, and their long fields. */
  #pageBytes = 0;
  #garbageBytes = 0;
  /** Items from this rank on are rejected, even if the page has room. */
  #ceiling: RankView | null = null;
  /** A copy of the bound, kept until that changes. */
  #bound: Rank | null = null;
  readonly #entry = new RankView();
  readonly #merged = new RankView();

  /** `bound` is that of the page into which this one will be merged. */
  constructor(limit: number, keyDirection: 1 | -1, bound: Rank | null) {
    this.#limit = limit;
    this.#keyDirection = keyDirection;
    if (bound !== null) this.#ceiling = RankView.of(bound);
  }

  /** About the size of the partial result. */
  get bytes(): number {
    return this.#entries.length - this.#garbageBytes;
  }

  /** Null until the page is full. From then on, only items that rank before the bound are admitted. */
  get bound(): Rank | null {
    return (this.#bound ??= this.#boundView()?.copy() ?? null);
  }

  /** The page must have an item. */
  get lastRank(): Rank {
    return this.#rankAt(this.count - 1).copy();
  }

  admits(rank: RankView): boolean {
    const bound = this.#boundView();
    return bound === null || rank.compare(bound, this.#keyDirection) < 0;
  }

  /** Ask `admits` first. An index may offer a key once for each of its rows, and the page keeps it once. */
  add(rank: RankView, item: ItemView, keysOnly: boolean): void {
    const offset = this.#begin(rank);
    writeListItem(this.#entries, item, keysOnly);
    this.#insert(rank, offset);
  }

  partial(): Uint8Array {
    const partial = new ByteWriter(this.bytes + FIRST_BYTES);
    const entries = this.#entries.room(0);
    for (const offset of this.#offsets.subarray(0, this.count)) partial.bytes(entries, offset, sizeAt(entries, offset));
    const bound = this.#boundView();
    if (bound !== null) writeRank(partial, bound);
    // A pooled buffer would take the whole pool to another thread.
    return new Uint8Array(partial.view());
  }

  /** Takes the entry of a partial result at `at`, and returns where the next one begins. */
  merge(partial: Uint8Array, at: number): number {
    const end = at + LENGTHS_BYTES > partial.length ? Infinity : at + sizeAt(partial, at);
    if (end > partial.length)
      throw new CairnError(
        'protocol_error',
        'the query failed, because another node sent incomplete data for its part of the result',
      );
    const rank = showRank(this.#merged, partial, at);
    // All remaining entries rank after this entry.
    if (!this.admits(rank)) return partial.length;
    const itemBytes = itemBytesAt(partial, at);
    if (itemBytes === 0) this.#cutBehind(rank);
    else {
      const offset = this.#begin(rank);
      this.#entries.bytes(partial, end - itemBytes, itemBytes);
      this.#insert(rank, offset);
    }
    return end;
  }

  /** Joins the items with commas, between `before` (ASCII) and `behind` (UTF-8). This consumes the page. */
  json(before: string, behind: string): Uint8Array {
    const entries = this.#entries.room(0);
    // An entry has more bytes before its item than the answer, so items that lie in order only move down.
    const isInPlace = before.length <= SLOT_BYTES + LENGTHS_BYTES && this.#liesInOrder();
    const writer = isInPlace ? this.#entries : new ByteWriter(before.length + this.#pageBytes + 3 * behind.length);
    const answer = writer.room(0);
    let length = before.length;
    for (let i = 0; i < this.count; i++) {
      const offset = this.#offsets[i]!;
      const end = offset + sizeAt(entries, offset);
      const itemBytes = itemBytesAt(entries, offset);
      if (i > 0) answer[length++] = COMMA;
      if (isInPlace) answer.copyWithin(length, end - itemBytes, end);
      else {
        writer.length = length;
        writer.bytes(entries, end - itemBytes, itemBytes);
      }
      length += itemBytes;
    }
    writer.length = 0;
    writer.ascii(before);
    writer.length = length;
    writer.utf8(behind);
    return writer.view();
  }

  #liesInOrder(): boolean {
    for (let i = 1; i < this.count; i++) if (this.#offsets[i]! < this.#offsets[i - 1]!) return false;
    return true;
  }

  #boundView(): RankView | null {
    return this.count === this.#limit ? this.#rankAt(this.count - 1) : this.#ceiling;
  }

  /** Valid until the next call. */
  #rankAt(index: number): RankView {
    return showRank(this.#entry, this.#entries.room(0), this.#offsets[index]!);
  }

  /** Writes an entry up to its item, and returns its offset. */
  #begin(rank: RankView): number {
    const entries = this.#entries;
    if (this.#garbageBytes > MIN_GARBAGE_BYTES && 3 * this.#garbageBytes > entries.length) this.#compact();
    if (this.count > 0 && entries.room(0).length === FIRST_BYTES) this.#expectFullPage();
    entries.room(SLOT_BYTES);
    const offset = (entries.length += SLOT_BYTES);
    writeRank(entries, rank);
    return offset;
  }

  /**
   * Each larger buffer is memory outside of the heap, which costs a copy and brings the next full
   * collection nearer.
   */
  #expectFullPage(): void {
    const { length } = this.#entries;
    const entryBytes = Math.ceil((1.125 * this.bytes) / this.count);
    if (length + entryBytes <= FIRST_BYTES) return;
    this.#entries.room(Math.min(MAX_EXPECTED_BYTES, (this.#limit - this.count) * entryBytes));
  }

  /** Completes the entry that was written last, and drops what has no room any more. */
  #insert(rank: RankView, offset: number): void {
    // The search follows the write, because `#entry` would otherwise keep an outgrown buffer in memory.
    const index = this.#indexFor(rank);
    if (index === PRESENT) {
      this.#entries.length = offset - SLOT_BYTES;
      return;
    }
    const itemBytes = this.#entries.length - offset - LENGTHS_BYTES - rank.fieldsLength - rank.keyLength;
    const entries = this.#entries.room(0);
    writeUint32(entries, offset - SLOT_BYTES, 0);
    writeUint32(entries, offset + 4, itemBytes);
    if (this.count === this.#limit) this.#dropLast();
    if (this.count === this.#offsets.length) {
      const grown = new Int32Array(4 * this.count);
      grown.set(this.#offsets);
      this.#offsets = grown;
    }
    if (index < this.count) this.#offsets.copyWithin(index + 1, index, this.count);
    this.#offsets[index] = offset;
    this.count++;
    this.#pageBytes += pageBytesAt(entries, offset);
    this.#bound = null;
    while (this.#pageBytes > MAX_QUERY_PAGE_BYTES && this.count > 1) {
      this.#ceiling = RankView.of(this.lastRank);
      this.#dropLast();
    }
  }

  /** How many entries come before this rank, or PRESENT. Items often come in order, so it tries the end first. */
  #indexFor(rank: RankView): number {
    let low = 0;
    let high = this.count;
    for (let middle = high - 1; low < high; middle = (low + high) >>> 1) {
      const order = rank.compare(this.#rankAt(middle), this.#keyDirection);
      if (order === 0) return PRESENT;
      if (order > 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #cutBehind(rank: RankView): void {
    while (this.count > 0 && this.#rankAt(this.count - 1).compare(rank, this.#keyDirection) > 0) this.#dropLast();
    this.#ceiling = RankView.of(rank.copy());
    this.#bound = null;
  }

  #dropLast(): void {
    const entries = this.#entries.room(0);
    const offset = this.#offsets[--this.count]!;
    this.#pageBytes -= pageBytesAt(entries, offset);
    this.#garbageBytes += SLOT_BYTES + sizeAt(entries, offset);
    writeUint32(entries, offset - SLOT_BYTES, DROPPED);
  }

  /** Moves the entries together within their buffer. */
  #compact(): void {
    const entries = this.#entries.room(0);
    for (let i = 0; i < this.count; i++) writeUint32(entries, this.#offsets[i]! - SLOT_BYTES, i);
    let to = 0;
    for (let from = 0; from < this.#entries.length;) {
      const slot = readUint32(entries, from);
      const end = from + SLOT_BYTES + sizeAt(entries, from + SLOT_BYTES);
      if (slot !== DROPPED) {
        entries.copyWithin(to, from, end);
        this.#offsets[slot] = to + SLOT_BYTES;
        to += end - from;
      }
      from = end;
    }
    this.#entries.length = to;
    this.#garbageBytes = 0;
  }
}

/** Returns the items of a partial result without its bound, and the rank of the last item. Null if it has no bound. */
export function withoutBound(partial: Uint8Array): { readonly items: Uint8Array; readonly lastRank: Rank } | null {
  let last = 0;
  for (let at = 0; at + LENGTHS_BYTES <= partial.length; at += sizeAt(partial, at)) {
    if (itemBytesAt(partial, at) > 0) last = at;
    else return { items: partial.subarray(0, at), lastRank: showRank(new RankView(), partial, last).copy() };
  }
  return null;
}

/** Writes an entry without a slot and without an item. */
function writeRank(writer: ByteWriter, rank: RankView): void {
  const bytes = writer.room(LENGTHS_BYTES);
  writeUint32(bytes, writer.length, rank.fieldsLength | (rank.keyLength << 16));
  writeUint32(bytes, writer.length + 4, 0);
  writer.length += LENGTHS_BYTES;
  writer.bytes(rank.fields, rank.fieldsStart, rank.fieldsLength);
  writer.bytes(rank.key, rank.keyStart, rank.keyLength);
}

function showRank(view: RankView, entries: Uint8Array, offset: number): RankView {
  view.fields = view.key = entries;
  view.fieldsStart = offset + LENGTHS_BYTES;
  view.fieldsLength = entries[offset]! | (entries[offset + 1]! << 8);
  view.keyStart = view.fieldsStart + view.fieldsLength;
  view.keyLength = entries[offset + 2]! | (entries[offset + 3]! << 8);
  return view;
}

function itemBytesAt(entries: Uint8Array, offset: number): number {
  return readUint32(entries, offset + 4);
}

function pageBytesAt(entries: Uint8Array, offset: number): number {
  const fieldsBytes = readUint32(entries, offset) & 0xffff;
  return itemBytesAt(entries, offset) + 1 + (fieldsBytes > MAX_UNCOUNTED_FIELDS_BYTES ? fieldsBytes : 0);
}

/** The size of an entry without its slot. */
function sizeAt(entries: Uint8Array, offset: number): number {
  const lengths = readUint32(entries, offset);
  return LENGTHS_BYTES + (lengths & 0xffff) + (lengths >>> 16) + itemBytesAt(entries, offset);
}
