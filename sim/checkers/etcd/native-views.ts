// Cairn's own scans, watches, feeds and backups see the etcd keyspace among their other keys. Their usual checkers know
// only the writes of the ordinary clients. So each observation is split by key: the ordinary keys go to those checkers,
// and the keys of the keyspace are compared with the committed rows.

import type { BackupClaim, Restored } from '../backups.ts';
import type { FeedFolder } from '../feed-files.ts';
import type { FeedRun } from '../feeds.ts';
import { InvariantViolation } from '../invariant-violation.ts';
import { findInClaims, findInFeedFolder, findInFeedRun, findInRestore, findInStory } from '../mirrors/deliveries.ts';
import type { RowHistory } from '../queries/row-history.ts';
import type { Scan } from '../scan.ts';
import type { Watched } from '../watched.ts';
import { isKeyspaceKey } from './timeline.ts';

type Select = <Keyed extends { readonly key: string }>(all: readonly Keyed[]) => Keyed[];

/** Keeps the keyspace's part of each observation, and returns the ordinary part. */
export class NativeViews {
  readonly #checks: ((rows: RowHistory) => string | null)[] = [];

  scan(scan: Scan): Scan {
    return this.#split(
      (select) => ({ ...scan, items: select(scan.items) }),
      ({ at, items }, rows) => findInStory({ ...scan, from: at, told: at, events: [], state: items }, rows),
    );
  }

  watch(watch: Watched): Watched {
    const { events, state } = watch;
    const part = (select: Select): Watched => ({
      ...watch,
      events: select(events),
      ...(state && { state: select(state) }),
    });
    return this.#split(part, findInStory);
  }

  feedRun(run: FeedRun): FeedRun {
    const part = (select: Select): FeedRun => ({
      ...run,
      batches: run.batches.map((batch) => ({ ...batch, changes: select(batch.changes) })),
    });
    return this.#split(part, findInFeedRun);
  }

  feedFolder(folder: FeedFolder): FeedFolder {
    const part = (select: Select): FeedFolder => ({
      ...folder,
      files: folder.files.map((file) => ({ ...file, changes: select(file.changes) })),
    });
    return this.#split(part, findInFeedFolder);
  }

  restore(restored: Restored): Restored {
    return this.#split((select) => ({ ...restored, items: select(restored.items) }), findInRestore);
  }

  backupClaims(claims: readonly BackupClaim[]): void {
    this.#checks.push((rows) => findInClaims(claims, rows));
  }

  /** Throws an InvariantViolation. `rows` has the user keys of the keyspace. */
  check(rows: RowHistory): void {
    for (const find of this.#checks) {
      const problem = find(rows);
      if (problem !== null) throw new InvariantViolation('etcd keys in a scan, watch, feed or backup', problem);
    }
  }

  #split<T>(part: (select: Select) => T, find: (part: T, rows: RowHistory) => string | null): T {
    const own = part((all) => all.filter(({ key }) => isKeyspaceKey(key)));
    this.#checks.push((rows) => find(own, rows));
    return part((all) => all.filter(({ key }) => !isKeyspaceKey(key)));
  }
}
