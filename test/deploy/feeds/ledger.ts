import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { CairnClient } from '../../../src/client/index.ts';
import { TIMEOUT_MS, until } from '../../integration/data-directory.ts';
import type { Change } from './arrivals.ts';

export const PREFIX = 'orders/';
const WRITERS = 4;
/** So few that every key has many versions, which a compaction would drop. */
const KEYS_OF_WRITER = 5;
const PAUSE_MS = 50;

/**
 * Clients that put, delete and commit transactions, and the record of what they were answered. Each
 * has keys of its own, and sends a write again until it has an answer. So the record is complete.
 */
export class Ledger {
  /** The revision of the newest change. */
  newest = 0;
  readonly #written: Change[] = [];
  readonly #client: CairnClient;
  readonly #running: Promise<unknown>;
  #failure: unknown = null;
  #isStopped = false;

  constructor(endpoints: readonly string[]) {
    this.#client = new CairnClient({ endpoints: [...endpoints], deadlineMs: TIMEOUT_MS });
    const writers = Array.from({ length: WRITERS }, (_, writer) => this.#write(writer));
    this.#running = Promise.all(writers).catch((error: unknown) => (this.#failure = error));
  }

  /** Waits for so many more changes, and resolves with the revision of the newest. */
  async more(count: number): Promise<number> {
    const wanted = this.#written.length + count;
    await until(`${count} more changes are written`, () => {
      assert.ifError(this.#failure);
      return this.#written.length >= wanted;
    });
    return this.newest;
  }

  /** Resolves when the last writes have their answers. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    assert.ifError(this.#failure);
  }

  close(): Promise<void> {
    this.#isStopped = true;
    return this.#client.close();
  }

  /** Asserts that these are the changes that were written, each of them once. */
  assertSame(sink: string, arrived: readonly Change[]): void {
    const textOf = ({ key, value, revision }: Change): string => `${key} = ${value} @${revision}`;
    const [written, found] = [new Set(this.#written.map(textOf)), new Set(arrived.map(textOf))];
    const missing = [...written].filter((text) => !found.has(text)).slice(0, 5);
    const invented = [...found].filter((text) => !written.has(text)).slice(0, 5);
    const expected = { sink, missing: [], invented: [], count: written.size };
    assert.deepEqual({ sink, missing, invented, count: arrived.length }, expected);
  }

  async #write(writer: number): Promise<void> {
    const client = this.#client;
    const keyOf = (i: number): string => `${PREFIX}${writer}/${i % KEYS_OF_WRITER}`;
    for (let i = 0; !this.#isStopped; i++) {
      const value = `${writer}-${i}-${'x'.repeat(i % 200)}`;
      const keys = [keyOf(i), keyOf(i + 1), keyOf(i + 2)];
      const success = keys.map((put) => ({ put, value }));
      this.#record(keys, value, (await client.txn({ success })).revision);
      this.#record([keyOf(i)], `${value}!`, (await client.put(keyOf(i), `${value}!`)).revision);
      this.#record([keyOf(i + 1)], null, (await client.txn({ success: [{ delete: keyOf(i + 1) }] })).revision);
      // A key that no feed of the prefix may send.
      await client.put(`other/${writer}`, value);
      await sleep(PAUSE_MS);
    }
  }

  #record(keys: readonly string[], value: string | null, revision: number): void {
    for (const key of keys) this.#written.push({ key, value, revision });
    this.newest = Math.max(this.newest, revision);
  }
}
