import type { ItemView, StoredVersion } from '../../../codec/versions.js';
import { RecordView } from '../../../reads/record-view.js';
import type { Change } from '../../../watch/change.js';
import type { ByteWriter } from '../../../codec/items/byte-writer.js';
import { writeListItem, writeValueMembers } from '../../../codec/items/list-item.js';
import { makeOneLine } from '../../../codec/items/one-line.js';

/** One change as an item of a list, for the functions that write those. */
class ChangedItem extends RecordView implements ItemView {
  key: Uint8Array = new Uint8Array(0);
  keyStart = 0;
  keyLength = 0;

  show({ kind, bytes, keyStart, keyLength, recordStart, recordLength, revision }: Change): void {
    this.key = bytes;
    this.keyStart = keyStart;
    this.keyLength = keyLength;
    if (kind === 'put') this.set(bytes, recordStart, recordLength, revision);
    else {
      this.revision = revision;
      this.expiresAtMs = 0;
    }
  }
}

const item = new ChangedItem();

/** Writes a change as a server-sent event. `hasId`: it is the last one of its revision. */
export function writeChangeEvent(writer: ByteWriter, change: Change, hasId: boolean, keysOnly: boolean): void {
  const { kind, revision, previous } = change;
  if (hasId) writeId(writer, revision);
  writer.ascii(`event: ${kind}\ndata: `);
  const start = writer.length;
  item.show(change);
  writeListItem(writer, item, keysOnly || kind !== 'put');
  if (previous) writePrevious(writer, previous);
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
export function writeMark(writer: ByteWriter, event: string, data: object, id: number): void {
  if (id > 0) writeId(writer, id);
  writer.utf8(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
}

function writeId(writer: ByteWriter, revision: number): void {
  writer.ascii('id: ');
  writer.integer(revision);
  writer.ascii('\n');
}

function writePrevious(writer: ByteWriter, { value, revision, expiresAtMs, contentType }: StoredVersion): void {
  writer.length--;
  writer.ascii(',"previous":');
  const view = { bytes: value, start: 0, length: value.length, revision, expiresAtMs, contentType };
  if (contentType === '') writer.bytes(value, 0, value.length);
  else {
    writer.ascii('{');
    writeValueMembers(writer, view);
    writer.ascii('}');
  }
  writer.ascii('}');
}

function endData(writer: ByteWriter, start: number): void {
  makeOneLine(writer, start);
  writer.ascii('\n\n');
}
