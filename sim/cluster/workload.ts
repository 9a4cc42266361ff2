import type { Prng } from '../prng.ts';
import type { FinalValue } from '../checkers/durability.ts';
import type { Call, Condition, Outcome } from '../checkers/operation.ts';
import { compareKeys } from '../checkers/scan.ts';
import {
  keysChanged,
  revisionsTold,
  type TransactionCall,
  type TransactionOutcome,
  type TransactionWrite,
} from '../checkers/transaction.ts';
import type { ClientHistory } from './client-history.ts';
import type { ClusterClient, ScanRange } from './cluster-client.ts';
import type { Reached } from './reached.ts';
import type { CallKind, WorkloadShape } from './swarm.ts';

type Bounds = readonly [startKey: string, endKey: string | null];

export interface WorkloadOptions {
  readonly prng: Prng;
  readonly shape: WorkloadShape;
  readonly history: ClientHistory;
  readonly reached: Reached;
  readonly sleep: (durationMs: number) => Promise<void>;
  readonly nowMs: () => number;
  /**
   * The least mean time between two calls of a client. It keeps the history short enough to check.
   * 0 by default.
   */
  readonly callEveryMs?: number;
  /** A marker at the end of every key, and in every third value. None by default. */
  readonly mark?: string;
}

/** After a call that failed a client waits up to this long, as a remote client would. */
const LONGEST_BACK_OFF_MS = 40;
/** The most calls that a client without pauses makes in a row. */
const LONGEST_BURST = 60;

/**
 * Some TTLs expire while clients still read their values. The last two never expire in a run, unless a node follows a
 * wrong clock.
 */
const TTLS_SECONDS = [0.005, 0.05, 0.5, 2, 60, 3600];

/** Calls that race with an expiry are sent within this time of it. A write takes about as long. */
const AROUND_MS = 12;
const MEETING_SHARE = 0.3;
/** With stale gets, this share of the races is a renewal just before the expiry. */
const RENEWAL_SHARE = 0.7;
const MAX_RENEWAL_READS = 18;
/** The longest TTL for whose expiry a client waits. */
const LONGEST_MEETING_MS = 500;

const MAX_TRANSACTION_KEYS = 5;

/** A stale read that reports more staleness than this was answered without a quorum. */
const OLD_MS = 500;

const LULL_EVERY_MS = 2500;
const LULL_MS = 1200;

/** The maximum number of revisions that are remembered for use in later calls. */
const REMEMBERED_REVISIONS = 50;

/** Clients that read and write the same few keys at once, each one call at a time. */
export class Workload {
  readonly #options: WorkloadOptions;
  readonly #keys: readonly string[];
  readonly #added: string[] = [];
  readonly #calls: readonly CallKind[];
  /** By key: the revision that some client saw last, 0 for absent. */
  readonly #seen = new Map<string, number>();
  readonly #revisions: number[] = [];
  #nextValue = 1;
  #isStopped = false;
  #failures = 0;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    const { mark = '' } = options;
    this.#keys = Array.from({ length: options.shape.keys }, (_, i) => anyKeyName(i) + mark).sort(compareKeys);
    this.#calls = [...options.shape.calls].flatMap(([kind, weight]) => Array.from({ length: weight }, () => kind));
  }

  /** All keys, including those from `addKey`. */
  get keys(): readonly string[] {
    return [...this.#keys, ...this.#added];
  }

  /** Adds a key that the clients' random calls do not use. */
  addKey(key: string): string {
    if (!this.#added.includes(key)) this.#added.push(key);
    return key;
  }

  /** Writes this key once more. Returns whether the write was acknowledged. */
  async write(number: number, client: ClusterClient, key: string): Promise<boolean> {
    if (this.#isStopped) return false;
    const value = this.#newValue();
    const outcome = await this.#call(number, key, { kind: 'put', value, condition: null }, () =>
      client.put(key, value, null),
    );
    return outcome.kind === 'written';
  }

  /** Reads this key. Returns whether the read was answered. */
  async read(number: number, client: ClusterClient, key: string): Promise<boolean> {
    const { kind } = await this.#call(number, key, { kind: 'get' }, () => client.get(key));
    return kind === 'found' || kind === 'absent';
  }

  /** Clients begin no more calls. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Runs one client until `stop`, or for this many calls. `number` tells clients apart. */
  async run(number: number, client: ClusterClient, calls = Infinity): Promise<void> {
    const { prng, shape, sleep, callEveryMs = 0 } = this.#options;
    let burst = prng.between(1, LONGEST_BURST);
    let startedMs = this.#options.nowMs();
    for (let i = 0, inBurst = 0; i < calls && !this.#isStopped; i++) {
      const failed = this.#failures;
      const isLull = shape.lulls && this.#options.nowMs() % LULL_EVERY_MS < LULL_MS;
      await this.#step(number, client, isLull ? 'get' : prng.pick(this.#calls));
      if (this.#failures > failed) await sleep(prng.unit() * LONGEST_BACK_OFF_MS);
      else if (shape.longestPauseMs > 0) await sleep(prng.unit() * shape.longestPauseMs);
      if (++inBurst < burst) continue;
      const early = burst * callEveryMs - (this.#options.nowMs() - startedMs);
      if (early > 0) await sleep(early);
      inBurst = 0;
      burst = prng.between(1, LONGEST_BURST);
      startedMs = this.#options.nowMs();
    }
  }

  /** One more call, of any kind. */
  async once(number: number, client: ClusterClient): Promise<void> {
    if (!this.#isStopped) await this.#step(number, client, this.#options.prng.pick(this.#calls));
  }

  /** Writes every key until all are written or the time is over. */
  async writeAll(client: ClusterClient, untilMs: number): Promise<boolean> {
    for (const key of this.keys) {
      while (!(await this.write(0, client, key))) {
        if (this.#options.nowMs() > untilMs) return false;
        await this.#options.sleep(LONGEST_BACK_OFF_MS);
      }
    }
    return true;
  }

  /**
   * Reads every key of the healed cluster until all are known. Undefined if `attempts` rounds are
   * not enough.
   */
  async readAll(client: ClusterClient, attempts: number): Promise<Map<string, FinalValue | null> | undefined> {
    const final = new Map<string, FinalValue | null>();
    for (let attempt = 0; attempt < attempts; attempt++) {
      for (const key of this.keys) {
        if (final.has(key)) continue;
        const outcome = await this.#call(0, key, { kind: 'get' }, () => client.get(key));
        if (outcome.kind === 'found') final.set(key, { value: outcome.value, revision: outcome.revision });
        if (outcome.kind === 'absent') final.set(key, null);
      }
      if (final.size === this.keys.length) return final;
      await this.#options.sleep(200);
    }
    return undefined;
  }

  async #step(number: number, client: ClusterClient, kind: CallKind): Promise<void> {
    const key = this.#anyKey();
    switch (kind) {
      case 'get':
        return void (await this.#call(number, key, { kind: 'get' }, () => client.get(key)));
      case 'stale-get':
        return this.#staleGet(number, client, key);
      case 'put':
        return this.#put(number, client, key, null);
      case 'conditional-put':
        return this.#put(number, client, key, this.#anyCondition(key));
      case 'delete':
        return this.#delete(number, client, key, null);
      case 'conditional-delete':
        return this.#delete(number, client, key, this.#anyCondition(key));
      case 'batch':
        return this.#batch(number, client);
      case 'scan':
        return this.#scan(number, client, null);
      case 'past-scan': {
        const { prng } = this.#options;
        return this.#scan(number, client, this.#revisions.length === 0 ? null : prng.pick(this.#revisions));
      }
      case 'transaction':
        return void (await this.#transact(number, client, this.#anyTransaction()));
      case 'dependent-write':
        return this.#dependentWrite(number, client);
      case 'read-transaction':
        return void (await this.#transact(number, client, this.#anyReadTransaction()));
    }
  }

  async #staleGet(number: number, client: ClusterClient, key: string): Promise<void> {
    const { history, reached } = this.#options;
    const started = history.beginStaleRead(number, key);
    const outcome = await client.staleGet(key);
    history.finishStaleRead(started, outcome);
    reached.count(`stale get ${outcome.kind}`);
    if (outcome.kind === 'failed') this.#failures++;
    else if (outcome.stalenessMs > OLD_MS) reached.count('stale gets of old data');
  }

  async #put(number: number, client: ClusterClient, key: string, condition: Condition | null): Promise<void> {
    const { prng, shape, nowMs } = this.#options;
    const value = this.#newValue();
    const ttl = this.#anyTtl();
    const { ttlMs = 0 } = ttl;
    const sentMs = nowMs();
    const outcome = await this.#call(number, key, { kind: 'put', value, condition, ...ttl }, () =>
      client.put(key, value, condition, ttlMs / 1000),
    );
    const endsSoon = ttlMs > 0 && ttlMs <= LONGEST_MEETING_MS;
    if (!endsSoon || outcome.kind !== 'written' || !prng.chance(MEETING_SHARE)) return;
    const isRenewed = shape.calls.has('stale-get') && sentMs + ttlMs > nowMs() && prng.chance(RENEWAL_SHARE);
    if (isRenewed) await this.#renewJustInTime(number, client, key, outcome.revision, sentMs + ttlMs);
    else await this.#meetEnd(number, client, key, outcome.revision, ttlMs);
  }

  #anyTtl(): { readonly ttlMs?: number } {
    const { prng, shape, reached } = this.#options;
    if (!prng.chance(shape.ttlShare)) return {};
    reached.count('puts with a ttl');
    return { ttlMs: prng.pick(TTLS_SECONDS) * 1000 };
  }

  /** Races with the expiry of a value: overwrites it on the condition that it still exists, and reads it. */
  async #meetEnd(number: number, client: ClusterClient, key: string, revision: number, ttlMs: number): Promise<void> {
    const { prng, sleep } = this.#options;
    const around = async (earliestMs: number, call: () => Promise<unknown>): Promise<void> => {
      await sleep(Math.max(0, ttlMs + earliestMs + prng.unit() * AROUND_MS));
      if (!this.#isStopped) await call();
    };
    const look = (): Promise<unknown> =>
      prng.chance(0.5)
        ? this.#scan(number, client, null)
        : this.#call(number, key, { kind: 'get' }, () => client.get(key));
    const condition: Condition = { kind: 'revision', revision };
    const value = this.#newValue();
    await Promise.all([
      around(-AROUND_MS, () =>
        this.#call(number, key, { kind: 'put', value, condition }, () => client.put(key, value, condition)),
      ),
      ...Array.from({ length: 4 }, () => around(-AROUND_MS / 2, look)),
    ]);
  }

  /** Overwrites a value just before it expires, and sends stale gets until that write is answered. */
  async #renewJustInTime(
    number: number,
    client: ClusterClient,
    key: string,
    revision: number,
    endMs: number,
  ): Promise<void> {
    const { prng, sleep, nowMs } = this.#options;
    await sleep(Math.max(0, endMs - nowMs() - (prng.unit() * AROUND_MS) / 4));
    if (this.#isStopped) return;
    const condition: Condition = { kind: 'revision', revision };
    const value = this.#newValue();
    const renewal = this.#call(number, key, { kind: 'put', value, condition }, () => client.put(key, value, condition));
    const calls: Promise<unknown>[] = [renewal];
    const isPendingAfter = (ms: number): Promise<boolean> =>
      Promise.race([renewal.then(() => false), sleep(ms).then(() => !this.#isStopped)]);
    for (let i = 0; i < MAX_RENEWAL_READS && (await isPendingAfter(1 + i)); i++) {
      // A linearizable get of an expired key starts a ReadIndex round, on which later stale gets rely.
      calls.push(i % 3 === 1 ? this.read(number, client, key) : this.#staleGet(number, client, key));
    }
    await Promise.all(calls);
  }

  async #delete(number: number, client: ClusterClient, key: string, condition: Condition | null): Promise<void> {
    // A key that has had a revision is unchanged since then exactly if it still has that revision.
    const upTo = condition?.kind === 'revision' && condition.revision === this.#seen.get(key) ? condition.revision : 0;
    await this.#call(number, key, { kind: 'delete', condition }, async () => {
      const asPage = upTo > 0 && this.#nextValue % 2 === 0 ? client.deleteUnchanged?.(key, upTo) : undefined;
      return (asPage && (await asPage)) ?? client.delete(key, condition);
    });
  }

  /** Each entry is recorded as an operation on its own key. The entries of a batch share their start and end times. */
  async #batch(number: number, client: ClusterClient): Promise<void> {
    const { shape, history } = this.#options;
    const entries = this.#someKeys(1, shape.longestBatch).map((key) => ({ key, value: this.#newValue() }));
    const started = entries.map(({ key, value }) =>
      history.begin(number, key, { kind: 'put', value, condition: null }),
    );
    const outcomes = await client.batch(entries);
    started.forEach((each, i) => {
      const outcome = outcomes[i] ?? { kind: 'unknown' };
      history.finish(each, outcome);
      this.#learn(each.subject.key, { kind: 'put', value: '', condition: null }, outcome);
    });
    this.#options.reached.count('batches');
  }

  async #scan(number: number, client: ClusterClient, at: number | null): Promise<void> {
    const { prng, history, reached } = this.#options;
    const [a, b] = [this.#anyKey(), this.#anyKey()].sort(compareKeys) as [string, string];
    const [startKey, endKey] = prng.chance(0.6)
      ? ['', null]
      : prng.pick<Bounds>([prefixOrRest(a), [a, b === a ? null : b]]);
    const range: ScanRange = { startKey, endKey, at, pageLimit: prng.pick([1, 3, 100]) };
    const started = history.beginScan(number, range);
    const outcome = await client.scan(range);
    history.finishScan(started, outcome);
    reached.count(outcome.kind === 'failed' ? 'scans failed' : at === null ? 'scans' : 'scans of the past');
    if (outcome.kind === 'snapshot') this.#remember(outcome.at);
  }

  /** Compares, reads and writes some keys. Most comparisons hold unless another client has written meanwhile. */
  #anyTransaction(): TransactionCall {
    const { prng } = this.#options;
    const compares: { key: string; revision: number }[] = [];
    const reads: string[] = [];
    const writes: TransactionWrite[] = [];
    for (const key of this.#someKeys(1, MAX_TRANSACTION_KEYS)) {
      const revision = this.#seen.get(key) ?? 0;
      const isCompared = prng.chance(0.6);
      const isWritten = prng.chance(0.6);
      if (isCompared) compares.push({ key, revision });
      if (isWritten) {
        const isDelete = isCompared && revision > 0 && prng.chance(0.2);
        writes.push(isDelete ? { key, value: null } : this.#anyWriteOf(key));
      }
      if ((!isCompared && !isWritten) || prng.chance(0.4)) reads.push(key);
    }
    return { compares, reads, writes };
  }

  #anyReadTransaction(): TransactionCall {
    const keys = this.#someKeys(1, MAX_TRANSACTION_KEYS);
    const compared = new Set(keys.filter(() => this.#options.prng.chance(0.3)));
    return {
      compares: [...compared].map((key) => ({ key, revision: this.#seen.get(key) ?? 0 })),
      reads: keys.filter((key) => !compared.has(key)),
      writes: [],
    };
  }

  /**
   * Reads some keys, then writes one of them if all are still the same: its new value depends on the
   * others.
   */
  async #dependentWrite(number: number, client: ClusterClient): Promise<void> {
    const keys = this.#someKeys(2, MAX_TRANSACTION_KEYS);
    const read = await this.#transact(number, client, { compares: [], reads: keys, writes: [] });
    if (read.kind !== 'committed' || this.#isStopped) return;
    const revisions = new Map(read.items.map(({ key, revision }) => [key, revision]));
    const compares = keys.map((key) => ({ key, revision: revisions.get(key) ?? 0 }));
    const writes = [this.#anyWriteOf(this.#options.prng.pick(keys))];
    await this.#transact(number, client, { compares, reads: [], writes });
  }

  async #transact(number: number, client: ClusterClient, call: TransactionCall): Promise<TransactionOutcome> {
    const { history, reached } = this.#options;
    const started = history.beginTransaction(number, call);
    const outcome = (await client.transact?.(call)) ?? { kind: 'failed' };
    history.finishTransaction(started, outcome);
    reached.count(`${call.writes.length === 0 ? 'read-only transaction' : 'transaction'} ${outcome.kind}`);
    if (outcome.kind === 'failed' || outcome.kind === 'unknown') {
      this.#failures++;
      return outcome;
    }
    for (const [key, revision] of revisionsTold(call, outcome)) this.#seen.set(key, revision);
    const deleted = new Set(call.writes.flatMap(({ key, value }) => (value === null ? [key] : [])));
    for (const key of keysChanged(call, outcome)) this.#seen.set(key, deleted.has(key) ? 0 : outcome.at);
    this.#remember(outcome.at);
    return outcome;
  }

  async #call(number: number, key: string, call: Call, ask: () => Promise<Outcome>): Promise<Outcome> {
    const started = this.#options.history.begin(number, key, call);
    const outcome = await ask();
    this.#options.history.finish(started, outcome);
    this.#learn(key, call, outcome);
    return outcome;
  }

  #learn(key: string, call: Call, outcome: Outcome): void {
    this.#options.reached.count(`${call.kind} ${outcome.kind}`);
    if (outcome.kind === 'failed' || outcome.kind === 'unknown') this.#failures++;
    if (outcome.kind === 'absent' || outcome.kind === 'nothing' || outcome.kind === 'deleted') this.#seen.set(key, 0);
    else if ('revision' in outcome) this.#seen.set(key, outcome.revision);
    if ('revision' in outcome && outcome.revision > 0) this.#remember(outcome.revision);
  }

  #remember(revision: number): void {
    this.#revisions.push(revision);
    if (this.#revisions.length > REMEMBERED_REVISIONS) this.#revisions.splice(this.#options.prng.below(10), 1);
  }

  #newValue(): string {
    const { prng, shape, mark = '' } = this.#options;
    const marked = mark !== '' && this.#nextValue % 3 === 0 ? `.${mark}` : '';
    const padding = shape.longestValueBytes > 0 && prng.chance(0.5) ? prng.below(shape.longestValueBytes) : 0;
    return `v${this.#nextValue++}${marked}${'.'.repeat(padding)}`;
  }

  #anyWriteOf(key: string): TransactionWrite {
    return { key, value: this.#newValue(), ...this.#anyTtl() };
  }

  /** Picks distinct keys. With few keys there may be fewer than `least`. */
  #someKeys(least: number, most: number): string[] {
    const count = this.#options.prng.between(least, most);
    return [...new Set(Array.from({ length: count }, () => this.#anyKey()))];
  }

  #anyKey(): string {
    const { prng, shape } = this.#options;
    return prng.chance(shape.hotShare) ? this.#keys[0]! : prng.pick(this.#keys);
  }

  /** Usually picks a condition that holds unless another client has written meanwhile. */
  #anyCondition(key: string): Condition {
    const { prng } = this.#options;
    const seen = this.#seen.get(key) ?? 0;
    if (prng.chance(0.1)) return { kind: 'present' };
    if (prng.chance(0.1) && this.#revisions.length > 0)
      return { kind: 'revision', revision: prng.pick(this.#revisions) };
    return seen === 0 ? { kind: 'absent' } : { kind: 'revision', revision: seen };
  }
}

/** The bounds of the key's longest prefix that the filters of tables contain, or else of all keys from this key on. */
function prefixOrRest(key: string): Bounds {
  const colon = key.lastIndexOf(':');
  return colon < 0 ? [key, null] : [`${key.slice(0, colon)}:`, `${key.slice(0, colon)};`];
}

/**
 * Some keys share a partition by their placement key. Some sort differently by bytes than by
 * UTF-16.
 */
function anyKeyName(i: number): string {
  switch (i % 5) {
    case 0:
      return `key:${i}`;
    case 1:
      return `order:{7}:${i}`;
    case 2:
      return `order:{7}:${i}:line`;
    case 3:
      return `\u{ff5e}${i}`;
    default:
      return `\u{1f600}${i}`;
  }
}
