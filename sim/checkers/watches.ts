import { endOf, expiryClockOf } from '../../src/database/commands/content.ts';
import { findWrongView } from './filtered-watches.ts';
import { KnownWrites } from './known-writes.ts';
import type { Operation } from './operation.ts';
import { isInRange, type Scan } from './scan.ts';
import type { Transaction } from './transaction.ts';
import type { WatchedEvent, Watched } from './watched.ts';

/**
 * Whether all watches kept their promise: each change once, in the order of the revisions, with
 * nothing left out and nothing made up. Null, or what is wrong.
 */
export function checkWatches(
  watches: readonly Watched[],
  operations: readonly Operation[],
  scans: readonly Scan[],
  transactions: readonly Transaction[],
): string | null {
  const writes = new KnownWrites(operations, scans, transactions);
  const wanted = [
    ...writes.all.map(({ key, value, revision }): WatchedEvent => {
      return { kind: value === null ? 'delete' : 'put', key, value, revision, toldBefore: 0 };
    }),
    // What one client was told has happened for all of them.
    ...watches.flatMap(({ events }) => events.filter(({ kind }) => kind !== 'leave')),
  ];
  for (const watch of watches) {
    const problem =
      findDisorder(watch) ??
      (watch.filter === undefined ? findMissing(watch, wanted) : findWrongView(watch, wanted, scans)) ??
      findInvented(watch, writes) ??
      findWrongStory(watch, writes);
    if (problem !== null) {
      const range = `[${watch.startKey}, ${watch.endKey ?? 'end'})`;
      const who = typeof watch.client === 'string' ? watch.client : `watch of client ${watch.client}`;
      return `${who} on ${range} behind @${watch.from}, told up to @${watch.told}: ${problem}`;
    }
  }
  return null;
}

function findDisorder({ events, from }: Watched): string | null {
  const seen = new Set<string>();
  let last = from;
  for (const event of events) {
    if (event.revision < last) return `${describe(event)} came after @${last}`;
    if (event.revision <= event.toldBefore) return `${describe(event)} came after the progress @${event.toldBefore}`;
    if (event.revision <= from) return `${describe(event)} is not behind the begin`;
    const name = `${event.revision} ${event.key}`;
    if (seen.has(name)) return `${describe(event)} came twice`;
    seen.add(name);
    last = event.revision;
  }
  return null;
}

function findMissing(watch: Watched, wanted: readonly WatchedEvent[]): string | null {
  const told = new Map(watch.events.map((event) => [`${event.revision} ${event.key}`, event]));
  for (const event of wanted) {
    const { revision, key, kind, value } = event;
    if (revision <= watch.from || revision > watch.told || !isInRange(key, watch)) continue;
    const found = told.get(`${revision} ${key}`);
    if (found === undefined) return `${describe(event)} is missing`;
    if (found.kind !== kind || found.value !== value) return `expected ${describe(event)}, found ${describe(found)}`;
  }
  return null;
}

function findInvented({ events }: Watched, writes: KnownWrites): string | null {
  for (const event of events) {
    if (event.kind !== 'put') continue;
    const writer = writes.writerOf(event.value!);
    const isKnown = writer !== undefined && writer.key === event.key && writer.outcome.kind !== 'failed';
    if (!isKnown) return `nobody wrote ${describe(event)}`;
  }
  return null;
}

/** Follows each key: what expires must have been there, and expires when it should. */
function findWrongStory(watch: Watched, writes: KnownWrites): string | null {
  const keys = new Map<string, WatchedEvent[]>();
  for (const event of watch.events) keys.set(event.key, [...(keys.get(event.key) ?? []), event]);
  for (const events of keys.values()) {
    for (const [i, event] of events.entries()) {
      const next = events[i + 1];
      const least = event.kind === 'put' ? leastEndOf(event, writes) : 0;
      const ends = event.expiresAt ?? least;
      if (least === 0 ? ends !== 0 : ends < least) return `${describe(event)} ends @${ends}, expected @${least}`;
      const untilMs = Math.min(next?.revision ?? Infinity, watch.told);
      const expires = next?.kind === 'expire' && next.revision === ends;
      if (ends > 0 && ends < untilMs && !expires) return `${describe(event)} expired @${ends}, and nobody was told`;
      if (next?.kind === 'expire' && !expires) return `${describe(next)}, but ${describe(event)} ends @${ends}`;
      const previous = event.value;
      // A filter hides what a key holds between two values that match.
      const isKnown = watch.filter === undefined || previous !== null;
      if (isKnown && next?.previous !== undefined && next.previous !== previous) {
        return `expected ${previous ?? 'nothing'} before ${describe(next)}, found ${next.previous ?? 'nothing'}`;
      }
    }
  }
  return null;
}

/** When the value expires; 0 for never. It may be later if the clock of its leader lagged behind. */
export function leastEndOf({ value, revision }: Pick<WatchedEvent, 'value' | 'revision'>, writes: KnownWrites): number {
  const call = writes.writerOf(value!)!.call;
  const ttlMs = call.kind === 'put' ? (call.ttlMs ?? 0) : 0;
  return endOf({ ttlSeconds: ttlMs / 1000, expiresAtMs: 0 }, revision, expiryClockOf());
}

function describe({ kind, key, value, revision }: WatchedEvent): string {
  return `${kind} ${key}${value === null ? '' : ` = ${value}`} @${revision}`;
}
