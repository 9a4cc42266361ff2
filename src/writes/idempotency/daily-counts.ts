import type { Group } from '../../groups/group.js';
import { REVISIONS_PER_MS } from '../../groups/revision-clock.js';
import type { RowWriter } from '../../groups/rows.js';
import { recordPayloadStart } from '../../lsm/record.js';
import { RETRIES, type Revision } from '../../lsm/row-key.js';
import { systemKey, type Key } from '../../commands/key.js';
import { NOT_HERE, type State, type Version } from '../../commands/state.js';

const HOUR = 3_600_000 * REVISIONS_PER_MS;
const KEPT_HOURS = 24;
/** How long the counted rows are kept. */
export const DAY: Revision = KEPT_HOURS * HOUR;
/** Every so many rows their number is stored, for the next leader. */
const COUNTED_EVERY = 100;

/** How many rows a partition got in each hour, as its leader knows it. */
export interface Counts {
  readonly term: number;
  /** Of the hours before `hour`. */
  readonly byHour: Map<number, number>;
  /** The hour of the last row, since the Unix epoch. */
  hour: number;
  /** In that hour. */
  count: number;
  /** In the hours before it whose rows still count. */
  before: number;
}

/** Counts the rows of one kind that each partition got within a day, so that they can be limited. */
export class DailyCounts {
  readonly #prefix: string;
  /** By partition. */
  readonly #counts = new Map<number, Counts>();
  /** By hour. Kept, because what was read from disk is found by them. */
  readonly #keys = new Map<number, Key>();

  /** `prefix`: so begin the keys of the rows that store the numbers. */
  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  /** Null: the numbers of the last leader must be read from disk first. */
  of({ partition, raft }: Group, revision: Revision, state: State): Counts | null {
    const hour = Math.floor(revision / HOUR);
    const known = this.#counts.get(partition);
    if (known?.term === raft.term) {
      if (known.hour !== hour) beginHour(known, hour);
      return known;
    }
    const byHour = new Map<number, number>();
    let isWhole = true;
    for (let each = hour - KEPT_HOURS + 1; each <= hour; each++) {
      const version = state.read(this.#keyOf(each), RETRIES);
      if (version === NOT_HERE) isWhole = false;
      else if (version !== null) byHour.set(each, countIn(version));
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
      if (this.#keys.size > 4 * KEPT_HOURS) this.#keys.clear();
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
    if (each > hour - KEPT_HOURS) counts.before += count;
    else byHour.delete(each);
  }
}

function countIn({ bytes, recordStart, recordLength }: Version): number {
  const start = recordPayloadStart(bytes, recordStart, recordLength);
  const length = recordStart + recordLength - start;
  return Number(Buffer.from(bytes.buffer, bytes.byteOffset + start, length).toString('latin1'));
}
