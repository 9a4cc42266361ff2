import type { Prng } from '../../../sim/prng.ts';
import { CairnClient, DeadlineError, UnavailableError, type ClientError } from '../../../src/client/index.ts';
import { sleep } from '../system.ts';
import { ChaosViolation } from '../violation.ts';
import { ACCOUNTS, RECEIPT_PREFIX, type Account, type Receipt } from './ledger.ts';
import { waitFor } from '../wait-for.ts';

/** Between two transfers of a teller, so that the nodes have CPU time left. */
const PAUSE_MS = 40;
const MAX_AMOUNT = 100;

/**
 * An application that moves money, with one TypeScript client that has its default options. A forced
 * promotion loses the records of repeated writes, so a transfer depends on the absence of its receipt.
 * That makes it safe to repeat until it is acknowledged.
 */
export class Tellers {
  /** The revision of each acknowledged transfer, by the key of its receipt. */
  readonly acknowledged = new Map<string, number>();
  /** How often a call has failed, by the code of its error. */
  readonly failures = new Map<string, number>();
  lastFailure = 'none';
  readonly #prng: Prng;
  readonly #count: number;
  readonly #acknowledgedAtMs: number[] = [];
  /** The revision of the last acknowledged change of each account. No later read may be older. */
  #newest = new Map<string, number>();
  #begun = 0;
  #isRunning = false;

  constructor(prng: Prng, count: number) {
    this.#prng = prng;
    this.#count = count;
  }

  /** Transfers money with a new client while `step` runs. Each transfer has ended when this resolves. */
  async during<Result>(endpoints: string[], token: string, step: () => Promise<Result>): Promise<Result> {
    const client = new CairnClient({ endpoints, token, tls: false });
    this.#isRunning = true;
    try {
      const working = Promise.all(Array.from({ length: this.#count }, () => this.#work(client)));
      const [result] = await Promise.all([step().finally(() => (this.#isRunning = false)), working]);
      return result;
    } finally {
      this.#isRunning = false;
      await client.close();
    }
  }

  /** Waits until so many further transfers are acknowledged. */
  async make(count: number): Promise<void> {
    const before = this.acknowledged.size;
    await waitFor(`${count} transfers are acknowledged`, () => {
      const made = this.acknowledged.size - before;
      return made >= count ? null : `${made}; the last failure: ${this.lastFailure}`;
    });
  }

  /** The longest time without an acknowledgement that has ended after `sinceMs`. */
  longestPauseMs(sinceMs: number): number {
    const times = this.#acknowledgedAtMs;
    return times.reduce((longest, ms, i) => (ms > sinceMs ? Math.max(longest, ms - (times[i - 1] ?? ms)) : longest), 0);
  }

  /** A forced promotion takes accounts back to earlier revisions. */
  allowOlderReads(): void {
    this.#newest = new Map();
  }

  async #work(client: CairnClient): Promise<void> {
    while (this.#isRunning) {
      const from = this.#prng.pick(ACCOUNTS);
      const to = this.#prng.pick(ACCOUNTS.filter((account) => account !== from));
      const [key, receipt] = [
        `${RECEIPT_PREFIX}${this.#begun++}`,
        { from, to, amount: 1 + this.#prng.below(MAX_AMOUNT) },
      ];
      await waitFor(`${key} is acknowledged`, () => this.#attempt(client, key, receipt));
      await sleep(PAUSE_MS);
    }
  }

  /** Null when the transfer is acknowledged, otherwise why it is not. */
  async #attempt(client: CairnClient, key: string, receipt: Receipt): Promise<string | null> {
    try {
      const revision = await this.#transfer(client, key, receipt);
      if (revision === null) return 'a conflict';
      this.acknowledged.set(key, revision);
      this.#acknowledgedAtMs.push(performance.now());
      for (const account of [receipt.from, receipt.to]) {
        this.#newest.set(account, Math.max(revision, this.#newest.get(account) ?? 0));
      }
      return null;
    } catch (error) {
      if (!isPassing(error)) throw error;
      this.failures.set(error.code, (this.failures.get(error.code) ?? 0) + 1);
      return (this.lastFailure = `${error.code}: ${error.message}`);
    }
  }

  /** The revision of the transfer, also if an earlier attempt has made it. Null after a conflict. */
  async #transfer(client: CairnClient, key: string, receipt: Receipt): Promise<number | null> {
    const [from, to] = await Promise.all([this.#read(client, receipt.from), this.#read(client, receipt.to)]);
    const { succeeded, revision, results } = await client.txn({
      compare: [
        { key, exists: false },
        { key: receipt.from, revision: from.revision },
        { key: receipt.to, revision: to.revision },
      ],
      success: [
        { put: key, value: receipt },
        { put: receipt.from, value: { balance: from.balance - receipt.amount } },
        { put: receipt.to, value: { balance: to.balance + receipt.amount } },
      ],
      failure: [{ get: key }],
    });
    return succeeded ? revision : (results[0]?.revision ?? null);
  }

  async #read(client: CairnClient, account: string): Promise<Account & { readonly revision: number }> {
    const known = this.#newest;
    const newest = known.get(account) ?? 0;
    const entry = await client.get<Account>(account);
    if (entry !== null && (entry.revision >= newest || known !== this.#newest)) {
      return { ...entry.value, revision: entry.revision };
    }
    throw new ChaosViolation(
      `Rule reads-are-linearizable: expected ${account} at the revision ${newest} or later, found ${entry?.revision ?? 'no value'}`,
    );
  }
}

/** Whether an application must expect this error while a cluster is away. */
export function isPassing(error: unknown): error is ClientError {
  return error instanceof UnavailableError || error instanceof DeadlineError;
}
