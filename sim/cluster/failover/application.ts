import type { BinaryClient } from '../../../src/client/client.ts';
import { sleep } from '../../../src/ports/backoff.ts';
import type { Clock } from '../../../src/ports/clock.ts';

const ROUND_MS = 100;
/** How long a stopped application waits for the last change of its watch. */
const MAX_WATCH_ROUNDS = 150;

/** A program that calls at a fixed rate, watches its own counter, and holds a lock. It records what goes wrong. */
export class Application {
  readonly name: string;
  readonly problems: string[] = [];
  /** The longest time of each kind of call. For the watch, the time from an increment's call to its event. */
  readonly slowestMs: Map<string, number> = new Map();
  readonly #client: BinaryClient;
  readonly #watcher: BinaryClient;
  readonly #clock: Clock;
  readonly #pending: Promise<void>[] = [];
  /** When each increment was called. */
  readonly #incrementedMs: number[] = [];
  readonly #stopped = new AbortController();
  #watchedCount = 0;
  #running: Promise<unknown> = Promise.resolve();

  /** With a `watcher` of its own, no call reveals that the watch's node has failed. */
  constructor(name: string, client: BinaryClient, clock: Clock, watcher: BinaryClient = client) {
    this.#watcher = watcher;
    this.name = name;
    this.#client = client;
    this.#clock = clock;
  }

  /** The lock is lost if a renewal waits for about half of its ttl. `onRound` may make further calls. */
  async start(ttlSeconds: number, onRound?: (round: number) => void): Promise<void> {
    const { revision } = await this.#client.put(`${this.name}:count`, 0);
    void this.#watch(revision).catch((error: Error) => this.#note(`the watch has ended: ${error.message}`));
    const working = this.#client.lock(this.name, { ttlSeconds }, async ({ signal }) => {
      for (let round = 0; !this.#stopped.signal.aborted; round++) {
        this.#round(round);
        onRound?.(round);
        await sleep(this.#clock, ROUND_MS);
      }
      if (signal.aborted) this.#note('the lock was lost');
    });
    this.#running = working.catch((error: Error) => this.#note(`the lock has failed: ${error.message}`));
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#running;
    await Promise.all(this.#pending);
    const count = (await this.#client.get<number>(`${this.name}:count`))?.value;
    const { length } = this.#incrementedMs;
    // A late change counts as a long wait, and not as a skipped change.
    for (let round = 0; round < MAX_WATCH_ROUNDS && this.#watchedCount < length; round++)
      await sleep(this.#clock, ROUND_MS);
    await sleep(this.#clock, 2000);
    if (count !== length) this.#note(`${length} increments have made ${count}`);
    if (this.#watchedCount !== length) this.#note(`the watch has seen ${this.#watchedCount} of ${length} increments`);
    this.#watchedCount = -1;
    await Promise.all([this.#client.close(), this.#watcher.close()]);
  }

  #round(round: number): void {
    const client = this.#client;
    const key = `${this.name}:${round}`;
    this.#incrementedMs.push(this.#clock.monotonicMs());
    this.call('increment', client.increment(`${this.name}:count`));
    this.call('put', client.put(key, round));
    this.call('get', client.get(key));
    if (round % 5 !== 0) return;
    this.call('range', client.rangePage({ prefix: `${key}:` }));
    const writing = client.transaction(async (tx) => {
      await tx.get(`${key}:a`);
      for (const name of 'abc') tx.put(`${key}:${name}`, round);
    });
    this.call('transaction', writing);
  }

  /** Records the call's duration or its failure. `stop` waits for the call. */
  call(kind: string, call: Promise<unknown>): void {
    const beganMs = this.#clock.monotonicMs();
    this.#pending.push(
      call.then(
        () => this.#took(kind, beganMs),
        (error: Error) => this.#note(`a ${kind} has failed: ${error.message}`),
      ),
    );
  }

  async #watch(since: number): Promise<void> {
    for await (const { value } of this.#watcher.watch<number>({ key: `${this.name}:count`, since })) {
      if (value !== ++this.#watchedCount) this.#note(`the watch has got ${value} as change ${this.#watchedCount}`);
      this.#took('watch', this.#incrementedMs[this.#watchedCount - 1] ?? 0);
    }
  }

  #took(kind: string, beganMs: number): void {
    const tookMs = Math.round(this.#clock.monotonicMs() - beganMs);
    this.slowestMs.set(kind, Math.max(tookMs, this.slowestMs.get(kind) ?? 0));
  }

  #note(problem: string): void {
    if (this.#watchedCount >= 0) this.problems.push(problem);
  }
}
