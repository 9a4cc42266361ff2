import type { Prng } from '../../sim/prng.ts';
import { checkDurability, type FinalValue } from '../../sim/checkers/durability.ts';
import { byKey, UndecidedError } from '../../sim/checkers/linearizability.ts';
import type { Operation } from '../../sim/checkers/operation.ts';
import { checkHistory } from '../../sim/cluster/check-history.ts';
import { ClientHistory } from '../../sim/cluster/client-history.ts';
import type { ClusterClient } from '../../sim/cluster/cluster-client.ts';
import { Reached } from '../../sim/cluster/reached.ts';
import type { CallKind, WorkloadShape } from '../../sim/cluster/swarm.ts';
import { Workload } from '../../sim/cluster/workload.ts';
import { sleep } from './system.ts';
import { ChaosViolation } from './violation.ts';
import { ChaosWatcher, type Follow } from './watcher.ts';

/** Rounds of reading, 200 ms apart, until every key of a generation is known. */
const READ_ROUNDS = 600;

/** One generation's keys as they were read at its end, and the writes that may yet take place. */
export interface RestOfGeneration {
  readonly prefix: string;
  readonly operations: readonly Operation[];
}

export type Verdict = 'checked' | 'undecided';

/**
 * Some keys for some seconds, and all calls to them. Then other keys take their place, so that the
 * history to check stays short in a run of any length: the check takes longer with more operations,
 * above all with unanswered ones.
 */
export class Generation {
  readonly prefix: string;
  readonly history: ClientHistory;
  readonly #workload: Workload;
  readonly #reached = new Reached();
  readonly #lives: Promise<void>[] = [];
  readonly #watchers: ChaosWatcher[] = [];

  constructor(number: number, prng: Prng, hasScans: boolean) {
    this.prefix = `g${number}/`;
    this.history = new ClientHistory(() => performance.now());
    this.#workload = new Workload({
      prng: prng.fork(),
      shape: drawShape(prng, hasScans),
      history: this.history,
      reached: this.#reached,
      sleep,
      nowMs: () => performance.now(),
    });
  }

  /** Has a client follow the keys. */
  watch(client: number, follow: Follow): void {
    this.#watchers.push(new ChaosWatcher(client, this.prefix, follow));
  }

  begin(client: number, asked: ClusterClient): void {
    this.#lives.push(this.#workload.run(client, asked));
  }

  /**
   * Ends the calls, reads every key, and checks all. Throws the HistoryViolation of the simulator's
   * checkers.
   */
  async finish(reader: ClusterClient): Promise<{ readonly verdict: Verdict; readonly rest: RestOfGeneration }> {
    this.#workload.stop();
    await Promise.all(this.#lives);
    const final = await this.#workload.readAll(reader, READ_ROUNDS);
    if (final === undefined) {
      throw new ChaosViolation(
        `Rule recovery-within-5-s: not all keys of ${this.prefix} could be read within ${READ_ROUNDS / 5} s`,
      );
    }
    const newest = Math.max(0, ...[...final.values()].map((value) => value?.revision ?? 0));
    for (const watcher of this.#watchers) {
      if (!(await watcher.finish(newest))) {
        throw new ChaosViolation(`Rule watches-miss-nothing: a watch of ${this.prefix} does not tell the last write`);
      }
      this.history.watches.push(...watcher.stories);
    }
    let verdict: Verdict = 'checked';
    try {
      checkHistory(this.history, final);
    } catch (error) {
      if (!(error instanceof UndecidedError)) throw error;
      verdict = 'undecided';
    }
    return { verdict, rest: { prefix: this.prefix, operations: restOf(this.history.operations, final) } };
  }
}

function drawShape(prng: Prng, hasScans: boolean): WorkloadShape {
  const calls = new Map<CallKind, number>([
    ['get', 4],
    ['stale-get', 2],
    ['put', 4],
    ['conditional-put', 3],
    ['delete', 1],
    ['conditional-delete', 1],
    ['batch', 1],
  ]);
  if (hasScans) calls.set('scan', 2).set('past-scan', 1);
  return {
    clients: 0,
    keys: prng.pick([4, 8, 12]),
    calls,
    hotShare: prng.pick([0, 0.2, 0.5]),
    longestPauseMs: 40,
    lulls: false,
    longestBatch: 4,
    longestValueBytes: prng.pick([0, 100, 4000]),
    ttlShare: 0,
  };
}

/** What later reads must show: the value that was found, or a write without an answer. */
function restOf(operations: readonly Operation[], final: ReadonlyMap<string, FinalValue | null>): Operation[] {
  const open = operations.filter(({ call, outcome }) => call.kind !== 'get' && outcome.kind === 'unknown');
  const found = [...final].map(([key, value], i): Operation => {
    const base = { id: -i, client: 0, key, invoked: 0, returned: 1 };
    if (value === null) return { ...base, call: { kind: 'get' }, outcome: { kind: 'absent' } };
    const call = { kind: 'put', value: value.value, condition: null } as const;
    return { ...base, call, outcome: { kind: 'written', revision: value.revision } };
  });
  return [...found, ...open.filter(({ call }) => call.kind === 'delete' || !isFinal(call, final))];
}

/** An unanswered write whose value was found took place, and does not take place again. */
function isFinal(call: Operation['call'], final: ReadonlyMap<string, FinalValue | null>): boolean {
  return call.kind === 'put' && [...final.values()].some((found) => found?.value === call.value);
}

/** The keys of one read that got an answer, and those that got none. */
export interface ReadCounts {
  told: number;
  untold: number;
}

const READS_AT_ONCE = 8;

/**
 * Reads the keys of an earlier generation again, through one client. Keys without an answer are
 * counted, as a node with a damaged disk may refuse some. Throws if a write was lost.
 */
export async function readAgain(
  { prefix, operations }: RestOfGeneration,
  client: ClusterClient,
  attempts: number,
  isOver: () => boolean,
): Promise<ReadCounts> {
  const final = new Map<string, FinalValue | null>();
  const keys = [...byKey(operations).keys()];
  let next = 0;
  let asked = 0;
  const read = async (): Promise<void> => {
    for (let key = keys[next++]; key !== undefined && !isOver(); key = keys[next++]) {
      asked++;
      for (let attempt = 1; attempt <= attempts; attempt++) {
        const outcome = await client.get(prefix + key);
        if (outcome.kind === 'found') final.set(key, { value: outcome.value, revision: outcome.revision });
        if (outcome.kind === 'absent') final.set(key, null);
        if (final.has(key)) break;
        if (attempt < attempts) await sleep(100);
      }
    }
  };
  await Promise.all(Array.from({ length: READS_AT_ONCE }, read));
  const [lost] = checkDurability(
    operations.filter(({ key }) => final.has(key)),
    final,
  );
  if (lost !== undefined) throw new ChaosViolation(`Rule answered-is-durable: ${prefix}${lost.message}`);
  return { told: final.size, untold: asked - final.size };
}
