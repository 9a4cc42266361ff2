import { DETOURS, FAILPOINTS, type Detour, type Failpoint, type FailpointWatcher } from '../../src/base/failpoints.ts';
import { Prng } from '../prng.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import type { PlannedFault } from './fault-plan.ts';
import type { Host } from './host.ts';
import type { Reached } from './reached.ts';
import type { SimCluster } from './sim-cluster.ts';
import { FAILPOINT_FAULTS, type FailpointFault, type FaultWorld } from './failpoint-faults.ts';

/** A failpoint at which this run repeatedly injects a fault, or a detour that the run forces. */
export type ArmedFailpoint = PlannedFault<Failpoint | Detour>;

const FAILPOINT_NAMES = Object.keys(FAILPOINTS) as Failpoint[];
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
export function drawArmedFailpoints(prng: Prng, firstNumber: number, durationMs: number): ArmedFailpoint[] {
  const names = new Set<Failpoint | Detour>();
  const count = prng.pick(COUNTS);
  while (names.size < count) names.add(prng.pick(FAILPOINT_NAMES));
  if (count > 0) for (const name of DETOUR_NAMES) if (prng.chance(DETOUR_SHARE)) names.add(name);
  return Array.from(names, (fault, i) => {
    return { number: firstNumber + i, atMs: 0, fault, durationMs, dice: prng.uint32() };
  });
}

/** Decides when an armed failpoint next injects its fault. */
interface Trigger {
  readonly prng: Prng;
  readonly inject: FailpointFault;
  readonly gapMs: number;
  readonly untilMs: number;
  nextMs: number;
  passesLeft: number;
}

/**
 * Injects faults at the armed failpoints. The counter `failpoint NAME` counts the passes of a failpoint, and
 * `fault at NAME` its faults.
 */
export class FailpointInjector implements FailpointWatcher {
  readonly #cluster: SimCluster;
  readonly #scheduler: Scheduler;
  readonly #reached: Reached;
  readonly #world: FaultWorld;
  readonly #triggers = new Map<Failpoint, Trigger>();
  readonly #detours = new Map<Detour, { readonly prng: Prng; readonly probability: number }>();
  /** The injected faults that are not undone yet. */
  readonly #activeFaults = new Set<Promise<void>>();

  constructor(cluster: SimCluster, scheduler: Scheduler, reached: Reached) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#reached = reached;
    this.#world = { cluster, scheduler };
  }

  /** Arms the failpoints. Resolves when they are disarmed again, and every fault is undone. */
  async run(plan: readonly ArmedFailpoint[]): Promise<void> {
    const count = plan.filter(({ fault }) => Object.hasOwn(FAILPOINTS, fault)).length;
    for (const armed of plan) this.#arm(armed, count);
    this.#cluster.hasFullQueues = this.#detours.has('peers-queue-full');
    const untilMs = Math.max(0, ...plan.map(({ atMs, durationMs }) => atMs + durationMs));
    await this.#scheduler.sleep(untilMs);
    this.#triggers.clear();
    this.#detours.clear();
    this.#cluster.hasFullQueues = false;
    await Promise.all(this.#activeFaults);
  }

  /** `count` is the number of armed failpoints. */
  #arm({ fault, durationMs, dice }: ArmedFailpoint, count: number): void {
    const prng = new Prng(dice);
    if (Object.hasOwn(DETOURS, fault)) {
      this.#detours.set(fault as Detour, { prng, probability: prng.pick(DETOUR_PROBABILITIES) });
      return;
    }
    const trigger: Trigger = {
      prng,
      inject: prng.pick(FAILPOINT_FAULTS),
      gapMs: prng.pick(GAPS_MS) * count,
      untilMs: this.#scheduler.nowMs + durationMs,
      nextMs: 0,
      passesLeft: 0,
    };
    this.#wait(trigger);
    this.#triggers.set(fault as Failpoint, trigger);
  }

  #wait(trigger: Trigger): void {
    const { prng, gapMs } = trigger;
    trigger.nextMs = this.#scheduler.nowMs - Math.log(1 - prng.unit()) * gapMs;
    trigger.passesLeft = prng.chance(0.5) ? 0 : prng.below(LONGEST_WAIT_PASSES);
  }

  passed(name: Failpoint): void {
    this.#reached.count(`failpoint ${name}`);
    const trigger = this.#triggers.get(name);
    if (trigger === undefined || this.#scheduler.nowMs < trigger.nextMs || trigger.passesLeft-- > 0) return;
    const host = this.#runningHost;
    if (host === undefined) return;
    this.#reached.count(`fault at ${name}`);
    const leftMs = Math.max(0, trigger.untilMs - this.#scheduler.nowMs);
    const undone = trigger.inject(this.#world, host, trigger.prng, leftMs);
    this.#activeFaults.add(undone);
    void undone.finally(() => this.#activeFaults.delete(undone));
    this.#wait(trigger);
  }

  takes(name: Detour): boolean {
    this.#reached.count(`failpoint ${name}`);
    const detour = this.#detours.get(name);
    if (detour === undefined || !detour.prng.chance(detour.probability)) return false;
    this.#reached.count(`fault at ${name}`);
    return true;
  }

  /** The node that has just reached a failpoint. Undefined if its process ended in the middle of the event. */
  get #runningHost(): Host | undefined {
    const { process } = this.#scheduler;
    return this.#cluster.hosts.find(({ machine }) => machine.events === process);
  }
}
