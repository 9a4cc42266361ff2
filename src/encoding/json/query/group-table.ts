import { equalRanges } from '../../../base/bytes.ts';
import { textAt } from '../filter/values.ts';
import type { Measure } from './partial.ts';

export interface Group {
  readonly key: Uint8Array;
  count: number;
  readonly measures: readonly Measure[];
}

const MIN_SLOTS = 64;
const SLOTS_PER_GROUP = 4;
/** A longer run of occupied slots occurs only by chance, or with values that were chosen to collide. */
const MAX_PROBES = 8;

/**
 * Finds a group by the bytes of its key, without making a string of them. It is a hash table with
 * linear probing. Groups that find no slot near their own are in a `Map`, whose hash has a seed.
 */
export class GroupTable {
  readonly groups: Group[] = [];
  /** A position in `groups`, plus 1; 0 is an empty slot. */
  #slots = new Uint32Array(MIN_SLOTS);
  /** The hash of each group, so that growing the table reads no key again. Keys may total 16 MiB. */
  readonly #hashes: number[] = [];
  readonly #crowded = new Map<string, Group>();

  find(bytes: Uint8Array, start: number, length: number): Group | undefined {
    const slots = this.#slots;
    const hash = hashOf(bytes, start, length);
    for (let probe = 0; probe < MAX_PROBES; probe++) {
      const link = slots[(hash + probe) & (slots.length - 1)]!;
      if (link === 0) return undefined;
      const group = this.groups[link - 1]!;
      if (group.key.length === length && equalRanges(group.key, 0, bytes, start, length)) return group;
    }
    return this.#crowded.get(textAt(bytes, start, start + length));
  }

  /** No other group may have its key. */
  insert(group: Group): void {
    this.groups.push(group);
    this.#hashes.push(hashOf(group.key, 0, group.key.length));
    if (this.groups.length * SLOTS_PER_GROUP <= this.#slots.length) {
      this.#place(group, this.groups.length - 1);
      return;
    }
    this.#slots = new Uint32Array(2 * this.#slots.length);
    this.#crowded.clear();
    this.groups.forEach((each, position) => this.#place(each, position));
  }

  #place(group: Group, position: number): void {
    const slots = this.#slots;
    const hash = this.#hashes[position]!;
    for (let probe = 0; probe < MAX_PROBES; probe++) {
      const slot = (hash + probe) & (slots.length - 1);
      if (slots[slot] !== 0) continue;
      slots[slot] = position + 1;
      return;
    }
    this.#crowded.set(textAt(group.key, 0, group.key.length), group);
  }
}

/** FNV-1a, folded to 30 bits: V8 would allocate a larger number to return it. */
export function hashOf(bytes: Uint8Array, start: number, length: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = 0; i < length; i++) hash = Math.imul(hash ^ bytes[start + i]!, 0x01000193);
  return (hash ^ (hash >>> 15)) & 0x3fff_ffff;
}
