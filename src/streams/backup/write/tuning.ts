import { DEFAULT_HOLD_LIMITS, type HoldLimits } from '../../../database/watch/consumer.ts';

/** Internal times and sizes that users cannot configure. The simulator reduces them. */
export interface BackupTuning extends HoldLimits {
  /** The maximum time for which changes are collected into one incremental file. */
  readonly fileMs: number;
  /** While nothing changes, an empty incremental file is written this often. */
  readonly quietMs: number;
  /** An incremental file with this many bytes before compression is written at once. */
  readonly fileBytes: number;
  /** A part of a full backup has about this size before compression. */
  readonly partBytes: number;
  /** The main thread reads this many keys at once for a full backup. */
  readonly pageItems: number;
  /** A full backup is throttled for at most this long if an earlier one exists. Old versions are retained meanwhile. */
  readonly throttleMs: number;
  /** A failed write to the target is retried after this pause. */
  readonly pauseMs: number;
  /** The status reports an error if the backup has made no progress for this long. */
  readonly stalledMs: number;
  /** A failed attempt, and the search for a better job owner, are repeated after this pause. */
  readonly restartMs: number;
  /** A bad file counts as lost if it is still bad after this time. It must exceed `leaseRenewalMs`. */
  readonly recheckMs: number;
  /** Retention, merging and the integrity check run this often. */
  readonly maintenanceMs: number;
  /** The marker and the settings file are checked this often, and written again if they are gone. */
  readonly markerCheckMs: number;
  /** Incremental files are merged in periods of this length, once a further period has passed. */
  readonly mergeMs: number;
  /** A merged file has at most this size, compressed. */
  readonly mergedBytes: number;
  /** The writer renews its lease at least this often. */
  readonly leaseRenewalMs: number;
  /** A lease that has not been renewed for this long has expired. */
  readonly leaseTimeoutMs: number;
}

export const DEFAULT_TUNING: BackupTuning = {
  fileMs: 5000,
  quietMs: 60_000,
  fileBytes: 32 << 20,
  partBytes: 8 << 20,
  pageItems: 1000,
  throttleMs: 3_600_000,
  ...DEFAULT_HOLD_LIMITS,
  historyPollMs: 10_000,
  pauseMs: 1000,
  stalledMs: 30_000,
  restartMs: 5000,
  recheckMs: 30_000,
  maintenanceMs: 3_600_000,
  markerCheckMs: 60_000,
  mergeMs: 3_600_000,
  mergedBytes: 4 << 20,
  leaseRenewalMs: 2000,
  leaseTimeoutMs: 5000,
};

/** A file is in memory several times: as table blocks or changes, as lines, and compressed. */
export const LITTLE_MEMORY_TUNING: BackupTuning = {
  ...DEFAULT_TUNING,
  fileBytes: 4 << 20,
  partBytes: 2 << 20,
  mergedBytes: 512 << 10,
};
