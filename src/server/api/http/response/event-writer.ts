import type { ByteWriter } from '../../../../encoding/codec/items/byte-writer.js';
import { writeListItem } from '../../../../encoding/codec/items/list-item.js';
import { makeOneLine } from '../../../../encoding/codec/items/one-line.js';
import type { ItemView } from '../../../../encoding/codec/versions.js';
import type { Change } from '../../../../database/watch/change.js';
import { writeChange } from '../../../../database/watch/change-json.js';

/** Writes a change as a server-sent event. `hasId` is true for the last change of a revision. */
export function writeChangeEvent(writer: ByteWriter, change: Change, hasId: boolean, keysOnly: boolean): void {
  const { kind, revision } = change;
  if (hasId) writeId(writer, revision);
  writer.ascii(`event: ${kind}\ndata: `);
  const start = writer.length;
  writeChange(writer, change, keysOnly);
  endData(writer, start);
}

/** Writes one item of the first state. */
export function writeStateEvent(writer: ByteWriter, found: ItemView, keysOnly: boolean): void {
  writer.ascii('event: state\ndata: ');
  const start = writer.length;
  writeListItem(writer, found, keysOnly);
  endData(writer, start);
}

/** Writes an event that is not about a key. `id` 0: none. */
export function writeControlEvent(writer: ByteWriter, event: string, data: object, id: number): void {
  if (id > 0) writeId(writer, id);
  writer.utf8(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
}

function writeId(writer: ByteWriter, revision: number): void {
  writer.ascii('id: ');
  writer.integer(revision);
  writer.ascii('\n');
}

function endData(writer: ByteWriter, start: number): void {
  makeOneLine(writer, start);
  writer.ascii('\n\n');
}
