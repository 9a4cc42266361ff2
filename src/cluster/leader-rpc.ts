import { CairnError } from '../base/errors.js';
import type { PeerCall, Rpc } from '../peers/rpc.js';
import { Backoff } from '../ports/backoff.js';
import type { Clock } from '../ports/clock.js';
import type { PartitionMap } from './partition-map.js';

export interface LeaderCallsOptions {
  readonly map: PartitionMap;
  /** Asks another node. */
  readonly ask: PeerCall;
  readonly clock: Clock;
}

const FIRST_PAUSE_MS = 2;
const LAST_PAUSE_MS = 50;
/** With these errors nothing was executed, and a later leader may do it. */
const RETRYABLE = new Set(['not_leader', 'not_ready', 'shutting_down', 'unavailable']);

/** Answers a question of one kind about a partition that this node leads. It never throws, but rejects. */
export type LocalAnswer<Question, Answer> = (question: Question) => Promise<Answer>;

/** Asks the leaders of partitions, on this node and on others. */
export class LeaderCalls {
  readonly #options: LeaderCallsOptions;

  constructor(options: LeaderCallsOptions) {
    this.#options = options;
  }

  /**
   * Asks the leader of the partition, and a later one if that refuses. Rejects with `unavailable` at
   * the deadline, or with the error of the leader. A question whose answer is lost is not repeated.
   */
  ask<Question, Answer>(
    partition: number,
    rpc: Rpc<Question, Answer>,
    question: Question,
    local: LocalAnswer<Question, Answer>,
    deadlineMs: number,
  ): Promise<Answer> {
    const { map, ask, clock } = this.#options;
    let attempts: Backoff | null = null;
    // Not an async function: nearly all questions are answered at once, and cost half as much so.
    const once = (): Promise<Answer> => {
      const leader = map.leaderOf(partition);
      if (leader === null)
        return again(new CairnError('not_leader', `no leader of partition ${partition} is known here`));
      if (leader.isLocal) return local(question).catch(again);
      const { nodeId } = leader;
      return ask(rpc, nodeId, question, Math.max(1, deadlineMs - clock.monotonicMs())).catch((error: unknown) => {
        if (error instanceof CairnError && RETRYABLE.has(error.code)) map.refused(partition, nodeId, leaderIn(error));
        return again(error);
      });
    };
    const again = async (error: unknown): Promise<Answer> => {
      if (!(error instanceof CairnError)) throw error;
      const isLost = error.extra?.['outcome'] === 'unknown';
      if (isLost || !RETRYABLE.has(error.code)) throw error;
      attempts ??= new Backoff(clock, deadlineMs - clock.monotonicMs(), FIRST_PAUSE_MS, LAST_PAUSE_MS);
      if (attempts.areOver) {
        throw new CairnError('unavailable', `no leader of partition ${partition} answered: ${error.message}`);
      }
      await attempts.pause();
      return once();
    };
    return once();
  }
}

/** The leader that a refusal names, or null. */
function leaderIn({ code, extra }: CairnError): string | null {
  const named = extra?.['leader'];
  return code === 'not_leader' && typeof named === 'string' ? named : null;
}
