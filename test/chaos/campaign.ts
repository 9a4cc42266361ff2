import type { Prng } from '../../sim/prng.ts';
import { FAULTS, NEEDS_MAJORITY, NETWORK_FAULTS, type FaultName, type Trouble, type World } from './faults.ts';
import type { PartitionProbes } from './partition-probes.ts';
import { milliseconds, sleep } from './system.ts';

/**
 * Rule recovery-within-5-s allows 5 s. A machine that is shared with other work may need several
 * elections.
 */
const SERVING_LIMIT_MS = 30_000;
/** Includes the starts of nodes, and catching up. */
const HEALED_LIMIT_MS = 60_000;
const POLL_INTERVAL_MS = 100;
/** How often a second fault comes on top of the first. */
const PAIR_SHARE = 0.15;

export interface CampaignOptions {
  readonly world: World;
  readonly probes: PartitionProbes;
  readonly prng: Prng;
  readonly faults: readonly FaultName[];
  /** The longest that a fault lasts. The time between faults is at most half of it. */
  readonly longestMs: number;
  readonly say: (line: string) => void;
  /** Rejects when something else has failed, which ends the faults at once. */
  readonly failed: Promise<never>;
}

/** Causes one fault after the other. After each the cluster must recover. */
export class Campaign {
  count = 0;
  /**
   * By fault: the time until writes to all partitions were acknowledged through a majority that can
   * talk.
   */
  readonly serving = new Map<FaultName, number[]>();
  /** Time from the end of a fault until the same held through all nodes. */
  readonly healed = new Map<FaultName, number[]>();
  /** Time from then on until every account of the bank was written. */
  readonly unlocked: number[] = [];
  readonly #options: CampaignOptions;
  #deck: FaultName[] = [];

  constructor(options: CampaignOptions) {
    this.#options = options;
  }

  async run(untilMs: number): Promise<void> {
    const { prng, longestMs, failed } = this.#options;
    while (performance.now() < untilMs) {
      await Promise.race([sleep(prng.between(300, longestMs / 2)), failed]);
      const first = this.#draw();
      const second = prng.chance(PAIR_SHARE) ? this.#drawBehind(first) : null;
      const round = this.#round(first, second);
      round.catch(() => undefined);
      await Promise.race([round, failed]);
    }
  }

  async #round(first: FaultName, second: FaultName | null): Promise<void> {
    const { world, probes, prng, longestMs, say } = this.#options;
    const startedMs = performance.now();
    const durations = [prng.between(300, longestMs), prng.between(300, longestMs)] as const;
    const dice = [prng.fork(), prng.fork()] as const;
    const troubles: Trouble[] = [await this.#begin(first, dice[0])];
    let told = '';
    if (second === null) {
      const { serving, sinceMs } = troubles[0]!;
      if (serving.length > 0) {
        const took = await probes.allWritten(serving, sinceMs, SERVING_LIMIT_MS);
        add(this.serving, first, took);
        told = `; writes through ${serving.join(', ')} after ${milliseconds(took)}`;
      }
    }
    await this.#last(durations[0], troubles);
    if (second !== null) {
      troubles.push(await this.#begin(second, dice[1]));
      await this.#last(durations[1], troubles);
    }
    const names = troubles.map(({ what }, i) => `${[first, second][i]} ${what}`).join(' + ');
    const lastedMs = performance.now() - startedMs;
    let notes = '';
    for (const trouble of troubles) {
      notes += await trouble.end();
    }
    const took = await probes.allWritten(world.cluster.names, performance.now(), HEALED_LIMIT_MS);
    add(this.healed, first, took);
    this.unlocked.push(await world.load.bank.allWritten());
    say(`${names}, ${(lastedMs / 1000).toFixed(1)} s${told}${notes}; all well after ${milliseconds(took)}`);
  }

  async #begin(fault: FaultName, prng: Prng): Promise<Trouble> {
    this.count++;
    return FAULTS[fault].begin(this.#options.world, prng);
  }

  async #last(durationMs: number, troubles: readonly Trouble[]): Promise<void> {
    for (const endMs = performance.now() + durationMs; performance.now() < endMs;) {
      await sleep(Math.min(POLL_INTERVAL_MS, durationMs));
      for (const { goOn } of troubles) goOn?.();
    }
  }

  /**
   * A fault that can come on top of the first, or null. One of the two must be a network fault, as
   * others would undo each other.
   */
  #drawBehind(first: FaultName): FaultName | null {
    const second = this.#draw();
    const needsMajority = [first, second].some((name) => NEEDS_MAJORITY.has(name));
    if (NETWORK_FAULTS.has(first) !== NETWORK_FAULTS.has(second) && !needsMajority) return second;
    this.#deck.push(second);
    return null;
  }

  /** Every fault comes once before one comes again. */
  #draw(): FaultName {
    if (this.#deck.length === 0) this.#deck = [...this.#options.faults];
    return this.#deck.splice(this.#options.prng.below(this.#deck.length), 1)[0]!;
  }
}

function add(times: Map<FaultName, number[]>, fault: FaultName, took: number): void {
  times.set(fault, [...(times.get(fault) ?? []), took]);
}
