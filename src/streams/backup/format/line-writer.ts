import { isUtf8 } from 'node:buffer';
import type { ClockSteps } from '../../../base/clock-steps.ts';
import { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { writeItemOnOneLine } from '../../../encoding/codec/items/item-line.ts';
import { copyBytes } from '../../../base/bytes.ts';
import type { ItemView } from '../../../encoding/codec/versions.ts';
import { RecordView } from '../../../database/reads/record-view.ts';
import type { Change } from '../../../database/watch/change.ts';
import { hasEtcdFields, recordEtcdFields, type EtcdFields } from '../../../storage/lsm/record.ts';

const FIRST_BYTES = 1 << 20;

/** Presents a record as an item, for `writeItemOnOneLine`. */
class RecordItem extends RecordView implements ItemView {
  key: Uint8Array = new Uint8Array(0);
  keyStart = 0;
  keyLength = 0;

  setKey(key: Uint8Array, keyStart: number, keyLength: number): void {
    this.key = key;
    this.keyStart = keyStart;
    this.keyLength = keyLength;
  }
}

const shown = new RecordItem();

/** `recordStart` is the offset of the record in `item.bytes`. */
function writeItemLine(writer: ByteWriter, item: ItemView, recordStart: number): void {
  writeItemOnOneLine(writer, item, false);
  if (hasEtcdFields(item.bytes, recordStart)) {
    addEtcdMember(writer, recordEtcdFields(item.bytes, recordStart));
  }
  writer.ascii('\n');
}

/** Appends the member `etcd` to the object that was written last, by overwriting its closing brace. */
function addEtcdMember(writer: ByteWriter, { createRevision, version, lease }: EtcdFields): void {
  writer.length--;
  writer.ascii(`,"etcd":{"createRevision":${createRevision},"version":${version},"lease":"${lease.toString(16)}"}}`);
}

/** Returns false if the change has no line. */
export function writeChangeLine(writer: ByteWriter, change: Change): boolean {
  const { kind, bytes, keyStart, keyLength, recordStart, recordLength, revision, position } = change;
  if (kind === 'put') {
    shown.set(bytes, recordStart, recordLength, revision, change.clockSteps);
    shown.setKey(bytes, keyStart, keyLength);
    writeItemLine(writer, shown, recordStart);
    return true;
  }
  // An expiry needs no line, because the put has the expiry time. A put that has already expired becomes a delete.
  if (kind === 'expire' && position !== null) return false;
  const key = Buffer.from(copyBytes(bytes, keyStart, keyLength).buffer);
  const name = isUtf8(key)
    ? `"delete":${JSON.stringify(key.toString())}`
    : `"deleteBase64":"${key.toString('base64')}"`;
  writer.utf8(`{${name},"revision":${revision}}\n`);
  return true;
}

/** Collects the lines of one file (FORMAT.md). */
export class LineWriter {
  readonly #writer: ByteWriter;
  lines = 0;

  /** `reset` keeps up to `keptBytes` of the buffer. */
  constructor(keptBytes = FIRST_BYTES) {
    this.#writer = new ByteWriter(FIRST_BYTES, keptBytes);
  }

  get bytes(): number {
    return this.#writer.length;
  }

  item(item: ItemView, recordStart: number): void {
    writeItemLine(this.#writer, item, recordStart);
    this.lines++;
  }

  /** Takes an item of a scan with `stored`, whose value is the whole record. */
  storedItem({ key, keyStart, keyLength, bytes, start, length, revision }: ItemView, clockSteps?: ClockSteps): void {
    shown.set(bytes, start, length, revision, clockSteps);
    shown.setKey(key, keyStart, keyLength);
    this.item(shown, start);
  }

  record(key: Uint8Array, record: Uint8Array, revision: number, clockSteps?: ClockSteps): void {
    shown.set(record, 0, record.length, revision, clockSteps);
    shown.setKey(key, 0, key.length);
    this.item(shown, 0);
  }

  change(change: Change): void {
    if (writeChangeLine(this.#writer, change)) this.lines++;
  }

  /** Returns the lines so far. The view is valid until the next `reset`. */
  view(): Uint8Array {
    return this.#writer.view();
  }

  reset(): void {
    this.#writer.reset();
    this.lines = 0;
  }
}
