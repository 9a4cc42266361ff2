// JSON is stored as its exact text, which may have line breaks between its tokens, and white space around it. A line
// cannot have the first, and a JSON parser drops the second. A further member could describe both, but the strict
// readers of earlier releases reject unknown members. So such a value is *escaped* with tabs and spaces, which every
// parser skips (streams/backup/FORMAT.md). encoding/import/escaped-json.ts reverses that.

import type { ItemView } from '../versions.ts';
import type { ByteWriter } from './byte-writer.ts';
import { writeListItem } from './list-item.ts';

const [TAB, LINE_FEED, CARRIAGE_RETURN, SPACE] = [0x09, 0x0a, 0x0d, 0x20];
const END_MARK = '\t \t  \t';
/** The largest value has about this size in base64. Readers reject a line of 24 MiB. */
const MAX_ESCAPED_BYTES = 21 << 20;

/**
 * Writes an item as a line of an export or of a streamed range. If the item has a `count`, its value already consists
 * of that many lines. Returns the number of lines.
 */
export function writeItemLines(writer: ByteWriter, item: ItemView, keysOnly: boolean): number {
  if (item.count !== undefined) {
    writer.bytes(item.bytes, item.start, item.length);
    return item.count;
  }
  writeItemOnOneLine(writer, item, keysOnly);
  writer.ascii('\n');
  return 1;
}

/** Writes no line feed. Few values need escapes, so the item is first written as it is, and searched in place. */
export function writeItemOnOneLine(writer: ByteWriter, item: ItemView, keysOnly: boolean): void {
  const start = writer.length;
  writeListItem(writer, item, keysOnly);
  if (keysOnly || item.contentType !== '') return;
  const written = writer.view();
  const hasOuterSpace = item.bytes[item.start]! <= SPACE || item.bytes[item.start + item.length - 1]! <= SPACE;
  if (!hasOuterSpace && written.indexOf(LINE_FEED, start) === -1 && written.indexOf(CARRIAGE_RETURN, start) === -1)
    return;
  writer.length = start;
  writeListItem(writer, escaped(item), false);
}

/** A value whose escaped text is too long for a line gets a content type, so it is written in base64. */
function escaped(item: ItemView): ItemView {
  const { key, keyStart, keyLength, bytes, start, length, revision, expiresAtMs } = item;
  const json = bytes.subarray(start, start + length);
  const text = Buffer.allocUnsafe(3 * length + END_MARK.length);
  let end = 0;
  for (let at = 0; at < length; at++) {
    const byte = json[at]!;
    // Below the space, JSON text has only the three characters to escape, and only between its tokens.
    text[end++] = byte < SPACE ? TAB : byte;
    if (byte >= SPACE) continue;
    if (byte !== LINE_FEED) text[end++] = TAB;
    text[end++] = byte === CARRIAGE_RETURN ? TAB : SPACE;
  }
  const fits = end <= MAX_ESCAPED_BYTES;
  const value = fits ? text.subarray(0, end + text.write(END_MARK, end)) : json;
  const contentType = fits ? '' : 'application/json';
  return { key, keyStart, keyLength, bytes: value, start: 0, length: value.length, revision, expiresAtMs, contentType };
}
