import { CairnError } from '../../src/base/errors.ts';
import { prefixRange } from '../../src/base/key-ranges.ts';
import type { Prng } from '../prng.ts';
import type { Txn } from '../../src/database/commands/command.ts';
import { rangeCompareOf } from '../../src/database/commands/range-compare.ts';
import { withRetry } from '../../src/database/writes/idempotency/idempotency-keys.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import { deletionOf, write } from '../writing.ts';
import { OperatorCalls } from './operator-calls.ts';
import type { Reached } from './reached.ts';
import type { SimCluster } from './sim-cluster.ts';

const TIMEOUT_MS = 1_000;
const LONGEST_PAUSE_MS = 1_500;
/** The shared key turns busy after the first few of these have been sent. */
const REQUESTS_OF_BURST = 16;
const COPIES = 2;
const BURST_MS = 100;
const RELEASED_MS = 30_000;

export interface HotKeysOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly reached: Reached;
  /** In every second burst, each request also writes into a range that it compares. */
  readonly comparesRanges?: boolean;
}

/**
 * Clients that send bursts of transactions with keys in common, each of them twice, and check rule
 * decided-once. The key turns busy during the burst, so the copies of a request get different primary
 * partitions. The transactions delete absent keys, so that other checkers need not know them.
 */
export class HotKeys {
  readonly #options: HotKeysOptions;
  readonly #calls: OperatorCalls;
  /** The revisions that each request was answered with. */
  readonly #revisions = new Map<string, Set<number>>();
  #bursts = 0;
  #isStopped = false;
  #running: Promise<void> = Promise.resolve();

  constructor(options: HotKeysOptions) {
    this.#options = options;
    this.#calls = new OperatorCalls({ ...options, timeoutMs: TIMEOUT_MS });
  }

  start(): void {
    this.#running = this.#run();
  }

  /** Sends one burst, with sessions or with idempotency keys. */
  async burst(bySession: boolean): Promise<void> {
    const { scheduler, prng } = this.#options;
    const burst = this.#bursts++;
    const since = this.#options.comparesRanges === true && burst % 2 === 1 ? await this.#readTimestamp() : null;
    const sending = Array.from({ length: REQUESTS_OF_BURST * COPIES }, async (_, i) => {
      await scheduler.sleep(prng.unit() * BURST_MS);
      await this.#send(burst, i % REQUESTS_OF_BURST, bySession, i >= REQUESTS_OF_BURST, since);
    });
    await Promise.all(sending);
  }

  /** Throws if a request has taken place twice. */
  async check(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    for (const [name, revisions] of this.#revisions) {
      if (revisions.size === 1) continue;
      throw new InvariantViolation('decided-once', `transaction ${name} took place at ${[...revisions].join(' and ')}`);
    }
  }

  async #run(): Promise<void> {
    const { scheduler, prng } = this.#options;
    while (!this.#isStopped) {
      await scheduler.sleep(prng.unit() * LONGEST_PAUSE_MS);
      await this.burst(prng.chance(0.5));
    }
  }

  #readTimestamp(): Promise<number | null> {
    return this.#calls.ask(async ({ service }) => (await service.multiGet([], { at: 0, everywhere: true })).revision);
  }

  async #send(
    burst: number,
    slot: number,
    bySession: boolean,
    isRepeated: boolean,
    since: number | null,
  ): Promise<void> {
    const name = `hot-${burst}-${slot}`;
    // The placement key sends all transactions to one leader, which counts the uses of the shared key. Some have a
    // third key.
    const keys = [`{cold-${burst}}${slot}`, ...(slot % 4 === 0 ? [name] : []), `hot-${burst}`];
    // With three shared keys, as with the counters of a shop, the transactions wait at their coordinator.
    if (burst % 3 === 2) keys.push(`hot-${burst}-a`, `hot-${burst}-b`);
    // Until the shared key turns busy, the primary partition is that of all rivals, and often has none of the keys.
    if (since !== null) keys.push(`${name}:item`);
    // Both copies must get the same kind of name, even if a split lies between them.
    const { foundingPartitions } = this.#options.cluster.lineage;
    const answer = await this.#calls.ask(async ({ service }) => {
      const success = keys.map((key) => ({ ...deletionOf(service.partitionCount, key), condition: null }));
      const compares = since === null ? [] : [rangeCompareOf(prefixRange(`${name}:`), since, service.partitionCount)];
      const txn: Txn = { kind: 'txn', compares, success, failure: [] };
      // In one partition, a first attempt that changes nothing leaves no record of its session.
      const isSpread = new Set(keys.map((key) => deletionOf(foundingPartitions, key).key.partition)).size > 1;
      if (!bySession || !isSpread) return write(service, withRetry(txn, name));
      const client = 'hot-keys'.padEnd(16);
      return write(service, { ...txn, retry: { by: 'session', client, slot, sequence: burst + 1, isRepeated } });
    });
    if (answer === null || answer instanceof CairnError) return;
    const known = this.#revisions.get(name);
    if (known !== undefined) this.#options.reached.count('transactions with a hot key answered twice');
    this.#revisions.set(name, (known ?? new Set<number>()).add(answer.revision));
  }
}

/** Call this when all clients have stopped. A latch that has leaked would block its key's transactions for ever. */
export async function checkTxnQueuesIdle({ hosts }: SimCluster, scheduler: Scheduler): Promise<void> {
  const busyHost = (): string | undefined =>
    hosts.find(({ running }) => running?.node.transactions.coordinator.queue.isIdle === false)?.name;
  if (await scheduler.runUntil(() => busyHost() === undefined, RELEASED_MS)) return;
  throw new InvariantViolation('transactions-wait-in-order', `a transaction has not left the queue of ${busyHost()}`);
}
