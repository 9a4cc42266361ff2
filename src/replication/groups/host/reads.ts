import type { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { failpoint } from '../../../base/failpoints.ts';
import type { Revision } from '../../../base/times.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { ReadState } from '../../raft/ready.ts';
import type { Group } from '../group.ts';
import { Waiters } from '../waiters.ts';
import type { Applying } from './applying.ts';
import type { MemberNodes } from './member-nodes.ts';
import type { TurnSchedule } from './turn-schedule.ts';

export interface ReadsOptions {
  readonly groups: readonly Group[];
  readonly clock: Clock;
  readonly turns: TurnSchedule;
  readonly applying: Applying;
  /** The token of the first ReadIndex round. */
  readonly firstToken: number;
  readonly nodes: MemberNodes;
}

/**
 * Linearizable reads. All reads of a group since its last `ready()` share one ReadIndex round, and then wait until the
 * read index is applied.
 */
export class Reads {
  readonly #clock: Clock;
  readonly #turns: TurnSchedule;
  readonly #applying: Applying;
  readonly #nodes: MemberNodes;
  /** The reads that wait for a round, by its token. */
  readonly #waiting = new Map<Group, Map<number, Waiters>>();
  readonly #firstToken: number;

  constructor({ groups, clock, turns, applying, nodes, firstToken }: ReadsOptions) {
    this.#clock = clock;
    this.#turns = turns;
    this.#applying = applying;
    this.#nodes = nodes;
    this.#firstToken = firstToken;
    for (const group of groups) this.#waiting.set(group, new Map());
  }

  /** The token of the current round. The next round begins when the host has called `ready()`. */
  get token(): number {
    return this.#firstToken + this.#turns.collected;
  }

  /** Runs a ReadIndex round. Resolves to the timestamp at which the read evaluates expiry. */
  linearize(group: Group): Promise<Revision> {
    const rounds = this.#waiting.get(group)!;
    const { token } = this;
    return new Promise((resolve, reject) => {
      let waiters = rounds.get(token);
      if (waiters === undefined) {
        if (!group.raft.readIndex(token)) return reject(this.#nodes.notServing(group));
        rounds.set(token, (waiters = new Waiters()));
        this.#turns.schedule(group);
      }
      waiters.add(0, this.#clock.monotonicMs(), (error, clock) => {
        if (error === null) resolve(clock);
        else reject(error);
      });
    });
  }

  confirmed(group: Group, read: ReadState): void {
    const waiters = this.#take(group, read.token);
    if (waiters === undefined) return;
    failpoint('cluster-read-confirmed');
    const index = bugPlanted('cluster-read-before-applied') ? 0 : read.index;
    this.#applying.whenReached(group, index, waiters.oldestMs, (error) => waiters.settleAll(error, read.clock));
  }

  refused(group: Group, token: number): void {
    this.#take(group, token)?.settleAll(this.#nodes.notServing(group), 0);
  }

  forget(group: Group, why: CairnError): void {
    const rounds = this.#waiting.get(group)!;
    const waiting = [...rounds.values()];
    rounds.clear();
    for (const waiters of waiting) waiters.settleAll(why, 0);
  }

  failBefore(group: Group, latestMs: number, why: () => CairnError): void {
    const rounds = this.#waiting.get(group)!;
    for (const [token, waiters] of rounds) {
      waiters.failBefore(latestMs, why);
      if (waiters.count === 0) rounds.delete(token);
    }
  }

  #take(group: Group, token: number): Waiters | undefined {
    const rounds = this.#waiting.get(group)!;
    const waiters = rounds.get(token);
    rounds.delete(token);
    return waiters;
  }
}
