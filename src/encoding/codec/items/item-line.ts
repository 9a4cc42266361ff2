import type { ItemView } from '../versions.js';
import type { ByteWriter } from './byte-writer.js';
import { writeListItem } from './list-item.js';
import { makeOneLine } from './one-line.js';

/**
 * Writes an item as a line of an export or of a streamed range. If the item has a `count`, its value already consists
 * of that many lines. Returns the number of lines.
 */
export function writeItemLines(writer: ByteWriter, item: ItemView, keysOnly: boolean): number {
  if (item.count !== undefined) {
    writer.bytes(item.bytes, item.start, item.length);
    return item.count;
  }
  const start = writer.length;
  writeListItem(writer, item, keysOnly);
  makeOneLine(writer, start);
  writer.ascii('\n');
  return 1;
}
