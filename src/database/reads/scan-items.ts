import { copyBytes, NO_BYTES } from '../../base/bytes.ts';
import type { ItemView, StoredItem } from '../../encoding/codec/versions.ts';
import { KeyBuffer } from '../../storage/lsm/key-buffer.ts';
import type { ItemSource, TakeItem } from './scan.ts';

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
  const last = new KeyBuffer();
  let count = 0;
  let revision = 0;
  await source.read(KEYS_COUNTED_AT_ONCE, Number.POSITIVE_INFINITY, (item) => {
    last.keep(item);
    count += item.count ?? 1;
    revision = item.revision;
  });
  if (count === 0) return [];
  return [{ key: last.view(), value: NO_BYTES, revision, expiresAtMs: 0, contentType: '', count }];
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
