import { copyBytes } from '../../../base/bytes.ts';
import { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { PartItems, writePartItem } from '../../../encoding/codec/part-items.ts';
import type { StoredItem } from '../../../encoding/codec/versions.ts';
import { giveItem } from '../scan-items.ts';
import type { ItemSource, TakeItem } from '../scan.ts';

/** Takes the items of a read in the encoding of `PartItems`, and may keep the bytes. */
export type TakePage = (page: Uint8Array) => void;

export interface EncodedSource extends ItemSource {
  /** A source whose items are already encoded may call `takePage` once instead of `take`. */
  read(limit: number, maxBytes: number, take: TakeItem, takePage?: TakePage): Promise<void>;
}

const EMPTY_PAGE: Uint8Array = Buffer.alloc(0);
export const NO_ITEMS: PartItems = new PartItems(EMPTY_PAGE);

/** The first item predicts the size of a page, up to this limit. */
const MAX_EXPECTED_BYTES = 32 << 10;
const ITEM_OVERHEAD_BYTES = 24;

/** Reads items into one buffer. */
export async function collectPage(source: EncodedSource, limit: number, maxBytes: number): Promise<Uint8Array> {
  let page = EMPTY_PAGE;
  let writer: ByteWriter | undefined;
  const take: TakeItem = (item) => {
    const expectedBytes = limit * (item.keyLength + item.length + ITEM_OVERHEAD_BYTES);
    writer ??= new ByteWriter(Math.min(expectedBytes, MAX_EXPECTED_BYTES));
    writePartItem(writer, item);
  };
  await source.read(limit, maxBytes, take, (encoded) => (page = encoded));
  return writer?.view() ?? page;
}

export function pageOf(items: readonly StoredItem[]): Uint8Array {
  const bytes = items.reduce((sum, { key, value }) => sum + key.length + value.length + ITEM_OVERHEAD_BYTES, 0);
  const writer = new ByteWriter(bytes);
  for (const item of items) giveItem(item, (view) => writePartItem(writer, view));
  return writer.view();
}

/** Keys and values are views of the page. */
export function itemsOf(page: Uint8Array): StoredItem[] {
  const items: StoredItem[] = [];
  for (const cursor = new PartItems(page); cursor.valid; cursor.next()) {
    const { keyStart, keyLength, start, length, revision, expiresAtMs, contentType } = cursor;
    const key = page.subarray(keyStart, keyStart + keyLength);
    items.push({ key, value: page.subarray(start, start + length), revision, expiresAtMs, contentType });
  }
  return items;
}

/** A copy of the last key, or null if the page is empty. */
export function lastKeyOf(page: Uint8Array): Uint8Array | null {
  const cursor = new PartItems(page);
  if (!cursor.valid) return null;
  while (cursor.valid) cursor.next();
  return copyBytes(page, cursor.keyStart, cursor.keyLength);
}
