// The checker of the rules mirrors-show-the-source and planned-promotion-loses-nothing.
//
// Clients do not learn the outcome of each write, and nodes drop old versions. So the answers are
// only noted while a run lasts. At its end they are compared with the rows of the source's committed
// entries. Revisions of different partitions need not follow real time, so freshness is judged for
// each key alone. After a forced promotion or a rewind there are two histories (branches.ts).

import { InvariantViolation } from '../invariant-violation.ts';
import type { RowHistory } from '../queries/row-history.ts';
import { branchOf, checkFloor, checkForks, type Branch, type Standpoint } from './branches.ts';
import { eventsOf, lastChangeOf, type Item, type KeyEvent } from './source-history.ts';

export const SHOWS_THE_SOURCE = 'mirrors-show-the-source';
const LOSES_NOTHING = 'planned-promotion-loses-nothing';

/** The standpoints of a node at the begin and at the end of a call. */
export type Span = readonly [first: Standpoint, last: Standpoint];

/** What is known of any read. The times are those of the world, not of a node's clock. */
export interface Call {
  /** Names the node and the call in a message. */
  readonly what: string;
  readonly span: Span;
  readonly invokedMs: number;
  readonly returnedMs: number;
  /** The age that the answer admits. It is 0 for a linearizable read, and Infinity for one of the past. */
  readonly stalenessMs: number;
  readonly isLinearizable: boolean;
  readonly minRevision: number;
  /** The highest mark of the cluster when the answer came; Infinity on a source. */
  readonly maxRevision: number;
}

export interface PastItem {
  readonly revision: number;
  /** Null for a deletion. */
  readonly value: string | null;
  readonly expired: boolean;
}

export type Read =
  | { readonly kind: 'get'; readonly key: string; readonly item: Item | null }
  | {
      readonly kind: 'versions';
      readonly key: string;
      /** Newest first. */
      readonly versions: readonly PastItem[];
      readonly historyFrom: number;
    }
  /** A multi-get, a range, the state of a watch, or a query. */
  | {
      readonly kind: 'snapshot';
      readonly revision: number;
      readonly covers: (key: string) => boolean;
      /** The filter of a query. */
      readonly matches?: (value: string) => boolean;
      readonly items: readonly Item[];
    };

export interface AnsweredWrite {
  readonly key: string;
  readonly revision: number;
  /** Null for a deletion. */
  readonly value: string | null;
  /** Of its node, when it was called. */
  readonly standpoint: Standpoint;
  readonly invokedMs: number;
  readonly returnedMs: number;
}

/** One watch, which its client fills while it lasts. */
export interface Watched {
  readonly what: string;
  readonly covers: (key: string) => boolean;
  readonly from: number;
  readonly events: KeyEvent[];
  /** The client was told that it has everything up to here. */
  upTo: number;
  /** It ends at the last news. */
  span: Span;
}

type Noted = { readonly write: AnsweredWrite } | { readonly call: Call; readonly read: Read };

/** From this time on, some client knew that the key has a change of this revision. */
interface Sighting {
  readonly atMs: number;
  readonly revision: number;
}

export class MirrorChecker {
  /** In the order of the answers. */
  readonly #noted: Noted[] = [];
  readonly #watches: Watched[] = [];
  #promotions = 0;

  written(write: AnsweredWrite): void {
    this.#noted.push({ write });
  }

  answered(call: Call, read: Read): void {
    this.#noted.push({ call, read });
  }

  watching(watch: Watched): void {
    this.#watches.push(watch);
  }

  promoted(): void {
    this.#promotions++;
  }

  /** Throws an InvariantViolation. */
  check(branches: readonly Branch[]): void {
    checkForks(branches);
    const replays = branches.map(({ history }) => new Replay(history));
    const rule = this.#promotions > 0 ? LOSES_NOTHING : 'durability';
    for (const noted of this.#noted) {
      if ('write' in noted) {
        // A mirror may forward a write to a new source before it shows that history.
        const { standpoint, invokedMs, returnedMs } = noted.write;
        const last = branches.findLastIndex(({ rewoundMs = -Infinity }) => returnedMs >= rewoundMs);
        mustFitOne(branchOf(branches, standpoint, invokedMs), last, (i) => replays[i]!.write(noted.write, rule));
        continue;
      }
      const { call, read } = noted;
      const first = branchOf(branches, call.span[0], call.invokedMs - call.stalenessMs);
      const last = branchOf(branches, call.span[1], call.returnedMs);
      // An absent key of one branch may fit a later deletion of the other by chance, so such an answer binds nobody.
      const isCertain = first === last;
      mustFitOne(first, last, (i) => {
        if (read.kind === 'snapshot') checkFloor(branches[i]!, call.what, read.revision);
        replays[i]!.read({ ...call, isLinearizable: call.isLinearizable && isCertain }, read);
      });
    }
    for (const watch of this.#watches) {
      mustFitOne(branchOf(branches, watch.span[0], -Infinity), branchOf(branches, watch.span[1], Infinity), (i) => {
        // A watch may learn only with its first read that its history is gone.
        if (watch.upTo > watch.from || watch.events.length > 0) checkFloor(branches[i]!, watch.what, watch.from);
        checkWatch(branches[i]!.history, watch);
      });
    }
  }
}

/** Throws what the last branch has against an answer, unless it fits an earlier one. */
function mustFitOne(first: number, last: number, check: (branch: number) => void): void {
  for (let branch = first; branch < last; branch++) {
    try {
      return check(branch);
    } catch (error) {
      if (!(error instanceof InvariantViolation)) throw error;
    }
  }
  check(last);
}

/** Goes through the answers in their order, and knows what clients had seen at each time. */
class Replay {
  readonly #history: RowHistory;
  readonly #keys: readonly string[];
  /** Times and revisions rise in each list. */
  readonly #sightings = new Map<string, Sighting[]>();

  constructor(history: RowHistory) {
    this.#history = history;
    this.#keys = history.keysUnder('');
  }

  write({ key, revision, value, returnedMs }: AnsweredWrite, rule: string): void {
    const row = this.#history.newest(key, revision);
    if (row?.revision !== revision || row.payload !== value) {
      throw new InvariantViolation(rule, `the answered write of ${key} @${revision} is not in the source's history`);
    }
    this.#saw(key, revision, returnedMs);
  }

  read(call: Call, read: Read): void {
    if (read.kind === 'snapshot') this.#snapshot(call, read);
    else if (read.kind === 'versions') this.#oneKey(call, read.key, (at) => this.#versionsProblem(read, at));
    else this.#oneKey(call, read.key, (at) => this.#itemProblem(read.key, read.item, at));
  }

  #snapshot(call: Call, { revision, covers, matches, items }: Extract<Read, { kind: 'snapshot' }>): void {
    if (revision < call.minRevision) throw wrong(call, `is @${revision}, below its minRevision ${call.minRevision}`);
    if (revision > call.maxRevision) throw wrong(call, `is @${revision}, above the mark ${call.maxRevision}`);
    const shown = new Map(items.map((item) => [item.key, item]));
    if (shown.size < items.length) throw wrong(call, 'has a key twice');
    const stray = items.find(({ key }) => !covers(key) || this.#history.versionsOf(key).length === 0);
    if (stray !== undefined) throw wrong(call, `has ${stray.key}, which does not belong to it`);
    const keys = this.#keys.filter(covers);
    for (const key of keys) {
      const problem = this.#itemProblem(key, shown.get(key) ?? null, revision, matches);
      if (problem !== null) throw wrong(call, `differs from the source @${revision}: ${problem}`);
      const due = this.#due(call, key);
      if (revision < due) throw tooOld(call, key, due);
    }
    // An answer that does not fit this branch must leave no trace in it.
    for (const key of call.isLinearizable ? keys : [])
      this.#saw(key, lastChangeOf(this.#history, key, revision), call.returnedMs);
  }

  /** Such an answer names no revision. So it must fit one between its bounds, and the earliest counts as seen. */
  #oneKey(call: Call, key: string, problemAt: (revision: number) => string | null): void {
    const due = this.#due(call, key);
    const lowest = Math.max(due, call.minRevision);
    const changes = eventsOf(this.#history, key).map(({ revision }) => revision);
    const fits = (revision: number): boolean => problemAt(revision) === null;
    const at = [lowest, ...changes.filter((revision) => revision > lowest)].find(fits);
    if (at === undefined) {
      if (![0, ...changes].some(fits)) throw wrong(call, `fits no revision of the source: ${problemAt(lowest)}`);
      throw due === lowest ? tooOld(call, key, due) : wrong(call, `shows ${key} from before its minRevision ${lowest}`);
    }
    if (at > call.maxRevision) throw wrong(call, `shows ${key} as it is @${at}, above the mark ${call.maxRevision}`);
    if (call.isLinearizable) this.#saw(key, lastChangeOf(this.#history, key, at), call.returnedMs);
  }

  #itemProblem(key: string, item: Item | null, at: number, matches?: (value: string) => boolean): string | null {
    const live = this.#history.find(key, at);
    const row = live !== null && matches?.(live.payload) === false ? null : live;
    if (row?.revision === item?.revision) return row?.payload === item?.value ? null : `${key} has another value`;
    return `expected ${key} ${row ? `@${row.revision}` : 'absent'}, found it ${item ? `@${item.revision}` : 'absent'}`;
  }

  /** The list has the versions above the begin of the history, and the one that is alive there. */
  #versionsProblem({ key, versions, historyFrom }: Extract<Read, { kind: 'versions' }>, at: number): string | null {
    const expected: PastItem[] = [];
    let end = at + 1;
    for (const { revision, payload, expiresAt } of this.#history.versionsOf(key).toReversed()) {
      if (revision >= end) continue;
      const isLast = revision <= historyFrom;
      if (isLast && (payload === null || expiresAt <= historyFrom)) break;
      expected.push({ revision, value: payload, expired: expiresAt < end });
      if (isLast) break;
      end = revision;
    }
    if (JSON.stringify(versions) === JSON.stringify(expected)) return null;
    return `expected the versions ${listed(expected)} of ${key} from ${historyFrom} on, found ${listed(versions)}`;
  }

  /** The newest change of the key that was known early enough to bind this call. */
  #due({ invokedMs, stalenessMs }: Call, key: string): number {
    return this.#sightings.get(key)?.findLast(({ atMs }) => atMs < invokedMs - stalenessMs)?.revision ?? 0;
  }

  #saw(key: string, revision: number, atMs: number): void {
    const sightings = this.#sightings.get(key) ?? [];
    this.#sightings.set(key, sightings);
    if (revision > (sightings.at(-1)?.revision ?? 0)) sightings.push({ atMs, revision });
  }
}

function checkWatch(history: RowHistory, watch: Watched): void {
  const { covers, from, upTo, events } = watch;
  const all = history
    .keysUnder('')
    .filter(covers)
    .flatMap((key) => eventsOf(history, key));
  const missing = new Map(all.filter(({ revision }) => revision > from).map((event) => [named(event), event]));
  let last = from;
  for (const event of events) {
    const right = missing.get(named(event));
    if (right === undefined) throw wrong(watch, `tells ${named(event)}, which the source does not tell, or only once`);
    if (event.revision < last) throw wrong(watch, `tells ${named(event)} after a change @${last}`);
    if (event.value !== right.value) throw wrong(watch, `tells ${named(event)} with another value`);
    if (event.previous !== undefined && event.previous !== right.previous) {
      throw wrong(watch, `tells ${named(event)} with the previous value @${event.previous}, not @${right.previous}`);
    }
    missing.delete(named(event));
    last = event.revision;
  }
  const skipped = [...missing.values()].find(({ revision }) => revision <= upTo || revision < last);
  if (skipped !== undefined) throw wrong(watch, `has skipped ${named(skipped)}`);
}

function named({ kind, key, revision }: KeyEvent): string {
  return `${kind} ${key} @${revision}`;
}

function listed(versions: readonly PastItem[]): string {
  return `[${versions.map(({ revision, expired }) => `${revision}${expired ? ' expired' : ''}`).join(', ')}]`;
}

function tooOld(call: Call, key: string, due: number): InvariantViolation {
  const promise = call.isLinearizable ? 'is not linearizable' : `is older than its bound of ${call.stalenessMs} ms`;
  return wrong(call, `${promise}: it lacks the change of ${key} @${due}`);
}

function wrong({ what }: { readonly what: string }, problem: string): InvariantViolation {
  return new InvariantViolation(SHOWS_THE_SOURCE, `${what} ${problem}`);
}
