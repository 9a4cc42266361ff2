import { AssertionFailure } from '../../base/assert.ts';
import { ENVELOPE_BYTES } from '../../encoding/codec/cipher.ts';
import type { DirectoryKeys } from '../../encoding/codec/keyring.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Disk } from '../../ports/disk.ts';
import type { LogWriter } from '../../ports/log-writer.ts';
import type { Random } from '../../ports/random.ts';
import {
  alignUp,
  FIRST_RECORD_OFFSET,
  ITEM_HEADER_BYTES,
  RECORD_ALIGNMENT_BYTES,
  RECORD_HEADER_BYTES,
} from './format.ts';
import type { LogEnd, ReplicaRange } from './segment.ts';
import type { DiskSpace } from '../space/disk-space.ts';

export interface LogOptions {
  readonly directory: string;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly writer: LogWriter;
  /**
   * The id of the log that belongs to this data directory. A start refuses another log, or none.
   * Null on the first start.
   */
  readonly expectedLogId?: Uint8Array | null;
  /**
   * Absent means no encryption. A start without keys does not inspect the spares, so the caller must not allow such a
   * start until `Log.bytesByKey` has reported only PLAIN.
   */
  readonly keys?: DirectoryKeys;
  /** `Log.end` of the log that this process has just closed in the same directory. It shortens the start. */
  readonly closedLogEnd?: LogEnd | undefined;
  /** True while release 0.12.0 or earlier can open the directory. See FORMAT.md, "A segment that was cut short". */
  readonly allowsRollback?: boolean;
  /** Largest payload of an entry. */
  readonly maxEntryBytes?: number;
  readonly segmentBytes?: number;
  readonly ringBytes?: number;
  /** The number of spare segment files to preallocate. */
  readonly spareCount?: number;
  /** How many released segments are kept as spares; more are removed. */
  readonly maxSpareCount?: number;
  /**
   * True if other nodes also store the entries. Recovery then skips damaged records and reports them to the sink,
   * unless a vote was lost. If false, any damage fails recovery.
   */
  readonly isRepairable?: boolean;
  /**
   * A log that is idle for this long writes an empty record, which states that the last one is
   * durable. Infinity: never.
   */
  readonly confirmAfterMs?: number;
  /** `onWarning` is called when the segments together are larger. */
  readonly sizeBoundBytes?: number;
  /** Default: the log has the disk to itself, and there is no ballast. */
  readonly space?: DiskSpace;
  /** Called by the event loop when everything up to the sequence is on disk. The numbers rise. */
  readonly onDurable: (sequence: number) => void;
  /**
   * Called if the newest segment of a repairable log is missing or cut short, before any file changes. A new segment
   * hides the loss, so the callback must record it durably. Without the callback, the log does not open.
   */
  readonly onLostEnd?: ((loss: Error) => void) | undefined;
  /** Called once: nothing more becomes durable, and the process must end. */
  readonly onFatal: (error: Error) => void;
  /** Called when `admission` may have changed. */
  readonly onAdmission?: () => void;
  /** Called while the next segment or a table finds no space. A flush may release old segments. */
  readonly onNoSpace?: () => void;
  /** The log calls it once for each synced write, for the metrics. */
  readonly onWrite?: (durationMs: number, bytes: number, records: number) => void;
  readonly onWarning?: (message: string) => void;
  /** Called when a segment with these entries is released. No older one is left. */
  readonly onEntriesReleased?: (ranges: Iterable<ReplicaRange>) => void;
}

/** The sizes after defaults, checked against each other. */
export interface LogSizes {
  readonly maxEntryBytes: number;
  readonly segmentBytes: number;
  readonly ringBytes: number;
  /** The space in the last segment that is reserved for hard states and clock bounds while there is no spare. */
  readonly urgentSegmentBytes: number;
  readonly urgentRingBytes: number;
  /** On a nearly full disk, segments are multiples of this size. */
  readonly smallSegmentBytes: number;
  readonly spareCount: number;
  readonly maxSpareCount: number;
  readonly sizeBoundBytes: number;
  readonly confirmAfterMs: number;
  /** If true, every record contains a summary of the previous record. See `RecordContents`. */
  readonly isRepairable: boolean;
  /** The maximum size of that summary. */
  readonly maxContentsBytes: number;
}

const MIB = 1024 * 1024;
const MAX_URGENT_BYTES = 64 * 1024;
/** Enough for an entry and a vote of each of 256 groups. */
const MAX_CONTENTS_BYTES = 16 * 1024;
/** Everything in a segment with one entry, except the payload. */
const OVERHEAD_BYTES =
  FIRST_RECORD_OFFSET + alignUp(RECORD_HEADER_BYTES + ENVELOPE_BYTES + 2 * ITEM_HEADER_BYTES) + RECORD_ALIGNMENT_BYTES;
/** The sizes of ring and segments are multiples of this, so that an eighth of them is aligned. */
const UNIT_BYTES = 8 * RECORD_ALIGNMENT_BYTES;

export function logSizes(options: LogOptions): LogSizes {
  const maxEntryBytes = options.maxEntryBytes ?? 8 * MIB;
  const ringBytes = options.ringBytes ?? Math.max(32 * MIB, Math.ceil((2 * maxEntryBytes) / MIB + 1) * MIB);
  const segmentBytes = options.segmentBytes ?? Math.max(64 * MIB, ringBytes);
  const urgentSegmentBytes = Math.min(MAX_URGENT_BYTES, segmentBytes / 8);
  const urgentRingBytes = Math.min(MAX_URGENT_BYTES, ringBytes / 8);
  const maxContentsBytes = Math.min(MAX_CONTENTS_BYTES, ringBytes / 16, segmentBytes / 16);
  const leastRing = 2 * (maxEntryBytes + maxContentsBytes + OVERHEAD_BYTES) + urgentRingBytes;
  const leastSegment = maxEntryBytes + maxContentsBytes + OVERHEAD_BYTES + urgentSegmentBytes;
  if (!(ringBytes % UNIT_BYTES === 0 && ringBytes < 2 ** 31))
    throw new AssertionFailure(`log ring of ${ringBytes} bytes: expected a multiple of 4 KiB below 2 GiB`);
  if (segmentBytes % UNIT_BYTES !== 0)
    throw new AssertionFailure(`log segments of ${segmentBytes} bytes: expected a multiple of 4 KiB`);
  if (!(ringBytes >= leastRing))
    throw new AssertionFailure(`log ring of ${ringBytes} bytes: expected at least ${leastRing}`);
  if (!(segmentBytes >= leastSegment))
    throw new AssertionFailure(`log segments of ${segmentBytes} bytes: expected at least ${leastSegment}`);
  return {
    maxEntryBytes,
    segmentBytes,
    ringBytes,
    urgentSegmentBytes,
    urgentRingBytes,
    smallSegmentBytes: Math.min(MIB, segmentBytes),
    spareCount: options.spareCount ?? 1,
    maxSpareCount: options.maxSpareCount ?? 3,
    sizeBoundBytes: options.sizeBoundBytes ?? Infinity,
    confirmAfterMs: options.confirmAfterMs ?? 100,
    isRepairable: options.isRepairable ?? false,
    maxContentsBytes,
  };
}
