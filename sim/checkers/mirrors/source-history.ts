import type { RowHistory } from '../queries/row-history.ts';
import type { Row } from '../queries/written-entries.ts';

/** A key with its value, as a client got it. */
export interface Item {
  readonly key: string;
  readonly revision: number;
  readonly value: string;
}

export interface KeyEvent {
  readonly kind: string;
  readonly key: string;
  readonly revision: number;
  /** Null unless it is a put. */
  readonly value: string | null;
  /** The revision of the value that it ends, or 0. Undefined if the client has not asked for it. */
  readonly previous: number | undefined;
}

/** What a watch of the key tells from the beginning of time: its writes, and its values that expire. */
export function eventsOf(history: RowHistory, key: string): KeyEvent[] {
  const events: KeyEvent[] = [];
  const versions = history.versionsOf(key);
  for (const [i, row] of versions.entries()) {
    const { revision, payload, expiresAt } = row;
    const next = versions[i + 1]?.revision ?? Infinity;
    if (next === revision) continue;
    const kind = kindOf(row);
    const previous = history.find(key, revision - 1)?.revision ?? 0;
    events.push({ kind, key, revision, value: kind === 'put' ? payload : null, previous });
    if (kind === 'put' && expiresAt < next) {
      events.push({ kind: 'expire', key, revision: expiresAt, value: null, previous: revision });
    }
  }
  return events;
}

/** The revision since which the key has been as it is at `at`; 0 if it was never written. */
export function lastChangeOf(history: RowHistory, key: string, at: number): number {
  const row = history.newest(key, at);
  if (row === undefined) return 0;
  return row.expiresAt <= at ? Math.max(row.revision, row.expiresAt) : row.revision;
}

function kindOf({ payload, revision, expiresAt }: Row): string {
  if (payload === null) return 'delete';
  return expiresAt <= revision ? 'expire' : 'put';
}
