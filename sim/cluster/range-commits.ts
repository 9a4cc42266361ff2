import { CairnError } from '../../src/base/errors.ts';
import { ETCD_KEYS } from '../../src/base/etcd-keys.ts';
import { immediateSuccessor, prefixRange, type KeyRange } from '../../src/base/key-ranges.ts';
import type { Txn } from '../../src/database/commands/command.ts';
import { rangeCompareOf } from '../../src/database/commands/range-compare.ts';
import { isWithin, TXN_SPEC } from '../../src/database/commands/txn.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import { checkPhantoms, type ComparedRange } from '../checkers/phantoms.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import type { Prng } from '../prng.ts';
import { deletionOf, write } from '../writing.ts';
import { CommittedRows } from './committed-rows.ts';
import { OperatorCalls } from './operator-calls.ts';
import { RangeRivals } from './range-rivals.ts';
import type { Reached } from './reached.ts';
import type { SimCluster } from './sim-cluster.ts';

const TIMEOUT_MS = 1_000;
const CLIENTS = 2;

export interface RangeCommitsOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly reached: Reached;
  /** The keys that other clients write. */
  readonly keys: readonly string[];
  readonly longestPauseMs: number;
}

/**
 * Clients that read a range of the other clients' keys, and then commit a transaction that depends on the range. The
 * transactions delete absent keys, so that other checkers need not know them. Create it before the cluster starts.
 */
export class RangeCommits {
  readonly #options: RangeCommitsOptions;
  readonly #calls: OperatorCalls;
  readonly #rows: CommittedRows;
  readonly #answers: ComparedRange[] = [];
  #isStopped = false;
  #running: Promise<unknown> = Promise.resolve();

  constructor(options: RangeCommitsOptions) {
    this.#options = options;
    this.#calls = new OperatorCalls({ ...options, timeoutMs: TIMEOUT_MS });
    this.#rows = new CommittedRows(options.cluster);
  }

  start(): void {
    this.#running = Promise.all(Array.from({ length: CLIENTS }, () => this.#run()));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Call it when all intents are resolved. */
  check(): void {
    checkPhantoms(this.#answers, this.#rows.all());
  }

  /** Call it without faults, and after `check`. */
  checkRivals(): Promise<void> {
    return new RangeRivals(this.#options).check();
  }

  async #run(): Promise<void> {
    const { scheduler, prng, longestPauseMs } = this.#options;
    while (!this.#isStopped) {
      await scheduler.sleep(prng.unit() * longestPauseMs);
      const range = this.#anyRange();
      const since = await this.#calls.ask(async ({ service }) => {
        const scan = await service.openScan({ ...range, at: 0, reverse: false, keysOnly: true });
        scan.close();
        return scan.revision;
      });
      // Only a function that takes some time lets keys expire.
      if (prng.chance(0.3)) await scheduler.sleep(prng.unit() * longestPauseMs);
      if (since !== null) await this.#commit(range, since);
    }
  }

  async #commit(range: KeyRange, since: number): Promise<void> {
    const { prng, reached } = this.#options;
    const inside = Buffer.concat([range.startKey, Buffer.from('\x01absent')]);
    const keys = prng.pick([[], [inside], [inside], [`absent:${since % 7}`], [inside, `absent:${since % 7}`]]);
    let layout = '';
    const answer = await this.#calls.ask(({ service }) => {
      const { partitionCount } = service;
      const success = keys.map((key) => deletionOf(partitionCount, key));
      const txn: Txn = { kind: 'txn', compares: [rangeCompareOf(range, since, partitionCount)], success, failure: [] };
      layout = isWithin(txn, TXN_SPEC.partition(txn)) ? 'one partition' : 'several partitions';
      return write(service, txn);
    });
    if (answer instanceof CairnError && answer.message.includes('in the future'))
      throw new InvariantViolation('compared-ranges-stay', `a leader's clock is below a read: ${answer.message}`);
    if (answer === null || answer instanceof CairnError) return;
    const { revision, succeeded = false } = answer;
    reached.count(`ranges in ${layout} found ${succeeded ? 'unchanged' : 'changed'}`);
    const [startKey, endKey] = [latin1Of(range.startKey), range.endKey && latin1Of(range.endKey)];
    this.#answers.push({ startKey, endKey, since, revision, succeeded });
  }

  /** Narrow ranges are more often unchanged, and only a comparison that holds can hide a phantom. */
  #anyRange(): KeyRange {
    const { prng, keys } = this.#options;
    const key = prng.pick([...keys]);
    const [a, b] = [Buffer.from(key), Buffer.from(prng.pick([...keys]))].sort(Buffer.compare);
    const oneKey = { startKey: Buffer.from(key), endKey: immediateSuccessor(Buffer.from(key)) };
    const folder = prefixRange(key.slice(0, key.lastIndexOf(':') + 1) || key);
    const wide = prng.pick([ETCD_KEYS, { startKey: a!, endKey: null }]);
    return prng.pick([oneKey, oneKey, prefixRange(key), folder, { startKey: a!, endKey: b! }, wide]);
  }
}

function latin1Of(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}
