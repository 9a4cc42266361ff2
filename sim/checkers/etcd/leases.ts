import type { Call } from './calls.ts';
import type { Step, Timeline } from './timeline.ts';

/** A lease from its grant to its end. Clients reuse ids, so an id can have many lifetimes. */
interface Lifetime {
  readonly id: bigint;
  readonly grant: Step;
  /** When each acknowledged keep-alive was sent. */
  readonly renewalsMs: number[];
}

/** Knows from when on each lease may expire (rule leases-last-their-ttl). */
export class LeaseDeadlines {
  readonly #lifetimes: Lifetime[] = [];
  readonly #fastestClock: number;

  /** No node's clock runs faster than `fastestClock` times the simulated time. */
  constructor({ steps }: Timeline, calls: readonly Call[], fastestClock: number) {
    this.#fastestClock = fastestClock;
    for (const step of steps) {
      for (const id of step.state.leases.keys()) {
        if (!step.before.leases.has(id)) this.#lifetimes.push({ id, grant: step, renewalsMs: [] });
      }
    }
    for (const { request, outcome, sentMs } of calls) {
      if (request.kind !== 'keep-alive' || outcome.kind !== 'response') continue;
      this.#lifetimeAt(request.id, outcome.revision)?.renewalsMs.push(sentMs);
    }
  }

  /** The earliest time at which a lease that exists at `revision` may expire. */
  earliestExpiryMs(id: bigint, revision: number): number {
    const { grant, renewalsMs } = this.#lifetimeAt(id, revision)!;
    return Math.max(grant.appendedMs, ...renewalsMs) + (grant.state.leases.get(id)! * 1000) / this.#fastestClock;
  }

  #lifetimeAt(id: bigint, revision: number): Lifetime | undefined {
    return this.#lifetimes.findLast((each) => each.id === id && each.grant.revision <= revision);
  }
}

export function endedLeases({ before, state }: Step): bigint[] {
  return [...before.leases.keys()].filter((id) => !state.leases.has(id));
}
