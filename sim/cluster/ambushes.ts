import { DETOURS, FAILPOINTS, type Detour, type Failpoint, type FailpointWatcher } from '../../src/base/failpoints.js';
import { Prng } from '../prng.js';
import type { Scheduler } from '../ports/scheduler.js';
import type { PlannedFault } from './fault-plan.js';
import type { Host } from './host.js';
import type { Reached } from './reached.js';
import type { SimCluster } from './sim-cluster.js';
import { STRIKES, type Strike, type StrikeWorld } from './strikes.js';

/** A failpoint at which this run repeatedly injects a fault, or a detour that the run forces. */
export type Ambush = PlannedFault<Failpoint | Detour>;

const PLACE_NAMES = Object.keys(FAILPOINTS) as Failpoint[];
const DETOUR_NAMES = Object.keys(DETOURS) as Detour[];
/** How many failpoints a run arms. Some runs arm none, so that the other faults are also tested alone. */
const COUNTS = [0, 4, 10, 25];
const DETOUR_SHARE = 0.3;
/** The mean time between two injected faults of a run, if nodes reach the armed failpoints constantly. */
const GAPS_MS = [100, 300, 1000];
/** A fault that is due skips up to this many passes of its failpoint, so that it does not always hit the first pass. */
const LONGEST_WAIT_PASSES = 30;
const DETOUR_PROBABILITIES = [0.01, 0.1, 0.5];

/** Chooses the armed failpoints of one run, numbered from `firstNumber`. */
export function drawAmbushes(prng: Prng, firstNumber: number, durationMs: number): Ambush[] {
  const names = new Set<Failpoint | Detour>();
  const count = prng.pick(COUNTS);
  while (names.size < count) names.add(prng.pick(PLACE_NAMES));
  if (count > 0) for (const name of DETOUR_NAMES) if (prng.chance(DETOUR_SHARE)) names.add(name);
  return Array.from(names, (fault, i) => {
    return { number: firstNumber + i, atMs: 0, fault, durationMs, dice: prng.uint32() };
  });
}

interface PlacedAmbush {
  readonly prng: Prng;
  readonly strike: Strike;
  readonly gapMs: number;
  readonly untilMs: number;
  nextMs: number;
  passesLeft: number;
}

/** Counts the failpoints that nodes pass, and injects faults at the armed failpoints. */
export class Ambushes implements FailpointWatcher {
  readonly #cluster: SimCluster;
  readonly #scheduler: Scheduler;
  readonly #reached: Reached;
  readonly #world: StrikeWorld;
  readonly #places = new Map<Failpoint, PlacedAmbush>();
  readonly #detours = new Map<Detour, { readonly prng: Prng; readonly probability: number }>();
  /** The injected faults that are not undone yet. */
  readonly #striking = new Set<Promise<void>>();

  constructor(cluster: SimCluster, scheduler: Scheduler, reached: Reached) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#reached = reached;
    this.#world = { cluster, scheduler };
  }

  /** Arms the failpoints. Resolves when they are disarmed again, and every fault is undone. */
  async run(plan: readonly Ambush[]): Promise<void> {
    const places = plan.filter(({ fault }) => Object.hasOwn(FAILPOINTS, fault)).length;
    for (const ambush of plan) this.#place(ambush, places);
    this.#cluster.hasFullQueues = this.#detours.has('peers-queue-full');
    const untilMs = Math.max(0, ...plan.map(({ atMs, durationMs }) => atMs + durationMs));
    await this.#scheduler.sleep(untilMs);
    this.#places.clear();
    this.#detours.clear();
    this.#cluster.hasFullQueues = false;
    await Promise.all(this.#striking);
  }

  /** `count` is the number of armed failpoints. */
  #place({ fault, durationMs, dice }: Ambush, count: number): void {
    const prng = new Prng(dice);
    if (Object.hasOwn(DETOURS, fault)) {
      this.#detours.set(fault as Detour, { prng, probability: prng.pick(DETOUR_PROBABILITIES) });
      return;
    }
    const ambush: PlacedAmbush = {
      prng,
      strike: prng.pick(STRIKES),
      gapMs: prng.pick(GAPS_MS) * count,
      untilMs: this.#scheduler.nowMs + durationMs,
      nextMs: 0,
      passesLeft: 0,
    };
    this.#wait(ambush);
    this.#places.set(fault as Failpoint, ambush);
  }

  #wait(ambush: PlacedAmbush): void {
    const { prng, gapMs } = ambush;
    ambush.nextMs = this.#scheduler.nowMs - Math.log(1 - prng.unit()) * gapMs;
    ambush.passesLeft = prng.chance(0.5) ? 0 : prng.below(LONGEST_WAIT_PASSES);
  }

  passed(name: Failpoint): void {
    this.#reached.count(`place ${name}`);
    const ambush = this.#places.get(name);
    if (ambush === undefined || this.#scheduler.nowMs < ambush.nextMs || ambush.passesLeft-- > 0) return;
    const host = this.#runningHost;
    if (host === undefined) return;
    this.#reached.count(`struck ${name}`);
    const leftMs = Math.max(0, ambush.untilMs - this.#scheduler.nowMs);
    const striking = ambush.strike(this.#world, host, ambush.prng, leftMs);
    this.#striking.add(striking);
    void striking.finally(() => this.#striking.delete(striking));
    this.#wait(ambush);
  }

  takes(name: Detour): boolean {
    this.#reached.count(`place ${name}`);
    const ambush = this.#detours.get(name);
    if (ambush === undefined || !ambush.prng.chance(ambush.probability)) return false;
    this.#reached.count(`struck ${name}`);
    return true;
  }

  /** The node that has just reached a failpoint. Undefined if its process ended in the middle of the event. */
  get #runningHost(): Host | undefined {
    const { process } = this.#scheduler;
    return this.#cluster.hosts.find(({ machine }) => machine.events === process);
  }
}
