import type { Prng } from '../../sim/prng.ts';
import { CairnClient, ClientError, ConflictError, type Transaction } from '../../src/client/index.ts';
import { ACCOUNTS, BANK_PREFIX, firstValues, KnownTransfers, LEDGERS, problemOf, type Ledger } from './bank-state.ts';
import type { NodePlace } from './cluster.ts';
import { sleep } from './system.ts';
import { ChaosViolation } from './violation.ts';

const READERS = 2;
/** Longer than a node takes to answer that the outcome is unknown. */
const ANSWER_LIMIT_MS = 4000;
const LONGEST_PAUSE_MS = 40;
const LARGEST_AMOUNT = 50;
/** Rule recovery-within-5-s, for keys that transactions had locked. */
const WRITTEN_LIMIT_MS = 5000;
const POLL_INTERVAL_MS = 10;
/** Events that are kept for the history of a failed run. */
const EVENTS = 5000;

/**
 * Clients move money between accounts in different partitions, and others read all accounts at one
 * instant. A transfer that took place in part, twice, or against what its client was told leaves
 * accounts and ledgers that do not match.
 */
export class Bank {
  transfers = 0;
  unknown = 0;
  /** Transfers that certainly did not take place. */
  failed = 0;
  /** How often all accounts were read at one instant, and were right. */
  reads = 0;
  /** The last transfers and reads. */
  readonly events: object[] = [];
  readonly #places: ReadonlyMap<string, Pick<NodePlace, 'host' | 'clientPort'>>;
  readonly #prng: Prng;
  readonly #refused: (reason: string) => void;
  /** Each begins with another node. */
  readonly #clients: readonly CairnClient[];
  readonly #known = LEDGERS.map(() => new KnownTransfers());
  /** The number of each mover's last transfer. */
  readonly #numbers = LEDGERS.map(() => 0);
  #isStopped = false;

  /** `refused` is told why calls fail, except for transfers that others were faster than. */
  constructor(
    places: ReadonlyMap<string, Pick<NodePlace, 'host' | 'clientPort'>>,
    prng: Prng,
    refused: (reason: string) => void,
  ) {
    this.#places = places;
    this.#prng = prng;
    this.#refused = refused;
    const endpoints = [...places.values()].map(({ host, clientPort }) => `${host}:${clientPort}`);
    this.#clients = endpoints.map((_, i) => {
      return new CairnClient({
        endpoints: [...endpoints.slice(i), ...endpoints.slice(0, i)],
        deadlineMs: ANSWER_LIMIT_MS,
        connectTimeoutMs: 1000,
        maxBackoffMs: 200,
        clientName: 'chaos-bank',
        // Without routing the nodes forward transactions.
        routing: i > 0,
      });
    });
  }

  /** Writes all accounts, unless they are there. */
  async open(): Promise<void> {
    const values = firstValues();
    for (;;) {
      try {
        return await this.#clients[0]!.transaction(async (tx) => {
          const found = await tx.getMany([...values.keys()]);
          if (found.every((entry) => entry === null)) for (const [key, value] of values) tx.put(key, value);
        });
      } catch (error) {
        this.#noted(error);
        await sleep(POLL_INTERVAL_MS);
      }
    }
  }

  /** Runs until `stop`; rejects with the first violation. */
  async run(): Promise<void> {
    this.#isStopped = false;
    const movers = LEDGERS.map((_, i) => this.#move(i));
    const readers = Array.from({ length: READERS }, (_, i) => this.#read(this.#clientOf(i)));
    try {
      await Promise.all([...movers, ...readers]);
    } finally {
      this.stop();
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  close(): Promise<unknown> {
    return Promise.all(this.#clients.map((client) => client.close()));
  }

  /**
   * Writes each account. Returns how long that took. Throws after 5 s: then a lock has outlived its
   * transaction.
   */
  async allWritten(): Promise<number> {
    const startedMs = performance.now();
    await Promise.all(ACCOUNTS.map((account) => this.#written(account)));
    return performance.now() - startedMs;
  }

  /** After `run`: reads all accounts through one node. Throws if a transfer was lost. */
  async readThrough(node: string): Promise<void> {
    const { host, clientPort } = this.#places.get(node)!;
    const client = new CairnClient({ endpoints: [`${host}:${clientPort}`], clientName: 'chaos-bank' });
    try {
      const values = await this.#readAll(client);
      for (const [i, key] of LEDGERS.entries()) this.#checkLedger(i, values.get(key) as Ledger);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      throw new ChaosViolation(`Rule recovery-within-5-s: no accounts through ${node} at the end: ${error.message}`);
    } finally {
      await client.close();
    }
  }

  get summary(): string {
    const { transfers, unknown, failed, reads } = this;
    return `${transfers} transfers between ${ACCOUNTS.length} accounts, ${unknown} unknown, ${failed} failed for sure; their sum was right ${reads} times`;
  }

  #clientOf(number: number): CairnClient {
    return this.#clients[number % this.#clients.length]!;
  }

  async #move(mover: number): Promise<void> {
    const prng = this.#prng.fork();
    const known = this.#known[mover]!;
    while (!this.#isStopped) {
      const number = ++this.#numbers[mover]!;
      const from = prng.below(ACCOUNTS.length);
      const to = (from + prng.between(1, ACCOUNTS.length - 1)) % ACCOUNTS.length;
      const transfer = { mover, number, from, to, most: prng.between(1, LARGEST_AMOUNT), first: prng.below(3) };
      const invoked = performance.now();
      let outcome = 'done';
      try {
        await this.#clientOf(mover).transaction((tx) => this.#transfer(tx, transfer));
        known.tookPlace(number);
        this.transfers++;
      } catch (error) {
        const failure = this.#noted(error);
        outcome = `${failure.outcome}: ${failure.message}`;
        if (failure.outcome === 'unknown') {
          known.isUnknown(number);
          this.unknown++;
        } else this.failed++;
      }
      this.#record({ ...transfer, outcome, invoked, returned: performance.now() });
      await sleep(prng.below(LONGEST_PAUSE_MS));
    }
  }

  async #transfer(tx: Transaction, { mover, number, from, to, most, first }: Transfer): Promise<void> {
    const [payer, payee, own] = [ACCOUNTS[from]!, ACCOUNTS[to]!, LEDGERS[mover]!];
    const keys = [payer, payee, own];
    // The partition of the first key decides the transaction, so each of them comes first at times.
    await tx.getMany([...keys.slice(first), ...keys.slice(0, first)]);
    const [paying, paid] = await tx.getMany<number>([payer, payee]);
    const ledger = await tx.get<Ledger>(own);
    if (!paying || !paid || !ledger)
      throw new ChaosViolation(`Rule answered-is-durable: one of ${keys.join(', ')} is missing`);
    this.#checkLedger(mover, ledger.value);
    const amount = Math.min(most, paying.value);
    tx.put(payer, paying.value - amount);
    tx.put(payee, paid.value + amount);
    tx.put(own, {
      last: number,
      added: ledger.value.added.map((sum, i) => sum + (i === to ? amount : i === from ? -amount : 0)),
    } satisfies Ledger);
  }

  async #read(client: CairnClient): Promise<void> {
    while (!this.#isStopped) {
      try {
        await this.#readAll(client);
        this.reads++;
      } catch (error) {
        this.#noted(error);
      }
      await sleep(this.#prng.below(LONGEST_PAUSE_MS));
    }
  }

  /** By key. Reads them with one request, or as a range. */
  async #readAll(client: CairnClient): Promise<ReadonlyMap<string, unknown>> {
    const answered = this.#known.map(({ last }) => last);
    const invoked = performance.now();
    const values = new Map<string, unknown>();
    if (this.#prng.chance(0.5)) {
      for await (const { key, value } of client.range({ prefix: BANK_PREFIX })) values.set(key, value);
    } else {
      const keys = [...ACCOUNTS, ...LEDGERS];
      for (const [i, entry] of (await client.getMany(keys)).entries()) if (entry) values.set(keys[i]!, entry.value);
    }
    this.#record({ answered, values: Object.fromEntries(values), invoked, returned: performance.now() });
    const problem = problemOf(values, answered);
    if (problem !== null) throw new ChaosViolation(`Rule reads-are-linearizable: ${problem}`);
    return values;
  }

  #checkLedger(mover: number, { last }: Ledger): void {
    const problem = this.#known[mover]!.problemOf(last);
    if (problem !== null) throw new ChaosViolation(`Rule timeout-means-unknown: ${LEDGERS[mover]} ${problem}`);
  }

  async #written(account: string): Promise<void> {
    let found = 'none';
    let isOver = false;
    const write = async (): Promise<void> => {
      while (!isOver) {
        try {
          // Writes the value that is there.
          await this.#clients[0]!.patch(account, []);
          isOver = true;
        } catch (error) {
          found = (error as Error).message;
          await sleep(POLL_INTERVAL_MS);
        }
      }
    };
    void write();
    // Counts pauses, as the checks of histories can keep this process busy for seconds.
    for (let waitedMs = 0; !isOver; waitedMs += POLL_INTERVAL_MS) {
      if (waitedMs >= WRITTEN_LIMIT_MS) {
        isOver = true;
        throw new ChaosViolation(
          `Rule no-lock-stays: no write to ${account} for ${WRITTEN_LIMIT_MS} ms after all partitions took writes; the last error: ${found}`,
        );
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }

  /** Errors of the client itself, and violations, are thrown again. */
  #noted(error: unknown): ClientError {
    if (!(error instanceof ClientError)) throw error;
    if (!(error instanceof ConflictError)) this.#refused(error.code);
    return error;
  }

  #record(event: object): void {
    this.events.push(event);
    if (this.events.length >= 2 * EVENTS) this.events.splice(0, EVENTS);
  }
}

/** Accounts are numbers in ACCOUNTS. */
interface Transfer {
  readonly mover: number;
  readonly number: number;
  readonly from: number;
  readonly to: number;
  /** If the account has less, all of it is moved. */
  readonly most: number;
  /** Which key it names first: that of `from`, that of `to`, or the ledger. */
  readonly first: number;
}
