import { REVISIONS_PER_MS, type Revision } from '../../../base/times.ts';
import type { Group } from '../../../replication/groups/group.ts';
import type { RowWriter } from '../../../replication/groups/rows.ts';
import { RETRIES } from '../../../storage/lsm/row-key.ts';
import { systemKey, type Key } from '../../commands/key.ts';
import { NOT_HERE, payloadOf, type State } from '../../commands/state.ts';

const HOUR = 3_600_000 * REVISIONS_PER_MS;
const RETENTION_HOURS = 24;
/** How long the counted rows are kept. */
export const DAY: Revision = RETENTION_HOURS * HOUR;
/** The count is stored after every this many rows, for the next leader. */
const COUNTED_EVERY = 100;

/** How many rows a partition got in each hour, as its leader knows it. */
export interface Counts {
  readonly term: number;
  /** The counts of the hours before `hour`. */
  readonly byHour: Map<number, number>;
  /** The hour of the last row, since the Unix epoch. */
  hour: number;
  /** The count of that hour. */
  count: number;
  /** The sum of the earlier hours whose rows have not expired. */
  before: number;
}

/**
 * Counts the rows of one kind that each partition got within a day, so that they can be limited.
 */
export class DailyCounts {
  readonly #prefix: string;
  /** The key is the partition. */
  readonly #counts = new Map<number, Counts>();
  /** The row key of each hour. Versions that were read from disk are looked up by identity. */
  readonly #keys = new Map<number, Key>();

  /** The keys of the rows that store the counts begin with `prefix`. */
  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  /** Returns null if the counts of the last leader must be read from disk first. */
  of({ partition, raft }: Group, revision: Revision, state: State): Counts | null {
    const hour = Math.floor(revision / HOUR);
    const known = this.#counts.get(partition);
    if (known?.term === raft.term) {
      if (known.hour !== hour) beginHour(known, hour);
      return known;
    }
    const byHour = new Map<number, number>();
    let isWhole = true;
    for (let each = hour - RETENTION_HOURS + 1; each <= hour; each++) {
      const version = state.read(this.#keyOf(each), RETRIES);
      if (version === NOT_HERE) isWhole = false;
      else if (version !== null) byHour.set(each, Number(Buffer.from(payloadOf(version)).toString('latin1')));
    }
    if (!isWhole) return null;
    const counts = { term: raft.term, byHour, hour: 0, count: 0, before: 0 };
    beginHour(counts, hour);
    this.#counts.set(partition, counts);
    return counts;
  }

  /** Counts a row that was added to `rows`, and that expires at `expiresAt`. */
  add(counts: Counts, rows: RowWriter, expiresAt: Revision): void {
    if (++counts.count % COUNTED_EVERY !== 0) return;
    rows.put(RETRIES, this.#keyOf(counts.hour), Buffer.from(String(counts.count)), expiresAt + HOUR, '');
  }

  #keyOf(hour: number): Key {
    let key = this.#keys.get(hour);
    if (key === undefined) {
      if (this.#keys.size > 4 * RETENTION_HOURS) this.#keys.clear();
      this.#keys.set(hour, (key = systemKey(Buffer.from(`${this.#prefix}${hour}`))));
    }
    return key;
  }
}

function beginHour(counts: Counts, hour: number): void {
  const { byHour } = counts;
  if (counts.hour > 0) byHour.set(counts.hour, counts.count);
  counts.hour = hour;
  counts.count = byHour.get(hour) ?? 0;
  byHour.delete(hour);
  counts.before = 0;
  for (const [each, count] of byHour) {
    if (each > hour - RETENTION_HOURS) counts.before += count;
    else byHour.delete(each);
  }
}
