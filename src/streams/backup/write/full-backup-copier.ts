import { copyBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoints.ts';
import type { ItemView } from '../../../encoding/codec/versions.ts';
import { sleep } from '../../../ports/backoff.ts';
import { readMorsel, type MorselReplicas, type TableReads } from '../../../database/reads/table-reads.ts';
import { keyAfter } from '../../../database/reads/user-keys.ts';
import type { CopierOptions } from './change-copier.ts';
import type { BegunPart, CopyKeysOutput } from './copy-job.ts';
import { findInterruption, type Interruption } from './interrupted-full-backup.ts';
import { LineWriter } from '../format/line-writer.ts';
import { earlierName, partName, completeName, type FullBackupRevisions } from '../format/names.ts';

const PAGE_BYTES = 256 << 10;
/** A part is read, compressed and uploaded in one buffer. Its last line may pass `partBytes`, usually by less than this. */
const LAST_LINE_BYTES = 1 << 20;
/** After each page the main thread pauses for this multiple of the read time, to serve clients. */
const SCAN_PAUSE_FACTOR = 2;
/** A throttled copy pauses for this multiple of its working time, so that it delays few requests. */
const THROTTLE_FACTOR = 15;
/** Pauses must stay well below a minute, after which other nodes release the read timestamp of an idle reader. */
const LONGEST_PAUSE_MS = 20_000;
const PAUSE_STEP_MS = 200;

/**
 * Copies all keys at one read timestamp, or the remaining keys after an interruption. Workers read the keys from this
 * node's replicas, and from other nodes for partitions without a local replica. If that fails, for example on a damaged
 * table, the main thread scans the cluster instead. Parts are read and uploaded in order, and compressed in parallel.
 */
export class FullBackupCopier {
  count = 0;
  readonly revisions: FullBackupRevisions;
  readonly #options: CopierOptions;
  readonly #tables: TableReads;
  readonly #interruption: Interruption | null;
  #parts: number;
  /** The uploads that have not been awaited yet. Each upload begins after the previous upload. */
  readonly #uploads: Promise<void>[] = [];
  #isStopped = false;
  readonly #begunMs: number;
  readonly #spareBuffers: SharedArrayBuffer[] = [];

  private constructor(options: CopierOptions, tables: TableReads, before: Interruption | null) {
    this.#options = options;
    this.#begunMs = options.clock.monotonicMs();
    this.#tables = tables;
    this.#interruption = before;
    this.#parts = before?.parts.length ?? 0;
    this.revisions = { begun: before?.begun ?? tables.revision, revision: tables.revision };
  }

  /**
   * Begins a full backup, or resumes an interrupted one that began at or after `since`. Changes before `since` may be
   * lost.
   */
  static async begin(options: CopierOptions, since: number): Promise<FullBackupCopier> {
    const tables = await options.service.openTables();
    failpoint('backup-base-begun');
    try {
      const before = await findInterruption(options, tables.revision, since);
      return new FullBackupCopier(options, tables, before);
    } catch (error) {
      tables.close();
      throw error;
    }
  }

  /**
   * Resolves with true if the full backup is complete, or false if it was stopped. During the first `throttleMs`, it
   * pauses between parts. Rejects with the errors of a scan.
   */
  async run(throttleMs: number): Promise<boolean> {
    try {
      // The earlier parts are listed before the first new one, so that the copy can be resumed
      // again.
      if (this.#interruption !== null)
        await this.#writeJson(earlierName(this.revisions), { parts: this.#interruption.parts });
      await this.#copyParts(this.#begunMs + throttleMs);
      await this.#uploads.at(-1);
      const finishedAt = new Date(this.#options.clock.wallMs()).toISOString();
      const summary = { revision: this.revisions.revision, parts: this.#parts, count: this.count, finishedAt };
      return await this.#writeJson(completeName(this.revisions), summary);
    } finally {
      // After a failure, earlier parts may still be retrying their upload, and the caller no longer stops this copier.
      this.stop();
      this.close();
    }
  }

  /** Releases the old versions that this full backup has pinned. */
  close(): void {
    this.#tables.close();
  }

  async #copyParts(throttleUntilMs: number): Promise<void> {
    const { clock, tuning, workers = 1 } = this.#options;
    let next: Uint8Array | null =
      this.#interruption === null ? new Uint8Array(0) : keyAfter(this.#interruption.lastKey);
    while (next !== null && !this.#isStopped) {
      const startedMs = clock.monotonicMs();
      const room = this.#spareBuffers.pop() ?? new SharedArrayBuffer(tuning.partBytes + LAST_LINE_BYTES);
      const part: CopyKeysOutput = (await this.#copyPart(next, room)) ?? (await this.#scanPart(next));
      const isThrottled = startedMs < throttleUntilMs;
      const packing = part.count === 0 ? null : this.#pack(part.lines, room, isThrottled);
      if (packing !== null) this.#queueUpload(packing, part.count, room);
      // The pause also pays for the compression.
      if (isThrottled) await packing;
      const pauseMs = Math.min(THROTTLE_FACTOR * (clock.monotonicMs() - startedMs), LONGEST_PAUSE_MS);
      if (this.#uploads.length > Math.max(1, workers)) await this.#uploads.shift();
      next = part.next;
      if (next !== null) await this.#pauseUntil(Math.min(clock.monotonicMs() + pauseMs, throttleUntilMs));
    }
  }

  /** Does not pause while the disk is nearly full, as old versions are kept until the copy ends. */
  async #pauseUntil(untilMs: number): Promise<void> {
    const { clock, consumer } = this.#options;
    while (!this.#isStopped && consumer.hasRoom && untilMs - clock.monotonicMs() >= 1) {
      await sleep(clock, Math.min(PAUSE_STEP_MS, untilMs - clock.monotonicMs()));
    }
  }

  /** Reads a part on a worker. Resolves with null if the tables cannot be read, here or on other nodes. */
  async #copyPart(startKey: Uint8Array, room: SharedArrayBuffer): Promise<CopyKeysOutput | null> {
    const { executor, tuning } = this.#options;
    const replicas = this.#tables.localReplicas();
    try {
      if (replicas !== null) return await this.#copyMorsels(replicas, startKey, room);
      const chunks = await this.#tables.chunks(startKey, tuning.partBytes);
      return await executor.run('joinChunks', { chunks, room }, 'background');
    } catch (error) {
      // The caller falls back to a scan: a local table may be damaged, or another node may not serve chunks.
      if (error instanceof CairnError) return null;
      throw error;
    }
  }

  /** One morsel is too small for a part if it has many deleted keys, or many rows of a memtable. */
  async #copyMorsels(replicas: MorselReplicas, startKey: Uint8Array, room: SharedArrayBuffer): Promise<CopyKeysOutput> {
    const { executor, tuning } = this.#options;
    const { partBytes } = tuning;
    let part: BegunPart = { begunBytes: 0, count: 0, next: startKey };
    while (!this.#isStopped) {
      const { begunBytes, count, next } = part;
      const copied = await readMorsel(replicas, next, partBytes, (scan) =>
        executor.run('copyKeys', { scan, partBytes, room, begunBytes }, 'background'),
      );
      const sum = { ...copied, count: count + copied.count };
      if ('lines' in sum) return sum;
      part = sum;
    }
    return { lines: new Uint8Array(0), count: 0, next: startKey };
  }

  /** The fallback for `#copyPart`: reads the part with a cluster-wide scan, on the main thread. */
  async #scanPart(startKey: Uint8Array): Promise<CopyKeysOutput> {
    const { clock, service, tuning } = this.#options;
    // Only whole records have etcd's fields.
    const range = { startKey, endKey: null, reverse: false, keysOnly: false, stored: true } as const;
    const scan = await service.openScan({ ...range, at: this.revisions.revision });
    const lines = new LineWriter();
    let last: Uint8Array = startKey;
    const take = (item: ItemView): void => {
      lines.storedItem(item, this.#options.engine?.clockSteps);
      last = copyBytes(item.key, item.keyStart, item.keyLength);
    };
    try {
      while (!scan.done && !this.#isStopped && lines.bytes < tuning.partBytes) {
        const startedMs = clock.monotonicMs();
        await scan.read(tuning.pageItems, PAGE_BYTES, take);
        await sleep(clock, SCAN_PAUSE_FACTOR * (clock.monotonicMs() - startedMs));
      }
      return { count: lines.lines, lines: lines.view(), next: scan.done ? null : keyAfter(last) };
    } finally {
      scan.close();
    }
  }

  /** Rejects if the worker dies, because the worker may have overwritten the lines. The backup then resumes. */
  #pack(lines: Uint8Array, room: SharedArrayBuffer, isThrottled: boolean): Promise<Uint8Array> {
    const { executor, compressor } = this.#options;
    if (lines.buffer instanceof ArrayBuffer) return compressor.gzip(lines);
    return executor.run('packPart', { lines, room }, isThrottled ? 'background' : 'bulk');
  }

  #writeJson(name: string, content: object): Promise<boolean> {
    return this.#writeWithRetries(name, Buffer.from(JSON.stringify(content)));
  }

  /** An interrupted backup resumes after its last part, so no part may be written before an earlier part. */
  #queueUpload(packing: Promise<Uint8Array>, count: number, room: SharedArrayBuffer): void {
    const name = partName(this.revisions, ++this.#parts);
    this.count += count;
    const upload = Promise.all([packing, this.#uploads.at(-1)]).then(async ([packed]) => {
      // A failed write may still be reading its buffer, so that buffer must not be reused.
      await this.#writeWithRetries(name, packed, () => this.#spareBuffers.push(room));
    });
    // The promise is awaited later. This handler prevents an unhandled rejection until then.
    upload.catch(() => undefined);
    this.#uploads.push(upload);
  }

  /** Retries until the write succeeds. Rejects if the pinned history exceeds its limit of age or disk space. */
  async #writeWithRetries(name: string, bytes: Uint8Array, onFirstTry?: () => void): Promise<boolean> {
    const { target, clock, tuning, consumer } = this.#options;
    for (let isFirst = true; !this.#isStopped; isFirst = false) {
      try {
        await target.write(name, bytes);
        if (isFirst) onFirstTry?.();
        return true;
      } catch (error) {
        if (!consumer.hasRoom || clock.monotonicMs() - this.#begunMs > tuning.historyMs) throw error;
        this.#options.onError(error as Error);
        await sleep(clock, tuning.pauseMs);
      }
    }
    return false;
  }

  stop(): void {
    this.#isStopped = true;
  }
}
