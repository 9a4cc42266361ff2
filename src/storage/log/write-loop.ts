import { AssertionFailure } from '../../base/assert.ts';
import { failpoint } from '../../base/failpoints.ts';
import { ENVELOPE_BYTES, type FileCipher } from '../../encoding/codec/cipher.ts';
import { Keyring } from '../../encoding/codec/keyring.ts';
import type { SyncDisk, SyncFile } from '../../ports/disk.ts';
import { DiskError } from '../../ports/disk.ts';
import type { LogWriterJob } from '../../ports/log-writer.ts';
import { writeFullySync } from '../../ports/file-io.ts';
import type { Random } from '../../ports/random.ts';
import { segmentPath, sparePath } from './file-names.ts';
import {
  alignUp,
  checksumSeed,
  finishRecord,
  finishSegmentHeader,
  RECORD_HEADER_BYTES,
  recordBodyBytes,
  recordOffset,
  recordSegment,
} from './format.ts';
import { moveMarker } from './newest-marker.ts';
import { finishEncryptedRecord } from './record-cipher.ts';
import {
  ControlArea,
  NO_SPARE,
  WORD_DURABLE,
  WORD_PUBLISHED,
  WORD_STALLED,
  WORD_NOTIFIED,
  WORD_WRITES,
} from './shared-area.ts';

/** Limits the size of one write, so that the first record of a large backlog does not wait for all the others. */
const MAX_WRITE_BYTES = 4 * 1024 * 1024;
/** The buffer for encrypted records. A larger write gets one of its own, which is not kept. */
const ENCRYPTED_BYTES = 256 * 1024;

/** 'idle': nothing is waiting. 'written': one write was made. 'stalled': the disk is full, or the directory has moved. */
export type WriteStep = 'idle' | 'written' | 'stalled';

/**
 * The work of the log's writer, without the waiting: it takes published records from the ring,
 * completes them and writes them to their segment. Segments are open with O_DSYNC, so a record is
 * durable when `write` returns. A full disk and a moved directory stall the writer. Any other error
 * is thrown and final, because nobody knows what the disk has after a failed synced write
 * (rule failed-sync-ends-process).
 */
export class WriteLoop {
  readonly #directory: string;
  readonly #ring: Uint8Array;
  readonly #control: ControlArea;
  readonly #seed: number;
  readonly #disk: SyncDisk;
  readonly #keyring: Keyring;
  readonly #random: Random;
  readonly #nowMs: () => number;
  readonly #notify: () => void;
  #file: SyncFile | null = null;
  #segment = 0;
  /** Null in a plain segment. */
  #cipher: FileCipher | null = null;
  #encrypted: Uint8Array | null = null;
  /** Stays true when the sync fails: a failed sync is never tried again, whatever its reason. */
  #isSyncingDirectory = false;
  /** The last durable sequence, modulo 2^32. */
  #durable = 0;

  /** `notify` signals progress, and is not called again until the main thread has polled. `random` is for nonces. */
  constructor(job: LogWriterJob, disk: SyncDisk, random: Random, nowMs: () => number, notify: () => void) {
    this.#directory = job.directory;
    this.#ring = new Uint8Array(job.ring);
    this.#control = new ControlArea(job.control);
    this.#seed = checksumSeed(job.logId);
    this.#disk = disk;
    this.#keyring = new Keyring(job.keys);
    this.#random = random;
    this.#nowMs = nowMs;
    this.#notify = notify;
  }

  step(): WriteStep {
    const words = this.#control.words;
    const published = Atomics.load(words, WORD_PUBLISHED);
    if (published === this.#durable) return 'idle';
    try {
      this.#writeNext(published);
    } catch (error) {
      if (!this.#mayRetry(error)) throw error;
      if (Atomics.exchange(words, WORD_STALLED, 1) === 0) this.#tellOnce();
      return 'stalled';
    }
    failpoint('log-record-written');
    Atomics.store(words, WORD_STALLED, 0);
    Atomics.store(words, WORD_DURABLE, this.#durable);
    this.#tellOnce();
    return 'written';
  }

  close(): void {
    this.#file?.close();
    this.#file = null;
  }

  #mayRetry(error: unknown): boolean {
    if (!(error instanceof DiskError) || this.#isSyncingDirectory) return false;
    return error.code === 'ENOSPC' || (error.code === 'ENOENT' && !this.#disk.exists(this.#directory));
  }

  #tellOnce(): void {
    if (Atomics.exchange(this.#control.words, WORD_NOTIFIED, 1) === 0) this.#notify();
  }

  /**
   * One write: a segment header alone, or all waiting records that are contiguous in the ring and
   * in the file.
   */
  #writeNext(published: number): void {
    const control = this.#control;
    const first = (this.#durable + 1) | 0;
    const ringOffset = control.ringOffset(first);
    const startedMs = this.#nowMs();
    let last = first;
    let bytes = control.recordBytes(first);
    if (control.spare(first) !== NO_SPARE) {
      this.#startSegment(ringOffset, bytes, control.spare(first));
    } else {
      while (last !== published && bytes < MAX_WRITE_BYTES) {
        const next = (last + 1) | 0;
        if (control.spare(next) !== NO_SPARE || control.ringOffset(next) !== ringOffset + bytes) break;
        bytes += control.recordBytes(next);
        last = next;
      }
      this.#writeRecords(ringOffset, bytes);
    }
    this.#durable = last;
    const writes = Atomics.load(control.words, WORD_WRITES);
    control.setFigures(writes, this.#nowMs() - startedMs, bytes, ((last - first) | 0) + 1);
    Atomics.store(control.words, WORD_WRITES, (writes + 1) | 0);
  }

  #writeRecords(ringOffset: number, bytes: number): void {
    const ring = this.#ring;
    const segment = recordSegment(ring, ringOffset);
    const offset = recordOffset(ring, ringOffset);
    const file = this.#file ?? this.#use(this.#disk.open(segmentPath(this.#directory, segment), 'dsync'), segment);
    if (segment !== this.#segment)
      throw new AssertionFailure(`log record of segment ${segment} while ${this.#segment} is written`);
    // Everything before this write is durable by now, also records that were in flight when these
    // were sealed. With a lower offset recovery would take a damaged record that was acknowledged
    // for a torn tail.
    const records = ring.subarray(ringOffset, ringOffset + bytes);
    const finished =
      this.#cipher === null ? this.#finish(records, offset) : this.#encrypt(records, offset, this.#cipher);
    writeFullySync(file, finished, offset);
  }

  #finish(records: Uint8Array, durableOffset: number): Uint8Array {
    for (let at = 0; at < records.length; at += alignUp(RECORD_HEADER_BYTES + recordBodyBytes(records, at))) {
      finishRecord(records, at, durableOffset, this.#seed);
    }
    return records;
  }

  /**
   * Returns finished, encrypted copies. The ring stays plain: the main thread reads entries there,
   * and after ENOSPC the same records come again, and get new nonces.
   */
  #encrypt(records: Uint8Array, durableOffset: number, cipher: FileCipher): Uint8Array {
    this.#encrypted ??= new Uint8Array(ENCRYPTED_BYTES);
    const { length } = records;
    const target = length <= ENCRYPTED_BYTES ? this.#encrypted.subarray(0, length) : new Uint8Array(length);
    for (let at = 0; at < length;) {
      const bodyAt = at + RECORD_HEADER_BYTES;
      const end = bodyAt + recordBodyBytes(records, at);
      target.set(records.subarray(at, bodyAt), at);
      const items = records.subarray(bodyAt + ENVELOPE_BYTES, end);
      finishEncryptedRecord(target, at, durableOffset, this.#seed, items, cipher, this.#random);
      at = alignUp(end);
      target.fill(0, end, at);
    }
    return target;
  }

  #use(file: SyncFile, segment: number): SyncFile {
    this.#file = file;
    this.#segment = segment;
    this.#cipher = this.#keyring.forWriting('log', segment);
    return file;
  }

  /**
   * The header is durable before the file gets its name, and the name before the first record: a
   * file with a segment's name always begins with a whole header. May be called again after a stall
   * up to the rename.
   */
  #startSegment(ringOffset: number, bytes: number, spare: number): void {
    const segment = recordSegment(this.#ring, ringOffset);
    this.#file?.close();
    this.#file = null;
    const from = sparePath(this.#directory, spare);
    const file = this.#disk.open(from, 'dsync');
    try {
      finishSegmentHeader(this.#ring, ringOffset, file.size());
      writeFullySync(file, this.#ring.subarray(ringOffset, ringOffset + bytes), 0);
      this.#disk.rename(from, segmentPath(this.#directory, segment));
    } catch (error) {
      file.close();
      throw error;
    }
    this.#use(file, segment);
    this.#isSyncingDirectory = true;
    failpoint('log-segment-begun');
    this.#disk.syncDirectory(this.#directory);
    this.#isSyncingDirectory = false;
    moveMarker(this.#disk, this.#directory, segment - 1, segment);
  }
}
