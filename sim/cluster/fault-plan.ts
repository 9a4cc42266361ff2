import type { Prng } from '../prng.ts';
import type { Fault, Swarm } from './swarm.ts';

/** One fault of a run. The plan is a list, so that a failing run shrinks by leaving some out. */
export interface PlannedFault<Kind extends string = string> {
  readonly number: number;
  readonly atMs: number;
  readonly fault: Kind;
  /** How long until it is undone: a restart, a heal, a resume. */
  readonly durationMs: number;
  /** Seeds the fault's choices, so that they don't depend on other faults being left out. */
  readonly dice: number;
}

const SHORT_MS = 50;
/** Upper bounds for the duration of a fault. Some faults are shorter than an election, and most are longer. */
const SCALES_MS = [SHORT_MS, 500, 3000, 10_000];
/** If faults are more frequent than this, long faults would leave no node available. */
const OFTEN_MS = 200;
const SCALES_OF_MANY_MS = [SHORT_MS, 200, 1000];

/** This fault is planned first, because it lasts as long as all the others together. */
const LONGEST: Fault = 'long-pause';

/** The faults in the first `durationMs` of a run, in order of time. All are undone by then. */
export function drawFaultPlan(
  prng: Prng,
  { faults, faultEveryMs }: Pick<Swarm, 'faults' | 'faultEveryMs'>,
  durationMs: number,
): PlannedFault<Fault>[] {
  const kinds = [...faults];
  const plan: PlannedFault<Fault>[] = [];
  if (kinds.length === 0) return plan;
  let atMs = 0;
  for (let number = 1; ; number++) {
    atMs += -Math.log(1 - prng.unit()) * faultEveryMs;
    const longestMs = durationMs - atMs;
    if (longestMs <= SHORT_MS) return plan;
    const scaleMs = prng.pick(faultEveryMs < OFTEN_MS ? SCALES_OF_MANY_MS : SCALES_MS);
    const lastsMs = Math.min(longestMs, prng.unit() * scaleMs);
    const fault = number === 1 && faults.has(LONGEST) ? LONGEST : prng.pick(kinds);
    plan.push({ number, atMs, fault, durationMs: lastsMs, dice: prng.uint32() });
  }
}
