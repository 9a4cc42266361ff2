import { assert } from '../../../base/assert.ts';
import { equalRanges } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import { DropRules } from '../../lsm/compaction/drop-rules.ts';
import { hasHistory, MAX_ROW_KEY_BYTES, REPLICA_ID_BYTES, replicaStart } from '../../lsm/row-key.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';
import { EngineCursor } from '../engine-cursor.ts';
import type { MemtableSet } from '../memtables/memtable-set.ts';
import type { History, RevisionPin } from '../tree/history.ts';
import type { VersionSet } from '../tree/version-set.ts';
import { nextTurn, SLICE_MS } from '../../../ports/slice.ts';
import { ChunkWriter, type ChunkPosition } from './chunk-format.ts';

export interface ReplicaSnapshotRequest {
  readonly replicaId: number;
  /** The lowest revision that is readable in the snapshot. Not below the engine's history floor. */
  readonly floor: Revision;
  /** The revision of the last applied entry. Later entries have higher ones and are left out. */
  readonly revision: Revision;
  /** Default: 256 KiB. */
  readonly chunkBytes?: number | undefined;
}

export interface ReplicaSnapshotContext {
  readonly memtables: MemtableSet;
  readonly versions: VersionSet;
  readonly history: History;
  readonly clock: Clock;
}

/** The state of a snapshot between two chunks. The fields are those of `ReplicaSnapshot`. */
interface Bookmark {
  readonly checksum: number;
  readonly row: Uint8Array;
  readonly rowRevision: Revision;
  readonly isWanted: boolean;
  readonly rowWritten: boolean;
  readonly rules: DropRules;
  readonly done: boolean;
}

const DEFAULT_CHUNK_BYTES = 256 * 1024;
/** How far a snapshot can rewind: 256 MiB, which is far more than a connection has in flight. */
const MAX_REWIND_CHUNKS = 1024;
const ENTRIES_PER_CLOCK_READ = 64;
/** How long the cursor is kept while nobody asks for the next chunk. */
const IDLE_MS = 1_000;
const OLDEST_CURSOR_MS = 5_000;

/**
 * Reads one replica as of one applied entry and writes it in chunks (chunk-format.ts). The chunks
 * have all versions of a row above the floor, and the newest one at or below the floor unless the
 * row is absent there (a tombstone, or expired). The receiver has no older versions, so a read at
 * or above the floor sees everything that it must see. Flushes and compactions don't change the
 * result, because the floor is pinned.
 *
 * The cursor is closed after a flush, when the cursor is old, and when nobody asks for chunks. A long transfer
 * therefore pins neither flushed memtables nor removed tables. The next cursor continues after the last entry.
 */
export class ReplicaSnapshot {
  readonly replicaId: number;
  readonly floor: Revision;
  readonly revision: Revision;
  /** Entries in the chunks so far, including those that were written again after `rewind`. */
  entryCount = 0;
  readonly #context: ReplicaSnapshotContext;
  readonly #onClose: (snapshot: ReplicaSnapshot) => void;
  readonly #pin: RevisionPin;
  readonly #chunkBytes: number;
  #writer: ChunkWriter;
  #rules: DropRules;
  /** By the sequence of the chunk that follows. */
  readonly #bookmarks = new Map<number, Bookmark>();
  readonly #lower: Uint8Array;
  readonly #upper: Uint8Array;
  #cursor: EngineCursor | null = null;
  #openedMs = 0;
  /** The number of the oldest memtable that the cursor pins. */
  #oldestMemtable = 0;
  #sliceStartMs = -Infinity;
  #idle: Timer | null = null;
  /** The last entry that was examined. */
  readonly #row = new Uint8Array(MAX_ROW_KEY_BYTES);
  #rowLength = 0;
  #rowRevision: Revision = 0;
  /** That entry belongs to the snapshot and is not written yet. */
  #isWanted = false;
  /** An entry of that row is in the chunks. */
  #rowWritten = false;
  #running = false;
  #done = false;
  #closed = false;

  /** Call it between two applied entries. */
  constructor(
    context: ReplicaSnapshotContext,
    request: ReplicaSnapshotRequest,
    onClose: (snapshot: ReplicaSnapshot) => void,
  ) {
    const { replicaId, floor, revision, chunkBytes = DEFAULT_CHUNK_BYTES } = request;
    this.replicaId = replicaId;
    this.floor = floor;
    this.revision = revision;
    this.#context = context;
    this.#onClose = onClose;
    this.#pin = context.history.pin(floor);
    this.#chunkBytes = chunkBytes;
    this.#writer = new ChunkWriter(chunkBytes);
    this.#rules = new DropRules(floor);
    this.#lower = replicaStart(replicaId);
    this.#upper = replicaStart(replicaId + 1);
    this.#addBookmark();
  }

  /**
   * The next chunk, or null after the last one. The chunk is valid until the next call, and only one
   * call may run at a time. Rejects with `unavailable` when the snapshot was closed or its replica
   * dropped, with CorruptionError or DiskError when a table can't be read.
   */
  async next(): Promise<Uint8Array | null> {
    assert(!this.#running, 'a chunk is asked for while another one is made');
    this.#idle?.cancel();
    this.#running = true;
    try {
      if (this.#done) return null;
      const chunk = await this.#makeChunk();
      this.#addBookmark();
      return chunk;
    } finally {
      this.#running = false;
      // Closed meanwhile, or complete.
      if (this.#closed || this.#done) this.#closeCursor();
      else this.#idle = this.#context.clock.setTimer(IDLE_MS, () => this.#closeCursor());
    }
  }

  /**
   * Makes `next` continue at an earlier position (rule transfers-resume). False if the position is too far back, or
   * follows other chunks than this snapshot has made.
   */
  rewind(position: ChunkPosition): boolean {
    assert(!this.#running, 'a snapshot rewinds between two chunks');
    const bookmark = this.#bookmarks.get(position.sequence);
    if (bookmark?.checksum !== position.checksum) return false;
    this.#writer = new ChunkWriter(this.#chunkBytes, position);
    if (bugPlanted('engine-lost-chunks-skipped')) return true;
    this.#closeCursor();
    this.#row.set(bookmark.row);
    this.#rowLength = bookmark.row.length;
    this.#rowRevision = bookmark.rowRevision;
    this.#isWanted = bookmark.isWanted;
    this.#rowWritten = bookmark.rowWritten;
    this.#rules = bookmark.rules.clone();
    this.#done = bookmark.done;
    return true;
  }

  /** Releases everything that the snapshot pins. A second call has no effect. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#idle?.cancel();
    this.#pin.release();
    if (!this.#running) this.#closeCursor();
    this.#onClose(this);
  }

  #addBookmark(): void {
    const { sequence, checksum } = this.#writer.position;
    this.#bookmarks.delete(sequence - MAX_REWIND_CHUNKS);
    this.#bookmarks.set(sequence, {
      checksum,
      row: this.#row.slice(0, this.#rowLength),
      rowRevision: this.#rowRevision,
      isWanted: this.#isWanted,
      rowWritten: this.#rowWritten,
      rules: this.#rules.clone(),
      done: this.#done,
    });
  }

  async #makeChunk(): Promise<Uint8Array> {
    await this.#restWhenDue();
    if (this.#oldestMemtable !== this.#context.memtables.oldestNumber) this.#closeCursor();
    for (let steps = 1; ; steps++) {
      const cursor = this.#cursor ?? (await this.#openCursor());
      if (!this.#isInReplica(cursor)) {
        this.#done = true;
        return this.#writer.seal(true);
      }
      this.#isWanted ||= this.#look(cursor);
      if (this.#isWanted) {
        if (!this.#writer.hasRoom(cursor.keyLength, cursor.valueLength)) return this.#writer.seal(false);
        this.#write(cursor);
      }
      while (!cursor.next()) await this.#load(cursor);
      if (steps % ENTRIES_PER_CLOCK_READ === 0) await this.#restWhenDue();
    }
  }

  /** Whether the entry belongs to the snapshot. Called once for each entry. */
  #look(cursor: EngineCursor): boolean {
    const { key, keyStart, keyLength, revision } = cursor;
    if (!this.#isAtRow(cursor)) {
      const row = this.#row;
      for (let i = 0; i < keyLength; i++) row[i] = key[keyStart + i]!;
      this.#rowLength = keyLength;
      this.#rowWritten = false;
      this.#rules.startRow(true, false, hasHistory(row, 0));
    }
    this.#rowRevision = revision;
    return revision <= this.revision && this.#rules.keeps(revision, cursor.value, cursor.valueStart);
  }

  #write(cursor: EngineCursor): void {
    const { key, keyStart, keyLength, revision } = cursor;
    this.#writer.add(
      key,
      keyStart + REPLICA_ID_BYTES,
      keyLength - REPLICA_ID_BYTES,
      this.#rowWritten,
      revision,
      cursor.value,
      cursor.valueStart,
      cursor.valueLength,
    );
    this.#isWanted = false;
    this.#rowWritten = true;
    this.entryCount++;
  }

  /** Opens a cursor at the first entry that was not examined or not written. */
  async #openCursor(): Promise<EngineCursor> {
    const { memtables, versions, clock } = this.#context;
    this.#checkOpen();
    if (!versions.current.version.liveReplicas.has(this.replicaId)) {
      throw new CairnError(
        'unavailable',
        'the snapshot was cancelled, ' +
          `because replica ${this.replicaId} was dropped from this node while it was being read`,
      );
    }
    if (versions.current.version.historyFloor > this.floor) {
      throw new CairnError(
        'unavailable',
        `the snapshot of replica ${this.replicaId} was cancelled, ` +
          'because compaction removed old versions that the snapshot needs',
      );
    }
    const isFirst = this.#rowLength === 0;
    const lower = isFirst ? this.#lower : this.#row.slice(0, this.#rowLength);
    const cursor = new EngineCursor(memtables, versions, { lower, upper: this.#upper });
    this.#cursor = cursor;
    this.#openedMs = clock.monotonicMs();
    this.#oldestMemtable = memtables.oldestNumber;
    while (!cursor.seek(lower, isFirst ? Number.MAX_SAFE_INTEGER : this.#rowRevision)) await this.#load(cursor);
    const isSame = !isFirst && cursor.valid && this.#isAtRow(cursor) && cursor.revision === this.#rowRevision;
    assert(isSame || !this.#isWanted || !hasHistory(this.#row, 0), 'a version above the pinned floor was dropped');
    // If the version is gone, an entry after the snapshot has replaced it, and the receiver gets that entry too.
    if (!isSame) this.#isWanted = false;
    if (isSame && !this.#isWanted) while (!cursor.next()) await this.#load(cursor);
    return cursor;
  }

  async #load(cursor: EngineCursor): Promise<void> {
    await cursor.load();
    this.#checkOpen();
    // The event loop has run during the read. Another rest would halve the rate on a node with long loop turns.
    this.#sliceStartMs = this.#context.clock.monotonicMs();
  }

  async #restWhenDue(): Promise<void> {
    if (this.#isSliceOver()) await this.#rest();
    if (this.#sliceStartMs - this.#openedMs > OLDEST_CURSOR_MS) this.#closeCursor();
  }

  async #rest(): Promise<void> {
    await nextTurn(this.#context.clock);
    this.#sliceStartMs = this.#context.clock.monotonicMs();
    this.#checkOpen();
  }

  #isSliceOver(): boolean {
    return this.#context.clock.monotonicMs() - this.#sliceStartMs > SLICE_MS;
  }

  #checkOpen(): void {
    if (this.#closed)
      throw new CairnError(
        'unavailable',
        `cannot read more of the snapshot of replica ${this.replicaId}, because the snapshot was closed`,
      );
  }

  #isAtRow({ key, keyStart, keyLength }: EngineCursor): boolean {
    return keyLength === this.#rowLength && equalRanges(key, keyStart, this.#row, 0, keyLength);
  }

  /** The bounds of a cursor only limit its sources: it may show rows of other replicas. */
  #isInReplica(cursor: EngineCursor): boolean {
    return cursor.valid && equalRanges(cursor.key, cursor.keyStart, this.#lower, 0, REPLICA_ID_BYTES);
  }

  #closeCursor(): void {
    this.#cursor?.close();
    this.#cursor = null;
  }
}
