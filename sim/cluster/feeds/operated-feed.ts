import type { Prng } from '../../prng.ts';
import type { Identity } from '../../../src/database/access/identity.ts';
import { CairnError, type ErrorCode } from '../../../src/base/errors.ts';
import type { Feeds } from '../../../src/streams/feeds/feeds.ts';
import type { FeedStatus } from '../../../src/streams/feeds/status.ts';
import type { FeedFolder } from '../../checkers/feed-files.ts';
import type { FedBatch, FeedRun, FeedStart } from '../../checkers/feeds.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { compareKeys } from '../../checkers/scan.ts';
import { never, type Scheduler } from '../../ports/scheduler.ts';
import type { Oracle } from '../features/oracle.ts';
import { OperatorCalls } from '../operator-calls.ts';
import { ADMINISTRATOR, type SimCluster } from '../sim-cluster.ts';
import { filesOf, messageOf } from './fed-json.ts';
import { GONE, type Receiver } from './receivers.ts';

const TIMEOUT_MS = 1500;
const RETRY_MS = 50;

export interface FeedShape {
  readonly name: string;
  /** The prefix must be ASCII. */
  readonly prefix: string;
  readonly maxBytes: number;
  readonly hasFiles?: boolean;
  readonly prev?: boolean;
  readonly filter?: string;
}

export interface FeedWorldOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly oracle: Oracle;
  /** As in `AttachOptions`. */
  readonly slowness: number;
}

export interface OperatedFeedOptions extends FeedWorldOptions {
  readonly shape: FeedShape;
  readonly address: string;
  readonly receiver: Receiver;
}

/** What has been observed of one run of a feed. A run may deliver before the operator's call returns. */
interface Seen {
  readonly batches: FedBatch[];
  claimed: number;
}

/**
 * One feed from its creation to its deletion: the calls of its operator, one at a time, and what its
 * receiver got. Each call is repeated until it has an answer, so it is known where each run begins.
 */
export class OperatedFeed {
  readonly shape: FeedShape;
  /** If true, no further call of the operator is sent or completes. */
  isAbandoned = false;
  readonly #options: OperatedFeedOptions;
  readonly #calls: OperatorCalls;
  /** The start of each run, beginning with run 1. */
  readonly #starts: Pick<FeedRun, 'start' | 'invoked' | 'returned'>[] = [];
  /** An unanswered call that may have started runs. It stays pending if its cluster has become a mirror. */
  #pending: Pick<FeedRun, 'start' | 'invoked'> | null = null;
  readonly #seen = new Map<number, Seen>();
  /** When the operator began the last call that has resumed the feed. */
  #resumedMs = -Infinity;

  constructor(options: OperatedFeedOptions) {
    this.#options = options;
    this.shape = options.shape;
    this.#calls = new OperatorCalls({ ...options, timeoutMs: TIMEOUT_MS * options.slowness });
    options.receiver.onMessage = (body) => this.#receive(body);
  }

  /** The highest checkpoint that a node has reported for the newest run. */
  get reach(): number {
    return this.#seenOf(this.#starts.length).claimed;
  }

  /** The runs of a feed that delivers to a webhook. */
  get runs(): FeedRun[] {
    const { name, hasFiles, filter } = this.shape;
    if (hasFiles === true) return [];
    const starts = [...this.#starts];
    const lastRun = Math.max(0, ...this.#seen.keys());
    while (starts.length < lastRun) {
      if (this.#pending === null)
        throw new InvariantViolation('feeds-are-fenced', `nobody began run ${lastRun} of ${name}`);
      starts.push({ ...this.#pending, returned: Infinity });
    }
    return starts.map((start, i) => ({
      name: `${this.#options.address}, run ${i + 1}`,
      ...this.#range,
      ...(filter !== undefined && { filter }),
      ...start,
      ...this.#seenOf(i + 1),
    }));
  }

  /** Null for a webhook. */
  get folder(): FeedFolder | null {
    const { address, receiver } = this.#options;
    const start = this.#starts[0]?.start;
    if (this.shape.hasFiles !== true || start?.kind !== 'now') return null;
    const files = filesOf(receiver.files, this.#isChecked);
    return { name: address, ...this.#range, since: start.latest, files, claimed: this.reach };
  }

  hear({ run, revision }: FeedStatus): void {
    const seen = this.#seenOf(run);
    seen.claimed = Math.max(seen.claimed, revision);
  }

  async create(initial: boolean): Promise<void> {
    const { name, prefix, maxBytes, hasFiles, prev, filter } = this.shape;
    const { address, oracle } = this.#options;
    const sink = hasFiles === true ? { type: 'files', address } : { type: 'webhook', url: address };
    const invoked = oracle.point();
    this.#pending = { start: initial ? { kind: 'initial' } : { kind: 'now', latest: Infinity }, invoked };
    const request = { prefix, maxBytes, prev, filter, initial, sink };
    const { status } = (await this.#insist((feeds, by) => feeds.put(by, name, request)))!;
    this.#begun(status, initial ? { kind: 'initial' } : { kind: 'now', latest: status.revision }, invoked);
  }

  /** Rule feeds-are-fenced: throws if a 410 from before the last resume has paused the feed. */
  async status(): Promise<FeedStatus> {
    const status = (await this.#insist((feeds) => feeds.get(this.shape.name)))!;
    if (status.state === 'paused' && status.error === GONE && this.#options.receiver.goneMs < this.#resumedMs) {
      throw new InvariantViolation('feeds-are-fenced', `${status.name} is paused by a 410 from before it was resumed`);
    }
    return status;
  }

  async pause(): Promise<void> {
    await this.#insist((feeds, by) => feeds.pause(by, this.shape.name));
  }

  /** Resolves with false if the history is gone. */
  async resume(): Promise<boolean> {
    const startedMs = this.#options.scheduler.nowMs;
    const status = await this.#insist((feeds, by) => feeds.resume(by, this.shape.name), 'history_gone');
    if (status !== null) this.#resumedMs = startedMs;
    return status !== null;
  }

  /** Starts a new run after this revision, or with an initial snapshot. Resolves with false if the history is gone. */
  async replay(since: number | 'initial'): Promise<boolean> {
    const invoked = this.#options.oracle.point();
    const start: FeedStart = since === 'initial' ? { kind: 'initial' } : { kind: 'since', revision: since };
    this.#pending = { start, invoked };
    const request = since === 'initial' ? { initial: true } : { since };
    const status = await this.#insist((feeds, by) => feeds.resume(by, this.shape.name, request), 'history_gone');
    // An unanswered attempt may still start a run, but not after the feed's definition has changed.
    const last = status ?? (await this.resize(this.shape.maxBytes));
    this.#begun(last, start, invoked);
    return status !== null;
  }

  async resize(maxBytes: number): Promise<FeedStatus> {
    return (await this.#insist((feeds, by) => feeds.put(by, this.shape.name, { maxBytes })))!.status;
  }

  async delete(): Promise<void> {
    await this.#insist((feeds, by) => feeds.delete(by, this.shape.name).then(() => true), 'name_not_found');
  }

  get #range(): Pick<FeedRun, 'startKey' | 'endKey'> {
    const { prefix } = this.shape;
    if (prefix === '') return { startKey: '', endKey: null };
    return {
      startKey: prefix,
      endKey: prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1),
    };
  }

  readonly #isChecked = (key: string): boolean => compareKeys(key, this.#options.cluster.rangeStart('')) >= 0;

  /** A request that was repeated may have begun several runs. */
  #begun({ run }: FeedStatus, start: FeedStart, invoked: number): void {
    const returned = this.#options.oracle.point();
    this.#pending = null;
    while (this.#starts.length < run) this.#starts.push({ start, invoked, returned });
  }

  #seenOf(run: number): Seen {
    const seen = this.#seen.get(run) ?? { batches: [], claimed: 0 };
    this.#seen.set(run, seen);
    return seen;
  }

  #receive(body: string): void {
    const { reached } = this.#options.cluster;
    const { run, revision, changes } = messageOf(body, this.shape.prev === true, this.#isChecked);
    const { batches, claimed } = this.#seenOf(run);
    if (revision < (batches.at(-1)?.revision ?? 0)) reached.count('batches of feeds that came after later ones');
    for (const { kind } of changes) reached.count(`feed sent ${kind}`);
    batches.push({ revision, changes, claimedBefore: claimed });
  }

  /** Asks until a node answers. Resolves with null if that answer is the `refusal`. */
  async #insist<T>(call: (feeds: Feeds, by: Identity | null) => Promise<T>, refusal?: ErrorCode): Promise<T | null> {
    while (!this.isAbandoned) {
      const answer = await this.#calls.ask(async ({ feeds, access: { known } }) => {
        try {
          return { result: await call(feeds!, known.isEnabled ? known.ofUser(ADMINISTRATOR) : null) };
        } catch (error) {
          if (error instanceof CairnError && error.code === refusal) return { result: null };
          throw error;
        }
      });
      if (answer !== null) return answer.result;
      await this.#calls.settled();
      await this.#options.scheduler.sleep(RETRY_MS * this.#options.slowness);
    }
    return never();
  }
}
