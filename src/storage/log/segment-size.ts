// The segment that is being written is the only part of the log that cannot give its space to tables. If a nearly full
// node spent freed space on a whole segment, the node would stay full. So segments grow only as far as space is left.

import type { DiskSpace } from '../space/disk-space.ts';
import type { LogSizes } from './log-options.ts';

const PAGE_BYTES = 4096;
/** The smallest new segment on a full disk: enough for first entries and votes of 256 groups. */
const MIN_SEGMENT_BYTES = 32 * 1024;

export interface SegmentSizing extends Pick<LogSizes, 'segmentBytes' | 'smallSegmentBytes'> {
  readonly space: DiskSpace;
}

/** The next segment may exceed the current segment by half of the room beyond the reserve. */
export function affordableBytes(
  { space, segmentBytes, smallSegmentBytes }: SegmentSizing,
  currentBytes: number,
): number {
  const bytes = currentBytes + Math.max(0, space.surplusBytes) / 2;
  return bytes >= segmentBytes ? segmentBytes : Math.max(smallSegmentBytes, roundDown(bytes, smallSegmentBytes));
}

/** The size of a segment that fits into this many bytes, or 0 if the segment would be too small. */
export function fittingBytes({ segmentBytes }: SegmentSizing, bytes: number): number {
  if (bytes < Math.min(MIN_SEGMENT_BYTES, segmentBytes / 16)) return 0;
  return roundDown(Math.min(bytes, segmentBytes), PAGE_BYTES);
}

export function roundDown(bytes: number, unitBytes: number): number {
  return Math.floor(bytes / unitBytes) * unitBytes;
}
