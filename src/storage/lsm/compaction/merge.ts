import { compareRanges } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';
import { hasHistory, LATEST, MAX_ROW_KEY_BYTES, readReplicaId, SPACE_BYTES } from '../row-key.ts';
import { DropRules } from './drop-rules.ts';
import type { OlderRows } from './older-rows.ts';
import { NO_VERSION, type OutsideVersions } from './outside-versions.ts';

/** Receives the versions that are kept: a table builder. */
export interface MergeTarget {
  readonly estimatedBytes: number;
  add(
    key: Uint8Array,
    keyStart: number,
    keyLength: number,
    revision: Revision,
    record: Uint8Array,
    recordStart: number,
    recordLength: number,
  ): void;
}

export interface MergeOptions {
  readonly floor: Revision;
  readonly liveReplicas: ReadonlySet<number>;
  /** Rows that may have older versions outside of the merge. */
  readonly olderRows: OlderRows;
  /** Replaces `olderRows` with exact answers. The merge then also drops the versions that other tables supersede. */
  readonly outside?: OutsideVersions | undefined;
  /** The merge stops at the first row boundary at which the target has this size. */
  readonly targetBytes: number;
  /** The input ends with this row. Default: null, the end of the cursor. */
  readonly lastRow?: Uint8Array | null;
  /** Asked at each row boundary: true stops the merge there. */
  readonly shouldStop: () => boolean;
  /** The merge yields whenever it has read this much, also within a row, whose versions may take gigabytes. */
  readonly stepBytes: number;
}

export interface MergeResult {
  /** The last row that was merged; null when there are no rows after it. */
  readonly resumeAfter: Uint8Array | null;
}

/**
 * Adds the versions that must be kept to the target. The cursor has a position and never blocks.
 * The merge stops only between rows, so all versions of a row are in one table (rule
 * versions-move-together). A version that two sources have is added once.
 */
export function* mergeInto(
  cursor: Cursor,
  openTarget: () => MergeTarget,
  options: MergeOptions,
): Generator<void, MergeResult> {
  const { lastRow = null, outside, stepBytes } = options;
  const rules = new DropRules(options.floor);
  const row = new Uint8Array(MAX_ROW_KEY_BYTES);
  let rowLength = -1;
  let lastRevision: Revision = LATEST;
  let outsideRevision = NO_VERSION;
  let target: MergeTarget | null = null;
  let bytesOfStep = 0;
  for (; cursor.valid; cursor.next()) {
    const { key, keyStart, keyLength, revision } = cursor;
    const sameRow = rowLength >= 0 && compareRanges(row, 0, rowLength, key, keyStart, keyLength) === 0;
    if (!sameRow) {
      if (lastRow !== null && compareRanges(lastRow, 0, lastRow.length, key, keyStart, keyLength) < 0) break;
      const full = target !== null && target.estimatedBytes >= options.targetBytes;
      if (rowLength >= 0 && (full || options.shouldStop())) {
        return { resumeAfter: row.slice(0, rowLength) };
      }
      for (let i = 0; i < keyLength; i++) row[i] = key[keyStart + i]!;
      rowLength = keyLength;
      const live = keyLength >= SPACE_BYTES && options.liveReplicas.has(readReplicaId(key, keyStart));
      if (outside !== undefined) outsideRevision = outside.revisionOf(key, keyStart, keyLength);
      const olderMayExist =
        outside === undefined ? options.olderRows.mayHold(key, keyStart, keyLength) : outsideRevision !== NO_VERSION;
      rules.startRow(live, olderMayExist, hasHistory(key, keyStart));
    }
    const repeated = sameRow && revision === lastRevision;
    lastRevision = revision;
    if (!repeated && revision >= outsideRevision && rules.keeps(revision, cursor.value, cursor.valueStart)) {
      target ??= openTarget();
      target.add(key, keyStart, keyLength, revision, cursor.value, cursor.valueStart, cursor.valueLength);
    }
    bytesOfStep += keyLength + cursor.valueLength;
    if (bytesOfStep < stepBytes) continue;
    bytesOfStep = 0;
    yield;
  }
  return { resumeAfter: null };
}
