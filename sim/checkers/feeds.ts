import { readTimestampAtMs, revisionToMs } from '../../src/base/times.ts';
import { KnownWrites } from './known-writes.ts';
import type { Operation } from './operation.ts';
import { compareKeys, isInRange, type Scan, type ScanItem } from './scan.ts';
import type { Transaction } from './transaction.ts';
import type { Watched, WatchedEvent } from './watched.ts';
import { checkWatches, leastEndOf } from './watches.ts';

export interface FedChange extends Pick<WatchedEvent, 'key' | 'value' | 'revision' | 'previous'> {
  readonly kind: WatchedEvent['kind'] | 'state';
  /** Of a put: 0 for never. */
  readonly expiresAtMs: number;
}

/** A batch that a receiver has handled, whether or not the sender has learnt that. */
export interface FedBatch {
  /** Everything up to this revision has been sent. 0 while the first state is incomplete. */
  readonly revision: number;
  readonly changes: readonly FedChange[];
  /** Before the batch came, a node had said that the receiver has confirmed all up to here. */
  readonly claimedBefore: number;
}

/** Where the operator has let a run begin. */
export type FeedStart =
  | { readonly kind: 'since'; readonly revision: number }
  /** With the state at a revision that the cluster chooses. */
  | { readonly kind: 'initial' }
  /** At a revision that the cluster chooses. The answer to the operator had `latest`. */
  | { readonly kind: 'now'; readonly latest: number };

/** One run of a feed, as its receiver and its operator have seen it. */
export interface FeedRun {
  readonly name: string;
  readonly startKey: string;
  readonly endKey: string | null;
  /** JSON text. */
  readonly filter?: string;
  readonly start: FeedStart;
  /** When the operator asked for the run and had the answer, as in `Operation`. */
  readonly invoked: number;
  readonly returned: number;
  /** In the order of their arrival. */
  readonly batches: readonly FedBatch[];
  /** The highest `revision` in a status of this run. */
  readonly claimed: number;
}

export interface ClientCalls {
  readonly operations: readonly Operation[];
  readonly scans: readonly Scan[];
  readonly transactions: readonly Transaction[];
}

/**
 * Rules feeds-skip-nothing and feeds-keep-transactions-whole. A receiver skips the changes up to the
 * highest `revision` that it has handled in a run. What remains must be what a watch from the start
 * of the run may be told. Null, or what is wrong.
 */
export function checkFeeds(runs: readonly FeedRun[], watches: readonly Watched[], calls: ClientCalls): string | null {
  const { operations, scans, transactions } = calls;
  const writes = new KnownWrites(operations, scans, transactions);
  const stories: Watched[] = [];
  for (const run of runs) {
    const { story, problem: inBatches } = receive(run);
    const problem = inBatches ?? (story && (findWrongStart(run, story, writes) ?? findWrongState(run, story, writes)));
    if (problem !== null) return `${run.name}: ${problem}`;
    if (story !== null) stories.push(story);
  }
  return checkWatches([...stories, ...watches], operations, scans, transactions);
}

/** What a receiver is left with, and what is wrong with the batches whatever was written. */
export function receive(run: FeedRun): { readonly story: Watched | null; readonly problem: string | null } {
  const receiver = new Receiver();
  for (const batch of run.batches) receiver.handle(batch);
  const story = receiver.storyOf(run);
  return { story, problem: receiver.problem ?? findSplit(run) };
}

type Handled = FedChange & Pick<WatchedEvent, 'kind' | 'toldBefore'>;

/** Follows the documentation of feeds, and notes the first thing that it rules out. */
class Receiver {
  problem: string | null = null;
  #handledUpTo = 0;
  /** Of the first state. 0 until that is complete. */
  #stateAt = 0;
  readonly #state: FedChange[] = [];
  readonly #events: Handled[] = [];
  /** The text of each change that was handled, by revision and key. */
  readonly #known = new Map<string, string>();

  handle({ revision, changes, claimedBefore }: FedBatch): void {
    for (const change of changes) this.#take(change, revision, claimedBefore);
    if (this.#handledUpTo === 0 && changes.every(({ kind }) => kind === 'state')) this.#stateAt = revision;
    this.#handledUpTo = Math.max(this.#handledUpTo, revision);
  }

  /** Null while the first state is incomplete. */
  storyOf(run: FeedRun): Watched | null {
    const { name, start, startKey, endKey, filter, claimed } = run;
    if (start.kind === 'initial' && this.#stateAt === 0) {
      if (this.#events.length > 0) this.problem ??= `${describe(this.#events[0]!)} came before the state was complete`;
      return null;
    }
    const firstRevision = this.#events[0]?.revision ?? Infinity;
    const from =
      start.kind === 'since'
        ? start.revision
        : start.kind === 'now'
          ? Math.min(start.latest, firstRevision - 1)
          : this.#stateAt;
    const events = this.#events.map(withExpiry);
    const state = this.#state.map(({ key, value, revision }): ScanItem => ({ key, value: value!, revision }));
    return {
      client: name,
      startKey,
      endKey,
      from,
      told: Math.max(from, this.#handledUpTo, claimed),
      events,
      ...(filter !== undefined && { filter }),
      ...(start.kind === 'initial' && { state }),
    };
  }

  #take(change: FedChange, batchRevision: number, claimedBefore: number): void {
    const { kind, key, revision } = change;
    const [name, text] = [`${revision} ${key}`, JSON.stringify(change)];
    const known = this.#known.get(name);
    if (known !== undefined) {
      if (known !== text) this.problem ??= `${describe(change)} was ${known} before`;
      return;
    }
    this.#known.set(name, text);
    // Only keys that expire at one instant may go on in the next batch.
    const mayBeAhead = kind === 'state' ? batchRevision === 0 : revision === batchRevision + 1;
    if (revision <= this.#handledUpTo) {
      this.problem ??= `${describe(change)} first came after a batch that had all up to @${this.#handledUpTo}`;
    } else if (revision > batchRevision && !mayBeAhead) {
      this.problem ??= `${describe(change)} came in a batch up to @${batchRevision}`;
    } else if (kind === 'state') this.#state.push(change);
    else this.#events.push({ ...change, kind, toldBefore: claimedBefore });
  }
}

/** A batch that has one of the writes of a revision must have all of them. */
function findSplit({ batches }: FeedRun): string | null {
  const sizes = new Map<number, number>();
  const keys = new Map<number, Set<string>>();
  for (const { changes } of batches) {
    const written = changes.filter(({ kind }) => kind !== 'state' && kind !== 'expire');
    const own = new Map<number, number>();
    for (const { key, revision } of written) {
      own.set(revision, (own.get(revision) ?? 0) + 1);
      keys.set(revision, (keys.get(revision) ?? new Set<string>()).add(key));
    }
    for (const [revision, size] of own) sizes.set(revision, Math.min(size, sizes.get(revision) ?? Infinity));
  }
  for (const [revision, { size }] of keys) {
    if (sizes.get(revision)! < size) return `a batch had ${sizes.get(revision)} of the ${size} writes @${revision}`;
  }
  return null;
}

/** A start that the cluster chooses lies before all writes that begin after the answer. */
function findWrongStart({ start, invoked, returned }: FeedRun, { from }: Watched, writes: KnownWrites): string | null {
  if (start.kind === 'since') return null;
  for (const { key, revision, operation } of writes.all) {
    if (start.kind === 'now' && operation.invoked > returned && revision <= from)
      return `it begins behind @${from}, and ${key} was written @${revision} after its start was answered`;
    if (start.kind === 'initial' && operation.returned < invoked && revision > from)
      return `its state is of @${from}, and ${key} was written @${revision} before it was asked for`;
  }
  return null;
}

/** The state has the newest value of each key. With a filter, `checkWatches` knows what may be absent. */
function findWrongState(run: FeedRun, { state, from }: Watched, writes: KnownWrites): string | null {
  if (state === undefined) return null;
  for (const [i, { key, value, revision }] of state.entries()) {
    const item = `the state @${from} has ${key} = ${value} @${revision}`;
    if (i > 0 && compareKeys(state[i - 1]!.key, key) >= 0) return `${item} behind ${state[i - 1]!.key}`;
    if (writes.writerOf(value)?.key !== key || !isInRange(key, run)) return `${item}, which nobody wrote there`;
    const newest = writes.newest(key, from);
    if (revision > from || revision < (newest?.revision ?? 0)) return `${item}, expected @${newest?.revision}`;
  }
  if (run.filter !== undefined) return null;
  for (const key of writes.keys.filter((each) => isInRange(each, run) && !state.some((item) => item.key === each))) {
    const newest = writes.newest(key, from);
    if (newest === undefined || newest.value === null || writes.mayBeGone(newest, Infinity)) continue;
    const end = leastEndOf(newest, writes);
    if (end === 0 || end > from) return `the state @${from} lacks ${key} = ${newest.value} @${newest.revision}`;
  }
  return null;
}

/** A put tells the millisecond of its end. Its `expire` tells the revision, if it has one. */
function withExpiry(event: Handled, i: number, all: readonly Handled[]): WatchedEvent {
  if (event.kind !== 'put') return event;
  if (event.expiresAtMs === 0) return { ...event, expiresAt: 0 };
  const next = all.find(({ key }, j) => j > i && key === event.key);
  const isTold = next?.kind === 'expire' && revisionToMs(next.revision) === event.expiresAtMs;
  return { ...event, expiresAt: isTold ? next.revision : readTimestampAtMs(event.expiresAtMs) };
}

function describe({ kind, key, revision }: FedChange): string {
  return `${kind} ${key} @${revision}`;
}
