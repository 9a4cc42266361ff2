import { CairnError } from '../base/errors.js';
import type { Revision } from '../lsm/row-key.js';
import type { PeerCall } from '../peers/rpc.js';
import type { Clock } from '../ports/clock.js';
import type { PartitionMap } from '../cluster/partition-map.js';
import type { Attempt } from './attempt.js';
import { OUTCOMES, type AttemptOutcome } from './rpcs.js';

export interface OutcomesOptions {
  readonly map: PartitionMap;
  readonly ask: PeerCall;
  readonly clock: Clock;
  /** Answers for the partitions that this node leads. */
  readonly local: (attempt: Attempt, instant: Revision) => Promise<AttemptOutcome>;
}

/** An answer may have to wait for the commit of a decision. */
const ANSWER_MS = 1_000;

/** A read that has met a lock, or the leader of the partition with an old one. */
export type Asker = 'reader' | 'leader';

/** Asks the leaders of homes what became of attempts. */
export class Outcomes {
  readonly #options: OutcomesOptions;
  /** Since the start: attempts that were asked about, by who asks. */
  readonly questions: Record<Asker, number> = { reader: 0, leader: 0 };

  constructor(options: OutcomesOptions) {
    this.#options = options;
  }

  /**
   * One outcome for each attempt; 'not-known' where no leader answered. An open one will be decided
   * above `instant`. Asks each node once.
   */
  async of(attempts: readonly Attempt[], instant: Revision, asker: Asker): Promise<readonly AttemptOutcome[]> {
    const outcomes: AttemptOutcome[] = attempts.map(() => 'not-known');
    const places = new Map<string, number[]>();
    const local: number[] = [];
    for (const [i, { home }] of attempts.entries()) {
      const leader = this.#options.map.leaderOf(home);
      if (leader === null) continue;
      const { nodeId, isLocal } = leader;
      const same = isLocal ? local : places.get(nodeId);
      if (same === undefined) places.set(nodeId, [i]);
      else same.push(i);
    }
    this.questions[asker] += attempts.length;
    await Promise.all([
      ...local.map(async (i) => (outcomes[i] = await this.#options.local(attempts[i]!, instant))),
      ...Array.from(places, async ([nodeId, asked]) => {
        const answers = await this.#askNode(
          nodeId,
          asked.map((i) => attempts[i]!),
          instant,
        );
        asked.forEach((i, place) => (outcomes[i] = answers[place] ?? 'not-known'));
      }),
    ]);
    return outcomes;
  }

  async #askNode(nodeId: string, attempts: readonly Attempt[], instant: Revision): Promise<readonly AttemptOutcome[]> {
    const { ask, map } = this.#options;
    try {
      return await ask(OUTCOMES, nodeId, { attempts, instant }, ANSWER_MS);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      for (const { home } of attempts) map.refused(home, nodeId, null);
      return [];
    }
  }
}
