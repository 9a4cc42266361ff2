// Finds the keys that expire while a partition is watched.
//
// Nothing is written when a key expires, so the change feed cannot hear of it. But each value with
// an expiry has a row in the expiry index, ordered by time. Before the resolved revision of a
// partition advances, the index is scanned between the old and the new one. The earliest expiry
// that is still to come is remembered, so most rounds scan nothing.

import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import { LATEST } from '../../storage/lsm/row-key.ts';
import type { ChangeListener } from './change.ts';
import type { StoredChanges } from './stored-changes.ts';

/** If more keys per topic expire in one round, each topic scans for its own keys. */
const MAX_EXPIRING = 10_000;

export interface ExpiryScanOptions extends ChangeListener {
  readonly engine: Pick<Engine, 'history'>;
  readonly stored: StoredChanges;
}

/** What the scans know of the expiries in one partition. */
export class Expiries {
  /** No key expires between the resolved revision and this revision. 0 if the next expiry is unknown. */
  next: Revision = 0;
  /** The latest expiry above `knownFrom`. */
  last: Revision = 0;
  knownFrom: Revision = LATEST;
  /** How many scans are running. */
  scans = 0;
  /** The scan that began last. */
  lastScan: Promise<void> = Promise.resolve();

  /** Discards what the scans have found. Called when the local replica may have missed expiries. */
  forget(): void {
    this.next = 0;
    this.knownFrom = LATEST;
  }

  /** Returns false only if no key can expire in (after, upTo]. */
  mayBeIn(after: Revision, upTo: Revision, resolved: Revision): boolean {
    if (this.scans > 0 || after < this.knownFrom || this.last > after) return true;
    return upTo > resolved && upTo >= this.next;
  }
}

/** The resolved revision of a partition is about to advance to `to`. */
export interface Advance {
  readonly followed: {
    readonly group: { readonly partition: number };
    readonly resolved: Revision;
    readonly topics: number;
    readonly expiries: Expiries;
  };
  readonly to: Revision;
}

/** Reports the keys that expire during these advances. Returns null if no scan is needed. */
export function reportExpiries(options: ExpiryScanOptions, advances: readonly Advance[]): Promise<void> | null {
  if (advances.every(({ followed }) => followed.expiries.scans === 0)) return scanIfDue(options, advances);
  // A slow scan causes further rounds. If each of these rounds scanned too, the scans would never stop overlapping.
  const running = new Set(advances.map(({ followed }) => followed.expiries.lastScan));
  return Promise.allSettled(running).then(() => scanIfDue(options, advances) ?? undefined);
}

function scanIfDue(options: ExpiryScanOptions, advances: readonly Advance[]): Promise<void> | null {
  const floor = options.engine.history.floor;
  for (const { followed, to } of advances) {
    if (followed.resolved === 0 || followed.resolved >= floor || followed.expiries.next > floor) continue;
    // A compaction may have dropped the expiries up to the history floor. So each topic reads this period itself, and a
    // watch that needs the lost history ends with an error.
    followed.expiries.forget();
    options.onUnknown(to);
  }
  // Two rounds may cover the same partition. While one round scans, `next` is not valid for the other round.
  const isDue = advances.some(({ followed: { expiries }, to }) => expiries.scans > 0 || expiries.next <= to);
  if (!isDue || bugPlanted('watch-expiry-forgotten')) return null;
  const scanning = scan(options, advances);
  for (const { followed } of advances) followed.expiries.lastScan = scanning;
  return scanning;
}

async function scan({ stored, onChange, onUnknown }: ExpiryScanOptions, advances: readonly Advance[]): Promise<void> {
  const byPartition = new Map(advances.map((each) => [each.followed.group.partition, each]));
  const after = Math.min(...advances.map(({ followed, to }) => followed.resolved || to));
  const last = Math.max(...advances.map(({ to }) => to));
  const all = advances.map(({ followed }) => followed.expiries);
  for (const expiries of all) {
    // Writes that are applied during the scan lower `next` again.
    expiries.next = LATEST;
    expiries.scans++;
  }
  // If there are few topics and many expiries, it is cheaper to let each topic scan for its own keys.
  const limit = MAX_EXPIRING * Math.max(1, ...advances.map(({ followed }) => followed.topics));
  try {
    const next = await stored.eachExpiring([...byPartition.keys()], after, last, limit, (partition, key, expiry) => {
      const { followed, to } = byPartition.get(partition)!;
      const { expiries } = followed;
      if (expiry > to) expiries.next = Math.min(expiries.next, expiry);
      else if (expiry > followed.resolved) {
        expiries.last = Math.max(expiries.last, expiry);
        onChange(key, 0, key.length, expiry);
      }
    });
    const areTooMany = next <= last;
    if (areTooMany) onUnknown(last);
    for (const { followed, to } of advances) {
      if (areTooMany) followed.expiries.last = to;
      followed.expiries.next = Math.min(followed.expiries.next, Math.max(next, to + 1));
    }
  } catch (error) {
    for (const expiries of all) expiries.next = 0;
    throw error;
  } finally {
    for (const expiries of all) expiries.scans--;
  }
}
