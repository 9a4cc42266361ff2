import type { ItemView } from '../../encoding/codec/versions.js';
import type { Cursor } from '../../storage/lsm/cursor.js';
import { RecordView } from './record-view.js';

const EMPTY = new Uint8Array(0);

/**
 * The item that a cursor stands at. One view serves all items of a scan, because an object and
 * buffers for each item would take much of the time of a range read.
 */
export class CursorItem extends RecordView implements ItemView {
  key: Uint8Array = EMPTY;
  keyStart = 0;
  keyLength = 0;

  show({ key, keyStart, keyLength, value, valueStart, valueLength, revision }: Cursor, keysOnly: boolean): void {
    this.key = key;
    this.keyStart = keyStart;
    this.keyLength = keyLength;
    if (!keysOnly) this.set(value, valueStart, valueLength, revision);
    else {
      this.revision = revision;
      this.length = 0;
      this.expiresAtMs = 0;
      this.contentType = '';
    }
  }

  /** After `show`, makes the whole record the value. */
  showRecord({ valueStart, valueLength }: Cursor): void {
    this.start = valueStart;
    this.length = valueLength;
  }
}
