// A split passes each of its failpoints only a few times, so the random faults at armed failpoints would rarely hit it.
// These faults wait until a split gets to their step.

import type { Failpoint } from '../../../src/base/failpoints.ts';
import { Prng } from '../../prng.ts';
import {
  cutOff,
  exit,
  loseAllPower,
  losePower,
  losePowerSoon,
  pause,
  type FailpointFault,
  type FaultWorld,
} from '../failpoint-faults.ts';
import type { PlannedFault } from '../fault-plan.ts';

/** The longest time until a fault is undone. */
const UNDONE_MS = 1000;
/** Most steps are passed by several nodes, and a fault need not hit the first. */
const SKIPPED_PASSES = [0, 0, 0, 1, 2];

const anyNodeLosesPower: FailpointFault = async (world, _host, prng, leftMs) => {
  const host = prng.pick(world.cluster.hosts);
  if (!host.isDown) await losePower(world, host, prng, leftMs);
};

export const STEP_FAULTS = {
  'crash of one node': [exit, losePower],
  'crash of all nodes': [loseAllPower],
  'other fault': [losePowerSoon, anyNodeLosesPower, pause, cutOff],
} as const satisfies Record<string, readonly FailpointFault[]>;

export type StepFault = keyof typeof STEP_FAULTS;

interface Armed {
  readonly failpoint: Failpoint;
  readonly kind: StepFault;
  readonly prng: Prng;
  passesLeft: number;
}

export class SplitFaults {
  readonly #world: FaultWorld;
  #armed: Armed[] = [];
  readonly #injected: Promise<void>[] = [];

  constructor(world: FaultWorld) {
    this.#world = world;
  }

  armPlanned({ fault, dice }: PlannedFault<Failpoint>): void {
    const prng = new Prng(dice);
    this.arm(fault, prng.pick(Object.keys(STEP_FAULTS) as StepFault[]), prng, prng.pick(SKIPPED_PASSES));
  }

  arm(failpoint: Failpoint, kind: StepFault, prng: Prng, skippedPasses = 0): void {
    this.#armed.push({ failpoint, kind, prng, passesLeft: skippedPasses });
  }

  /** Call it for each failpoint that any node passes. */
  passed(name: Failpoint): void {
    const armed = this.#armed.find(({ failpoint }) => failpoint === name);
    if (armed === undefined) return;
    const { cluster, scheduler } = this.#world;
    const host = cluster.hosts.find(({ machine }) => machine.events === scheduler.process);
    if (host === undefined || armed.passesLeft-- > 0) return;
    const { kind, prng } = armed;
    this.#armed = this.#armed.filter((each) => each !== armed);
    cluster.reached.count(`${kind} at ${name}`);
    this.#injected.push(prng.pick<FailpointFault>(STEP_FAULTS[kind])(this.#world, host, prng, UNDONE_MS));
  }

  /** Resolves when all faults are undone. No further fault follows. */
  async end(): Promise<void> {
    this.#armed = [];
    await Promise.all(this.#injected);
  }
}
