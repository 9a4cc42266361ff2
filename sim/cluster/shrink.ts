import { runSeed } from './campaign.ts';
import { MIRROR_FAULTS_MS } from './mirrors/run-mirrors.ts';
import { FAULTS_MS, type RunResult } from './run.ts';

export interface Shrunk {
  /** The smallest failing run that was found. */
  readonly result: RunResult;
  readonly only: ReadonlySet<number>;
  readonly untilMs: number;
  readonly runs: number;
}

/**
 * Looks for fewer faults and a shorter time with which the seed still fails, in any way, until
 * `isOver`. Each attempt is a whole run, as a fault that is left out changes all that follows.
 */
export async function shrink(failed: RunResult, isOver: () => boolean): Promise<Shrunk> {
  let best = failed;
  const { seed, features, swarm } = failed;
  const wholeMs = features.mirrors ? MIRROR_FAULTS_MS : FAULTS_MS;
  let untilMs = wholeMs;
  let runs = 0;
  const attempt = async (plan: RunResult['plan'], until: number): Promise<boolean> => {
    runs++;
    const result = await runSeed({ seed, features, partitions: swarm.groups, only: numbers(plan), untilMs: until });
    if (result.failure === null) return false;
    best = result;
    untilMs = until;
    return true;
  };
  // Faults after the violation cannot have caused it, unless it was detected only at the end.
  for (const share of [0.1, 0.25, 0.5, 0.75]) {
    if (isOver() || (await attempt(best.plan, wholeMs * share))) break;
  }
  if (best.plan.length > 0 && !isOver()) await attempt([], untilMs);
  for (
    let size = Math.ceil(best.plan.length / 2);
    size >= 1 && !isOver();
    size = size === 1 ? 0 : Math.ceil(size / 2)
  ) {
    for (let from = 0; from < best.plan.length && !isOver();) {
      const without = [...best.plan.slice(0, from), ...best.plan.slice(from + size)];
      if (!(await attempt(without, untilMs))) from += size;
    }
  }
  return { result: best, only: numbers(best.plan), untilMs, runs };
}

function numbers(plan: RunResult['plan']): Set<number> {
  return new Set(plan.map(({ number }) => number));
}
