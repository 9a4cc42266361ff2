import { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { copyBytes } from '../../../base/bytes.ts';
import { SyncBlockSource } from '../../../storage/engine/jobs/sync-block-source.ts';
import { attachSharedScan, type SharedScan } from '../../../storage/engine/shared-scan.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import { CursorItem } from '../../../database/reads/record-view.ts';
import type { BackupChunk } from '../../../database/reads/backup-chunks/chunk-rpc.ts';
import type { ChunkJobs } from '../../../database/reads/backup-chunks/chunk-server.ts';
import { LineWriter } from '../format/line-writer.ts';
import { addKey, joinChunks } from './backup-chunks.ts';

/** The size of the line buffer that a worker reuses. A part may exceed its limit by one line. */
const KEPT_BYTES = 9 << 20;

export interface CopyKeysInput {
  readonly scan: SharedScan;
  /** A part ends when its lines have this size before compression. */
  readonly partBytes: number;
  /** Receives the lines if they fit. Allocating memory for each part would cause constant garbage collection. */
  readonly room: SharedArrayBuffer;
  /** The size of the lines that earlier morsels of this part have left in `room`, which must exceed `partBytes`. */
  readonly begunBytes: number;
}

/** A morsel has ended before the part was full. The part's lines so far are in `room`. */
export interface BegunPart {
  readonly begunBytes: number;
  /** The keys of this morsel. */
  readonly count: number;
  readonly next: Uint8Array;
}

/** A part of a full backup (FORMAT.md). */
export interface CopyKeysOutput {
  /** A view of `room` if the lines fit there. */
  readonly lines: Uint8Array;
  readonly count: number;
  /** The first key after the part; null at the end. */
  readonly next: Uint8Array | null;
}

export interface JoinChunksInput {
  /** No two chunks have the same key. */
  readonly chunks: readonly BackupChunk[];
  readonly room: SharedArrayBuffer;
}

export interface PackPartInput {
  readonly lines: Uint8Array;
  /** Receives the compressed part if it fits, in place of the lines. */
  readonly room: SharedArrayBuffer;
}

/** The jobs that workers do for backups. */
export type BackupJobs = ChunkJobs & {
  copyKeys: { input: CopyKeysInput; output: CopyKeysOutput | BegunPart };
  joinChunks: { input: JoinChunksInput; output: CopyKeysOutput };
  packPart: { input: PackPartInput; output: Uint8Array };
};

/** Creates the worker's job functions, which read the keys of a morsel and encode them as backup lines. */
export function createBackupJobs(
  disk: SyncDisk,
  gzip: (bytes: Uint8Array) => Uint8Array,
): { readonly [Name in keyof BackupJobs]: (input: BackupJobs[Name]['input']) => BackupJobs[Name]['output'] } {
  // These buffers are reused for the next part.
  const lines = new LineWriter(KEPT_BYTES);
  const keys = new ByteWriter(KEPT_BYTES >> 3, KEPT_BYTES >> 3);
  const item = new CursorItem();

  /** Returns the first key after the lines; null at the end. */
  const read = (scan: SharedScan, maxBytes: number): Uint8Array | null => {
    using source = new SyncBlockSource(disk, scan.keys);
    lines.reset();
    keys.reset();
    const cursor = attachSharedScan(source, scan)(scan.range.spaces);
    for (cursor.seekToFirst(); cursor.valid && lines.bytes < maxBytes; cursor.next()) {
      const start = lines.bytes;
      item.show(cursor, false, scan.clockSteps);
      lines.item(item, cursor.valueStart);
      addKey(keys, cursor, lines.bytes - start);
    }
    return cursor.valid ? copyBytes(cursor.key, cursor.keyStart, cursor.keyLength) : scan.range.endKey;
  };

  return {
    copyKeys({ scan, partBytes, room, begunBytes }) {
      const next = read(scan, partBytes - begunBytes);
      const count = lines.lines;
      const bytes = begunBytes + lines.bytes;
      if (bytes > room.byteLength)
        return { lines: Buffer.concat([new Uint8Array(room, 0, begunBytes), lines.view()]), count, next };
      new Uint8Array(room).set(lines.view(), begunBytes);
      if (next !== null && bytes < partBytes) return { begunBytes: bytes, count, next };
      return { lines: new Uint8Array(room, 0, bytes), count, next };
    },
    readChunk({ scan, maxBytes }) {
      const next = read(scan, maxBytes);
      return { keys: copyBytes(keys.view()), lines: copyBytes(lines.view()), next };
    },
    joinChunks({ chunks, room }) {
      const { lines: joined, count, next } = joinChunks(chunks);
      return { lines: movedTo(room, joined), count, next };
    },
    packPart: ({ lines: part, room }) => movedTo(room, gzip(part)),
  };
}

function movedTo(room: SharedArrayBuffer, bytes: Uint8Array): Uint8Array {
  if (bytes.length > room.byteLength) return bytes;
  const moved = new Uint8Array(room, 0, bytes.length);
  moved.set(bytes);
  return moved;
}
