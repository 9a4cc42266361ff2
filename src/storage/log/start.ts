import { CorruptionError } from '../../base/errors.ts';
import { failpoint } from '../../base/failpoints.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Keyring } from '../../encoding/codec/keyring.ts';
import { isOutOfSpace, DiskError, type SyncDisk } from '../../ports/disk.ts';
import type { Random } from '../../ports/random.ts';
import { fileSizeSync, makeDirectoryDurablySync, writeFullySync } from '../../ports/file-io.ts';
import { copyRecords, fitsCopies } from './copy-records.ts';
import { parseLogFileName, segmentPath, sparePath, unfinishedPath } from './file-names.ts';
import {
  checksumSeed,
  finishSegmentHeader,
  FIRST_RECORD_OFFSET,
  LOG_ID_BYTES,
  RECORD_ALIGNMENT_BYTES,
  SEGMENT_HEADER_BYTES,
  writeSegmentHeader,
} from './format.ts';
import type { LogOptions } from './log-options.ts';
import { moveMarker } from './newest-marker.ts';
import { type LogRecoverySink, type RecoveredLog, recoverSegments } from './recovery.ts';
import { type LogEnd, Segment } from './segment.ts';
import { hasOnlyKey } from './spare-keys.ts';
import { affordableBytes, fittingBytes, type SegmentSizing } from './segment-size.ts';

const ZEROS_BYTES = 1024 * 1024;
const POSITIONS_PER_SEGMENT = 2 ** 22;

export interface StartedLog extends Omit<
  RecoveredLog,
  'unconfirmed' | 'unconfirmedStart' | 'unconfirmedDescribesLoss' | 'requiredBytes'
> {
  readonly logId: Uint8Array;
  /** The recovered segments and a new last one. */
  readonly segments: Segment[];
  readonly spares: number[];
  readonly nextSpareNumber: number;
  /** The disk is full. The new segment is small, and kept for recovery. */
  readonly isShortOfSpace: boolean;
  /** The `endPosition` of the last recovered segment, or 0. */
  readonly position: number;
}

/** A number that grows with the log, also across starts. Other nodes recognize an outdated copy of the log by it. */
export function endPosition({ number, end }: LogEnd): number {
  return number * POSITIONS_PER_SEGMENT + Math.min(Math.floor(end / RECORD_ALIGNMENT_BYTES), POSITIONS_PER_SEGMENT - 1);
}

interface LogFiles {
  readonly segments: number[];
  readonly spares: number[];
  /** The paths of files that can't become a segment. */
  readonly unusable: string[];
  nextSpareNumber: number;
  /** The highest segment number that a marker names, or 0. */
  marked: number;
  /** The highest segment number that a marker or a segment names, or 0. */
  newest: number;
}

export interface StartOptions extends SegmentSizing {
  readonly disk: SyncDisk;
  readonly directory: string;
  readonly random: Random;
  readonly keyring: Keyring;
  readonly expectedLogId: Uint8Array | null;
  readonly closedLogEnd: LogEnd | undefined;
  readonly isRepairable: boolean;
  readonly maxContentsBytes: number;
  readonly allowsRollback: boolean;
  readonly onLostEnd?: LogOptions['onLostEnd'];
}

/**
 * Recovers the log and begins a new segment. The new header records where the previous segment ends, which discards its
 * torn tail before the first append. A crash at any point leaves a log that recovers to the same entries.
 */
export function startLog(options: StartOptions, sink: LogRecoverySink): StartedLog {
  const { disk, directory, expectedLogId } = options;
  makeDirectoryDurablySync(disk, directory);
  const files = listFiles(options);
  const lacksAll = files.segments.length === 0 && expectedLogId !== null;
  if (lacksAll && files.newest === 0) {
    throw new CorruptionError(directory, 'the segments of the log of this data directory', 'none');
  }
  const recovered = recoverSegments(disk, directory, files.segments, expectedLogId, sink, options);
  const position = endPosition(recovered.segments.at(-1) ?? { number: 0, end: 0 });
  if (lacksAll || files.newest > (files.segments.at(-1) ?? Infinity) || isCutShort(options, recovered)) {
    const path = segmentPath(directory, files.newest);
    const found = disk.exists(path) ? `only its first ${fileSizeSync(disk, path)} bytes` : 'no file';
    const loss = new CorruptionError(path, 'the newest segment of the log', found);
    if (!options.isRepairable || options.onLostEnd === undefined) throw loss;
    options.onLostEnd(loss);
  }
  // The marker may lag, so the old records of a spare could have the number of the new segment.
  if (lacksAll) files.unusable.push(...files.spares.splice(0).map((number) => sparePath(directory, number)));
  // Nothing changes before this line, so a start without the right keys leaves the log as it is.
  // An exhausted disk may not give freed blocks back, so one of these files can become the new segment.
  const isExhausted = options.space.freeBytesSync(directory) === 0;
  const leftover = isExhausted && files.spares.length === 0 ? files.unusable.pop() : undefined;
  for (const path of files.unusable) disk.remove(path);
  // Names that were changed before a crash may not be durable either.
  disk.syncDirectory(directory);
  let logId = recovered.logId ?? expectedLogId;
  if (logId === null) {
    logId = new Uint8Array(LOG_ID_BYTES);
    options.random.fill(logId);
  }
  const { path, isShortOfSpace } = takeFile(options, files, recovered, leftover);
  const current = beginSegment(options, path, recovered, logId, lacksAll ? files.newest : 1);
  moveMarker(disk, directory, files.marked, current.number);
  const previous = recovered.segments.at(-1) ?? null;
  // Clients wait for a reopening. A truncation would delay them, and so would filling a spare in place of this file.
  const isReopening = options.closedLogEnd !== undefined;
  const isWorthReusing = (isExhausted || isReopening) && (previous?.fileBytes ?? 0) >= options.smallSegmentBytes;
  if (previous !== null && !isWorthReusing) cutFile(disk, directory, previous, previous.end);
  return {
    logId,
    position,
    hardStates: recovered.hardStates,
    clockBound: recovered.clockBound,
    endedCleanly: recovered.endedCleanly,
    entryCount: recovered.entryCount,
    tornBytes: recovered.tornBytes,
    voteCount: recovered.voteCount,
    recordCount: recovered.recordCount,
    lastContents: recovered.lastContents,
    segments: [...recovered.segments, current],
    spares: files.spares,
    nextSpareNumber: files.nextSpareNumber,
    isShortOfSpace,
  };
}

/** Whether the last segment's file may have lost records at its end (rule lost-end-is-damage). */
function isCutShort({ allowsRollback }: StartOptions, { segments, requiredBytes }: RecoveredLog): boolean {
  const last = segments.at(-1);
  if (last === undefined || last.fileBytes >= requiredBytes) return false;
  // On a full disk, a start of release 0.12.0 or earlier truncates the segment exactly to its end, and may then fail.
  return !(allowsRollback && last.fileBytes === last.end);
}

function listFiles(options: StartOptions): LogFiles {
  const { disk, directory } = options;
  const files: LogFiles = { segments: [], spares: [], unusable: [], nextSpareNumber: 1, marked: 0, newest: 0 };
  for (const name of disk.list(directory)) {
    const parsed = parseLogFileName(name);
    if (parsed === null) continue;
    const { kind, number } = parsed;
    if (kind === 'segment') files.segments.push(number);
    if (kind === 'marker') files.marked = Math.max(files.marked, number);
    if (kind === 'segment' || kind === 'marker') continue;
    files.nextSpareNumber = Math.max(files.nextSpareNumber, number + 1);
    if (kind === 'spare' && isUsable(options, sparePath(directory, number))) files.spares.push(number);
    else files.unusable.push(`${directory}/${name}`);
  }
  files.segments.sort((a, b) => a - b);
  const last = files.segments.at(-1);
  files.newest = Math.max(files.marked, last ?? 0);
  // A header is durable before its file becomes a segment. A file that was cut within it counts as missing.
  if (last !== undefined && fileSizeSync(disk, segmentPath(directory, last)) < SEGMENT_HEADER_BYTES) {
    files.segments.pop();
    files.unusable.push(segmentPath(directory, last));
  }
  return files;
}

function isUsable({ disk, keyring, segmentBytes }: StartOptions, path: string): boolean {
  if (fileSizeSync(disk, path) !== segmentBytes) return false;
  const { keys, writingId } = keyring.keys;
  return keys.length === 0 || bugPlanted('log-old-spare-kept') || hasOnlyKey(disk, path, writingId);
}

/**
 * Begins the new segment with copies of the unconfirmed records. The previous segment then ends before them. They can't
 * be written again in place, because a crash during the write could damage bytes that an earlier process acknowledged.
 * The file is renamed once the header and the copies are durable.
 */
function beginSegment(
  options: StartOptions,
  path: string,
  recovered: RecoveredLog,
  logId: Uint8Array,
  firstNumber: number,
): Segment {
  const { disk, directory } = options;
  const { writingId } = options.keyring.keys;
  const previous = recovered.segments.at(-1) ?? null;
  const number = previous === null ? firstNumber : previous.number + 1;
  const segment = new Segment(number, writingId, fileSizeSync(disk, path), FIRST_RECORD_OFFSET);
  let bytes = new Uint8Array(FIRST_RECORD_OFFSET);
  if (previous !== null && fitsCopies(recovered.unconfirmed, previous, segment)) {
    bytes = copyRecords(options, recovered, previous, segment, checksumSeed(logId));
    previous.end = recovered.unconfirmedStart;
  }
  const header = {
    logId,
    previousSegment: previous?.number ?? 0,
    previousEnd: previous?.end ?? 0,
    clockBound: recovered.clockBound,
  };
  writeSegmentHeader(bytes, 0, number, header, writingId);
  finishSegmentHeader(bytes, 0, segment.fileBytes);
  const file = disk.open(path, 'dsync');
  try {
    writeFullySync(file, bytes, 0);
  } finally {
    file.close();
  }
  failpoint('log-start-copied');
  disk.rename(path, segmentPath(directory, number));
  disk.syncDirectory(directory);
  return segment;
}

/** The file that becomes the new segment: a spare or a new one, on a full disk a smaller one. */
function takeFile(
  options: StartOptions,
  files: LogFiles,
  { segments, requiredBytes }: RecoveredLog,
  leftover: string | undefined,
): { path: string; isShortOfSpace: boolean } {
  const { disk, space, directory, segmentBytes, smallSegmentBytes } = options;
  const spare = files.spares.shift();
  if (spare !== undefined) return { path: sparePath(directory, spare), isShortOfSpace: false };
  if (leftover !== undefined) {
    const bytes = fittingBytes(options, fileSizeSync(disk, leftover));
    const isReused = bytes > 0 && bytes < segmentBytes && writeZeros(disk, leftover, bytes, 'write');
    if (isReused) return { path: leftover, isShortOfSpace: bytes <= smallSegmentBytes };
    if (disk.exists(leftover)) disk.remove(leftover);
  }
  const path = unfinishedPath(directory, files.nextSpareNumber++);
  const wantedBytes = affordableBytes(options, segments.at(-1)?.fileBytes ?? segmentBytes);
  if (space.freeBytesSync(directory) >= wantedBytes && writeZeros(disk, path, wantedBytes, 'create')) {
    return { path, isShortOfSpace: false };
  }
  const fullDisk = new DiskError('ENOSPC', 'write', path);
  if (segments.length === 0) throw fullDisk;
  const pieceBytes = fittingBytes(options, space.preallocateForStart(path));
  if (pieceBytes > 0 && writeZeros(disk, path, pieceBytes, 'write'))
    return { path, isShortOfSpace: pieceBytes <= smallSegmentBytes };
  if (disk.exists(path)) disk.remove(path);
  // A crash after the truncation loses no record, and the last segment still shows where it ends (FORMAT.md, "What
  // recovery concludes", 6).
  for (const segment of segments) {
    cutFile(disk, directory, segment, Math.max(segment.end, segment === segments.at(-1) ? requiredBytes : 0));
  }
  // The free bytes may include some that the file system needs for itself.
  for (
    let bytes = Math.min(smallSegmentBytes, space.freeBytesSync(directory));
    fittingBytes(options, bytes) > 0;
    bytes /= 2
  ) {
    if (writeZeros(disk, path, fittingBytes(options, bytes), 'create')) return { path, isShortOfSpace: true };
  }
  throw fullDisk;
}

/** Returns false, and leaves no file, if there is no space. */
function writeZeros(disk: SyncDisk, path: string, sizeBytes: number, mode: 'create' | 'write'): boolean {
  try {
    const file = disk.open(path, mode);
    try {
      if (mode === 'write') file.truncate(sizeBytes);
      const zeros = new Uint8Array(Math.min(ZEROS_BYTES, sizeBytes));
      for (let at = 0; at < sizeBytes; at += zeros.length) writeFullySync(file, zeros.subarray(0, sizeBytes - at), at);
      file.sync();
    } finally {
      file.close();
    }
    return true;
  } catch (error) {
    if (disk.exists(path)) disk.remove(path);
    if (!isOutOfSpace(error)) throw error;
    return false;
  }
}

/** Frees the space after `keptBytes`. It syncs the file, so that the space is there when this returns. */
function cutFile(disk: SyncDisk, directory: string, segment: Segment, keptBytes: number): void {
  if (segment.fileBytes <= keptBytes) return;
  const file = disk.open(segmentPath(directory, segment.number), 'write');
  try {
    file.truncate(keptBytes);
    file.sync();
  } finally {
    file.close();
  }
  segment.fileBytes = keptBytes;
}
