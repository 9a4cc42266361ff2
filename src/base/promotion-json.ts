import type { Revision } from './times.ts';

/** The answer of `POST /api/v1/mirror/promote`. */
export interface PromotionJson {
  readonly role: 'source';
  /** The old source was not fenced first, so what it wrote above `revision` is lost. */
  readonly forced: boolean;
  /** This cluster has all changes of the old source up to here. */
  readonly revision: Revision;
  /** The time of `revision`, by the clocks of the old source. */
  readonly time: string;
  /** All writes that this cluster takes have at least this revision. */
  readonly firstRevision: Revision;
  /** Partitions that may have changes above `revision`, because no replica had their history. Usually absent. */
  readonly inexactPartitions?: readonly number[];
  /** The old source had a backup, and this cluster has none. */
  readonly lacksBackup?: true;
}

export const NO_BACKUP: string =
  'no backup runs: this cluster was promoted, and the backup of its old source does not continue here. ' +
  'Run `cairn backup start` with a new backup target, or `cairn backup stop` to do without a backup';
