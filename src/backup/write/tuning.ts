/** Times and sizes that users have no option for; the simulator makes them tiny. */
export interface BackupTuning {
  /** A file has at most the changes of this time. */
  readonly fileMs: number;
  /** While nothing changes, only so often is there a file that says so. */
  readonly quietMs: number;
  /** A file with so many bytes before compression is written at once. */
  readonly fileBytes: number;
  /** Of a base, before compression. */
  readonly partBytes: number;
  /** Keys that are read at once for a base. */
  readonly pageItems: number;
  /** A base that follows on a whole one is copied with pauses for so long. Old versions stay meanwhile. */
  readonly gentleMs: number;
  /** Old versions are kept for so long until they are in the backup, */
  readonly historyMs: number;
  /** while so much of the disk is free. */
  readonly leastFreeBytes: number;
  /** Between two looks at how far the backup has got. */
  readonly historyLookMs: number;
  /** Until a write to the place that has failed is tried again. */
  readonly pauseMs: number;
  /** A backup that has not read further for so long has trouble. */
  readonly stalledMs: number;
  /** Until a run that could not go on begins again. */
  readonly againMs: number;
  /** Until a file that is missing or damaged is read again: only then it counts as lost. Longer than `beatMs`. */
  readonly doubtMs: number;
  /** Between two looks at what is too old or can be merged. */
  readonly tidyMs: number;
  /** Between two looks at whether the files that are written once are still there. */
  readonly onceMs: number;
  /** The changes of so much time become one file when they are older than that, */
  readonly mergeMs: number;
  /** or several files of this size at most, compressed. */
  readonly mergedBytes: number;
  /** Whoever writes to a place says so at least so often, */
  readonly beatMs: number;
  /** and has ended when nothing was said for so long. */
  readonly stillMs: number;
}

export const DEFAULT_TUNING: BackupTuning = {
  fileMs: 5000,
  quietMs: 60_000,
  fileBytes: 32 << 20,
  partBytes: 8 << 20,
  pageItems: 1000,
  gentleMs: 3_600_000,
  historyMs: 86_400_000,
  leastFreeBytes: 5e9,
  historyLookMs: 10_000,
  pauseMs: 1000,
  stalledMs: 30_000,
  againMs: 5000,
  doubtMs: 30_000,
  tidyMs: 3_600_000,
  onceMs: 60_000,
  mergeMs: 3_600_000,
  mergedBytes: 4 << 20,
  beatMs: 2000,
  stillMs: 5000,
};
