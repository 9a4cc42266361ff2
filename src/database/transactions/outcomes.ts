import { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { PartitionMap } from '../../replication/cluster/partition-map.ts';
import type { Attempt } from './attempt.ts';
import { OUTCOMES, type AttemptOutcome } from './rpcs.ts';

export interface OutcomesOptions extends Pick<ClusterContext, 'ask' | 'clock'> {
  readonly map: PartitionMap;
  /** Answers for the partitions that this node leads. */
  readonly local: (attempt: Attempt, readTimestamp: Revision) => Promise<AttemptOutcome>;
}

/** A response may have to wait until the entry of a commit record is applied. */
const RESPONSE_TIMEOUT_MS = 1_000;

/** A read that has met an intent, or the leader of a partition with an old one. */
export type Asker = 'reader' | 'leader';

/** Asks the leaders of primary partitions for the outcomes of attempts. */
export class Outcomes {
  readonly #options: OutcomesOptions;
  /** How many attempts were asked about since the node started, by who asked. */
  readonly questions: Record<Asker, number> = { reader: 0, leader: 0 };

  constructor(options: OutcomesOptions) {
    this.#options = options;
  }

  /**
   * Returns one outcome for each attempt, 'not-known' where no leader answered. An open one will
   * commit only above `readTimestamp`. Each node gets one request.
   */
  async of(attempts: readonly Attempt[], readTimestamp: Revision, asker: Asker): Promise<readonly AttemptOutcome[]> {
    const outcomes: AttemptOutcome[] = attempts.map(() => 'not-known');
    const positions = new Map<string, number[]>();
    const local: number[] = [];
    for (const [i, { primary }] of attempts.entries()) {
      const leader = this.#options.map.leaderOf(primary);
      if (leader === null) continue;
      const { nodeId, isLocal } = leader;
      const same = isLocal ? local : positions.get(nodeId);
      if (same === undefined) positions.set(nodeId, [i]);
      else same.push(i);
    }
    this.questions[asker] += attempts.length;
    await Promise.all([
      ...local.map(async (i) => (outcomes[i] = await this.#options.local(attempts[i]!, readTimestamp))),
      ...Array.from(positions, async ([nodeId, asked]) => {
        const own = asked.map((i) => attempts[i]!);
        const answers = await this.#askNode(nodeId, own, readTimestamp);
        asked.forEach((i, position) => (outcomes[i] = answers[position] ?? 'not-known'));
      }),
    ]);
    return outcomes;
  }

  async #askNode(
    nodeId: string,
    attempts: readonly Attempt[],
    readTimestamp: Revision,
  ): Promise<readonly AttemptOutcome[]> {
    const { ask, map } = this.#options;
    try {
      return await ask(OUTCOMES, nodeId, { attempts, readTimestamp }, RESPONSE_TIMEOUT_MS);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      for (const { primary } of attempts) map.refused(primary, nodeId, null);
      return [];
    }
  }
}
