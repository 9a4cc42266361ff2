import { revisionAtMs, revisionToMs } from '../../src/base/times.ts';
import { endOf, expiryClockOf } from '../../src/database/commands/content.ts';
import type { EtcdFields } from '../../src/storage/lsm/record.ts';
import { describeWrite, KnownWrites, type KnownWrite } from './known-writes.ts';
import { shorten, type Operation } from './operation.ts';
import { isInRange, type Scan, type ScanItem } from './scan.ts';
import type { Transaction } from './transaction.ts';

export interface RestoredItem extends ScanItem {
  /** 0: it never expires. */
  readonly expiresAtMs: number;
  readonly etcd?: Omit<EtcdFields, 'position'> | undefined;
}

/** All keys that a backup restores at a revision, also those that have expired by then. */
export interface Restored {
  readonly at: number;
  readonly items: readonly RestoredItem[];
  /** When it was restored, as in `Operation`. */
  readonly returned: number;
}

/** What a node said of its backup. */
export interface BackupClaim {
  /** Everything before this time can be restored. */
  readonly untilMs: number;
  /** The files had everything up to this revision. */
  readonly reach: number;
}

/**
 * Whether a backup restores each revision as it was: every write up to it, whole transactions, and
 * nothing else. Null, or what is wrong. `operations` has the parts of the transactions, but no expiries.
 */
export function checkBackups(
  restored: readonly Restored[],
  claims: readonly BackupClaim[],
  operations: readonly Operation[],
  scans: readonly Scan[],
  transactions: readonly Transaction[],
): string | null {
  const writes = new KnownWrites(operations, [...scans, ...restored], transactions);
  for (const state of restored) {
    const problem = findInvented(state, writes) ?? findMissing(state, writes) ?? findOther(state, scans, writes);
    if (problem !== null) return `restored at @${state.at}: ${problem}`;
  }
  return findUntrue(claims, writes);
}

function findInvented({ at, items }: Restored, writes: KnownWrites): string | null {
  const keys = new Set<string>();
  for (const item of items) {
    const { key, value, revision, expiresAtMs } = item;
    if (keys.has(key)) return `${key} is there twice`;
    keys.add(key);
    if (revision > at) return `${describe(item)} is newer`;
    const write = writes.withValue(value);
    if (write?.key !== key) return `nobody wrote ${describe(item)}`;
    if (write.revision !== revision) return `${describe(item)} was ${describeWrite(write)}`;
    const end = expiryOf(write);
    const expected = end === Infinity ? 0 : revisionToMs(end);
    const isRight = expected === 0 ? expiresAtMs === 0 : expiresAtMs >= expected;
    if (!isRight) return `${describe(item)} expires at ${expiresAtMs} ms, expected ${expected}`;
  }
  return null;
}

/** Each known write up to the revision must be there, unless a later one has replaced it. */
function findMissing({ at, items }: Restored, writes: KnownWrites): string | null {
  const found = new Map(items.map((item) => [item.key, item]));
  for (const key of writes.keys) {
    const newest = writes.newest(key, at);
    if (newest === undefined) continue;
    const item = found.get(key);
    // A full backup leaves out what had expired before it.
    const mayBeAbsent = newest.value === null || expiryOf(newest) <= at || writes.mayBeGone(newest, Infinity);
    const isRight = item === undefined ? mayBeAbsent : item.revision === newest.revision && newest.value !== null;
    if (!isRight) return `expected ${describeWrite(newest)}, found ${item === undefined ? 'nothing' : describe(item)}`;
  }
  return null;
}

/** A scan at the same revision must show the same. */
function findOther({ at, items }: Restored, scans: readonly Scan[], writes: KnownWrites): string | null {
  for (const scan of scans) {
    if (scan.at !== at) continue;
    const isShown = (item: RestoredItem): boolean =>
      isInRange(item.key, scan) && endOfItem(item, writes.withValue(item.value)!) > at;
    const found = new Map(items.filter(isShown).map((item) => [item.key, item]));
    for (const item of scan.items) {
      const same = found.get(item.key);
      if (same?.revision !== item.revision)
        return `client ${scan.client} saw ${describe(item)} there, which is missing`;
      found.delete(item.key);
    }
    for (const item of found.values()) return `client ${scan.client} did not see ${describe(item)} there`;
  }
  return null;
}

function findUntrue(claims: readonly BackupClaim[], writes: KnownWrites): string | null {
  const { all } = writes;
  for (const { untilMs, reach } of claims) {
    const missed = all.find(({ revision }) => revision > reach && revisionToMs(revision) < untilMs);
    if (missed === undefined) continue;
    return `a node said that all before ${untilMs} ms can be restored, but the files end @${reach}, before ${describeWrite(missed)}`;
  }
  return null;
}

/** The revision from which the value is absent. It may be later if the clock of its leader lagged behind. */
function expiryOf({ revision, operation: { call } }: KnownWrite): number {
  const ttlMs = call.kind === 'put' ? (call.ttlMs ?? 0) : 0;
  return endOf({ ttlSeconds: ttlMs / 1000, expiresAtMs: 0 }, revision, expiryClockOf()) || Infinity;
}

function endOfItem({ expiresAtMs }: RestoredItem, write: KnownWrite): number {
  const usual = expiryOf(write);
  // Files tell milliseconds.
  return usual === Infinity || revisionToMs(usual) === expiresAtMs ? usual : revisionAtMs(expiresAtMs);
}

function describe({ key, value, revision }: ScanItem): string {
  return `${key} = ${shorten(value)} @${revision}`;
}
