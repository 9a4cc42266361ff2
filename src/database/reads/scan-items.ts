import { copyBytes } from '../../base/bytes.js';
import type { ItemView, StoredItem } from '../../encoding/codec/versions.js';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.js';
import type { ItemSource, TakeItem } from './scan.js';

const NO_BYTES = new Uint8Array(0);
const FIRST_KEY_BYTES = 64;

/** Reads items into memory of their own. */
export async function collectItems(source: ItemSource, limit: number, maxBytes: number): Promise<StoredItem[]> {
  const items: StoredItem[] = [];
  await source.read(limit, maxBytes, (item) => {
    const { revision, expiresAtMs, contentType } = item;
    const key = copyBytes(item.key, item.keyStart, item.keyLength);
    const value = copyBytes(item.bytes, item.start, item.length);
    const copy = { key, value, revision, expiresAtMs, contentType };
    items.push(item.count === undefined ? copy : { ...copy, count: item.count });
  });
  return items;
}

/** Counting this many keys takes some milliseconds. */
const KEYS_COUNTED_AT_ONCE = 16_384;

/**
 * Reads some thousand items. Returns the last one without its value, with the count of all; or
 * nothing if none was left.
 */
export async function countItems(source: ItemSource): Promise<StoredItem[]> {
  const last = new LastKey();
  let count = 0;
  let revision = 0;
  await source.read(KEYS_COUNTED_AT_ONCE, Number.POSITIVE_INFINITY, (item) => {
    last.keep(item);
    count += item.count ?? 1;
    revision = item.revision;
  });
  if (count === 0) return [];
  return [{ key: last.bytes, value: NO_BYTES, revision, expiresAtMs: 0, contentType: '', count }];
}

/** A copy of the last key that a scan has shown. Makes no object for each key. */
export class LastKey {
  #buffer = new Uint8Array(FIRST_KEY_BYTES);
  #length = 0;

  keep({ key, keyStart, keyLength }: Pick<ItemView, 'key' | 'keyStart' | 'keyLength'>): void {
    if (keyLength > this.#buffer.length) this.#buffer = new Uint8Array(MAX_USER_KEY_BYTES);
    for (let i = 0; i < keyLength; i++) this.#buffer[i] = key[keyStart + i]!;
    this.#length = keyLength;
  }

  clear(): void {
    this.#length = 0;
  }

  get bytes(): Uint8Array {
    // The first view of a short array makes V8 move it off the heap.
    return this.#length === 0 ? NO_BYTES : this.#buffer.subarray(0, this.#length);
  }
}

export function giveItem(item: StoredItem, take: TakeItem): void {
  const { key, value, revision, expiresAtMs, contentType, count } = item;
  const view: ItemView = {
    key,
    keyStart: 0,
    keyLength: key.length,
    bytes: value,
    start: 0,
    length: value.length,
    revision,
    expiresAtMs,
    contentType,
  };
  take(count === undefined ? view : { ...view, count });
}
