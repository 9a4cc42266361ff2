import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { CairnClient } from '../../src/client/index.ts';
import { until } from '../integration/data-directory.ts';
import type { Nodes } from './nodes.ts';
import { LATER } from './stored-state.ts';
import { send } from './write-data.ts';

const PREFIX = `${LATER}load:`;
/** They lie in several partitions. */
const COUNTERS = ['a', 'b', 'c', 'd'].map((name) => `${LATER}counter:${name}`);
/** The load leaves most of the processor to the nodes that start. */
const PAUSE_MS = 100;

interface Put {
  readonly key: string;
  readonly value: unknown;
  readonly revision: number;
}

/**
 * Programs that go on while nodes restart. With each client one writes new keys and reads them back,
 * one watches these keys, and one holds a lock. One more sends transactions with an Idempotency-Key.
 * No call may fail.
 */
export class CheckedLoad {
  readonly #nodes: Nodes;
  readonly #clients: readonly CairnClient[];
  readonly #answered: Put[] = [];
  /** What each watch has told. */
  readonly #told: Put[][];
  /** How many writes of each writer were answered. The last one sends the transactions. */
  readonly #counts: number[];
  readonly #writers: Promise<void>[];
  readonly #watches: Promise<void>[];
  readonly #endOfWatches = new AbortController();
  readonly #endOfWrites = new AbortController();
  #failure: { readonly error: unknown } | null = null;

  /** The watches begin after the revision `since`. */
  constructor(nodes: Nodes, clients: readonly CairnClient[], since: number) {
    this.#nodes = nodes;
    this.#clients = clients;
    this.#told = clients.map(() => []);
    this.#counts = [...clients.map(() => 0), 0];
    const note = (work: Promise<void>): Promise<void> =>
      work.catch((error: unknown) => {
        if (!this.#endOfWatches.signal.aborted) this.#failure ??= { error };
      });
    this.#writers = [...clients.map((client, i) => this.#putUnderLock(client, i)), this.#increment()].map(note);
    this.#watches = clients.map((client, i) => note(this.#watch(client, this.#told[i]!, since)));
  }

  /** Resolves when each writer has had some more answers. */
  async goesOn(): Promise<void> {
    const wanted = this.#counts.map((count) => count + 5);
    await this.#until('all writers go on', () => this.#counts.every((count, i) => count >= wanted[i]!));
  }

  /** Ends the writes. Each answered one must be stored once, and each watch must have told it once, in order. */
  async finish(): Promise<void> {
    this.#endOfWrites.abort();
    await Promise.all(this.#writers);
    const last = { key: `${PREFIX}last`, value: 0 };
    this.#answered.push({ ...last, ...(await this.#clients[0]!.put(last.key, last.value)) });
    await this.#until('the watches are at the end', () => this.#told.every((told) => told.at(-1)?.key === last.key));
    const expected = byKey(this.#answered);
    for (const told of this.#told) {
      assert.deepEqual(byKey(told), expected);
      assert.ok(told.every(({ revision }, i) => i === 0 || revision >= told[i - 1]!.revision));
    }
    assert.deepEqual(await readPuts(this.#clients[0]!), expected);
    await this.checkValues(this.#clients[0]!);
  }

  /** Without revisions, so it holds for a restored backup too. */
  async checkValues(client: CairnClient): Promise<void> {
    const pairs = (puts: Put[]): unknown[] => puts.map(({ key, value }) => [key, value]);
    assert.deepEqual(pairs(await readPuts(client)), pairs(byKey(this.#answered)));
    for (const counter of await client.getMany(COUNTERS)) assert.equal(counter?.value, this.#counts.at(-1));
  }

  get lastRevision(): number {
    return this.#answered.at(-1)!.revision;
  }

  async close(): Promise<void> {
    this.#endOfWrites.abort();
    this.#endOfWatches.abort();
    await Promise.all([...this.#writers, ...this.#watches]);
  }

  #until(what: string, holds: () => boolean): Promise<void> {
    return until(what, () => {
      if (this.#failure !== null) throw this.#failure.error;
      return holds();
    });
  }

  #putUnderLock(client: CairnClient, writer: number): Promise<void> {
    return client.lock(`${LATER}${writer}`, { ttlSeconds: 3600 }, async (lock) => {
      for (let value = 0; !this.#endOfWrites.signal.aborted; await pause(PAUSE_MS)) {
        const key = `${PREFIX}${writer}:${value}`;
        const { revision } = await client.put(key, value, { ifAbsent: true, ...(value % 2 && { ttlSeconds: 86_400 }) });
        this.#answered.push({ key, value, revision });
        assert.equal((await client.get(key))?.revision, revision);
        this.#counts[writer] = ++value;
      }
      assert.equal((await client.get(lock.key))?.revision, lock.token);
    });
  }

  async #increment(): Promise<void> {
    const body = { success: COUNTERS.map((key) => ({ op: 'increment', key })) };
    for (let count = 1; !this.#endOfWrites.signal.aborted; await pause(PAUSE_MS)) {
      const answer = await send(this.#nodes, { method: 'POST', path: '/kv/txn', key: `count-${count}`, body });
      for (const { value } of (answer as { results: { value: number }[] }).results) assert.equal(value, count);
      this.#counts[this.#clients.length] = count++;
    }
  }

  async #watch(client: CairnClient, told: Put[], since: number): Promise<void> {
    const events = client.watch({ prefix: PREFIX, since, signal: this.#endOfWatches.signal });
    for await (const { key, value, revision } of events) told.push({ key, value, revision });
  }
}

async function readPuts(client: CairnClient): Promise<Put[]> {
  const puts = [];
  for await (const { key, value, revision } of client.range({ prefix: PREFIX })) puts.push({ key, value, revision });
  return puts;
}

function byKey(puts: readonly Put[]): Put[] {
  return puts.toSorted((a, b) => (a.key < b.key ? -1 : 1));
}
