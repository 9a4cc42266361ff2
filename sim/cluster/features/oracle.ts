import type { BackupClaim, Restored } from '../../checkers/backups.ts';
import type { FeedFolder } from '../../checkers/feed-files.ts';
import type { FeedRun } from '../../checkers/feeds.ts';

/**
 * Knows what was written to a cluster, and so can judge its feeds and its backup. A run of one cluster
 * knows that from the calls of its clients, and a run with mirrors from the committed entries.
 */
export interface Oracle {
  /** Prefixes and filters that match some of the writes. */
  readonly prefixes: readonly string[];
  readonly filters: readonly string[];
  /** The time, as in `Operation`. */
  point(): number;
  /** The revisions of writes so far, the recent ones last. */
  writtenRevisions(): readonly number[];
  /** The revisions at which clients have scanned the cluster. */
  scannedRevisions(): readonly number[];
  /** Throws if a receiver has not got what was written. */
  checkFeeds(runs: readonly FeedRun[], folders: readonly FeedFolder[]): void;
  /** Throws if a restore differs from what was written. It may run the scheduler. */
  checkBackup(restored: readonly Restored[], claims: readonly BackupClaim[]): Promise<void> | void;
}
