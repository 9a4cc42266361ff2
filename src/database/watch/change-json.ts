import type { ByteWriter } from '../../encoding/codec/items/byte-writer.ts';
import { writeListItem, writeValueMembers } from '../../encoding/codec/items/list-item.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';
import { CursorItem } from '../reads/record-view.ts';
import type { Change } from './change.ts';

/** Shows a change as a list item, so that `writeListItem` can encode it. */
const item = new CursorItem();

function showChange({
  kind,
  bytes,
  keyStart,
  keyLength,
  recordStart,
  recordLength,
  revision,
  clockSteps,
}: Change): void {
  item.key = bytes;
  item.keyStart = keyStart;
  item.keyLength = keyLength;
  if (kind === 'put') item.set(bytes, recordStart, recordLength, revision, clockSteps);
  else {
    item.revision = revision;
    item.expiresAtMs = 0;
  }
}

/** Writes the JSON object of a change, as HTTP watches and feeds show it. The object omits the kind. */
export function writeChange(writer: ByteWriter, change: Change, keysOnly: boolean): void {
  showChange(change);
  writeListItem(writer, item, keysOnly || change.kind !== 'put');
  if (change.previous) writePrevious(writer, change.previous);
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
