import type { ByteWriter } from '../../encoding/codec/items/byte-writer.js';
import { writeListItem, writeValueMembers } from '../../encoding/codec/items/list-item.js';
import type { ItemView, StoredVersion } from '../../encoding/codec/versions.js';
import { RecordView } from '../reads/record-view.js';
import type { Change } from './change.js';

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

/** Writes the JSON object of a change, as HTTP watches and feeds show it. Its kind is no member. */
export function writeChange(writer: ByteWriter, change: Change, keysOnly: boolean): void {
  item.show(change);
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
