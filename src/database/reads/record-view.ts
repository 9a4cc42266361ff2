import { copyBytes, NO_BYTES } from '../../base/bytes.ts';
import { expiryMsOf, NO_STEPS, type ClockSteps } from '../../base/clock-steps.ts';
import type { Revision } from '../../base/times.ts';
import { WordCopier } from '../../encoding/codec/items/word-copier.ts';
import type { ItemView, StoredVersion, VersionView } from '../../encoding/codec/versions.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';
import { recordContentType, recordExpiresAt, recordPayloadStart } from '../../storage/lsm/record.ts';

/** Reads a version in place, in a memtable or a block. One object serves many versions in turn. */
export class RecordView implements VersionView {
  bytes: Uint8Array = new Uint8Array(0);
  start = 0;
  length = 0;
  revision: Revision = 0;
  expiresAtMs = 0;
  contentType = '';

  set(
    bytes: Uint8Array,
    recordStart: number,
    recordLength: number,
    revision: Revision,
    clockSteps: ClockSteps = NO_STEPS,
  ): void {
    this.bytes = bytes;
    this.revision = revision;
    if (bytes[recordStart] === 0) {
      this.start = recordStart + 1;
      this.length = recordLength - 1;
      this.expiresAtMs = 0;
      this.contentType = '';
      return;
    }
    this.start = recordPayloadStart(bytes, recordStart, recordLength);
    this.length = recordStart + recordLength - this.start;
    const expiresAt = recordExpiresAt(bytes, recordStart);
    this.expiresAtMs = expiryMsOf(clockSteps, expiresAt, revision);
    this.contentType = recordContentType(bytes, recordStart);
  }
}

/** The result is a view of `record`, which must be a copy. */
export function storedVersion(
  record: Uint8Array,
  revision: Revision,
  clockSteps: ClockSteps = NO_STEPS,
): StoredVersion {
  const payload = recordPayloadStart(record, 0, record.length);
  const expiresAt = recordExpiresAt(record, 0);
  return {
    value: record.subarray(payload),
    revision,
    expiresAtMs: expiryMsOf(clockSteps, expiresAt, revision),
    contentType: recordContentType(record, 0),
  };
}

const SLAB_BYTES = 32 << 10;
const MAX_SHARED_BYTES = 2 << 10;

/** Makes short-lived copies of versions. Small copies share a slab, because an allocation costs more than a lookup. */
export class VersionCopies {
  readonly #copier = new WordCopier();
  #buffer = new ArrayBuffer(0);
  #slab = new Uint8Array(this.#buffer);
  #words = new DataView(this.#buffer);
  #usedBytes = 0;

  of({ bytes, start, length, revision, expiresAtMs, contentType }: VersionView): StoredVersion {
    const value = length > MAX_SHARED_BYTES ? copyBytes(bytes, start, length) : this.#copyToSlab(bytes, start, length);
    return { value, revision, expiresAtMs, contentType };
  }

  #copyToSlab(bytes: Uint8Array, start: number, length: number): Uint8Array {
    if (this.#usedBytes + length > this.#slab.length) {
      this.#buffer = new ArrayBuffer(SLAB_BYTES);
      this.#slab = new Uint8Array(this.#buffer);
      this.#words = new DataView(this.#buffer);
      this.#usedBytes = 0;
    }
    const at = this.#usedBytes;
    this.#usedBytes += length;
    this.#copier.copy(this.#slab, this.#words, at, bytes, start, length);
    this.#copier.clear();
    return new Uint8Array(this.#buffer, at, length);
  }
}

/**
 * The item that a cursor stands at. One view serves all items of a scan, because an object and
 * buffers for each item would take much of the time of a range read.
 */
export class CursorItem extends RecordView implements ItemView {
  key: Uint8Array = NO_BYTES;
  keyStart = 0;
  keyLength = 0;

  show(
    { key, keyStart, keyLength, value, valueStart, valueLength, revision }: Cursor,
    keysOnly: boolean,
    clockSteps?: ClockSteps,
  ): void {
    this.key = key;
    this.keyStart = keyStart;
    this.keyLength = keyLength;
    if (!keysOnly) this.set(value, valueStart, valueLength, revision, clockSteps);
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
