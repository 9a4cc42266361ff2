// The children of a partition start from the parent's state at one log index, so the parent must not change after that
// index (rule nothing-follows-a-seal). Its leader appends a *seal*: a row with the number of the attempt to switch. Every
// leader, also a later one, refuses writes until it knows that this attempt was aborted.

import { CairnError } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Group } from '../../replication/groups/group.ts';
import { CLUSTER_DATA } from '../../storage/lsm/row-key.ts';
import type { Outcome } from '../commands/command.ts';
import { systemKey, type Key } from '../commands/key.ts';
import { NOT_HERE, payloadOf, type NeedsFetch, type State, type Version } from '../commands/state.ts';
import { changesUserKeysAnew, Step, type Evaluation, type Work } from '../writes/step.ts';
import type { WriteGuard } from '../writes/writer.ts';
import { SEAL_NAME } from './row-routing.ts';

/** The payload of the row is the number of the attempt, in digits. */
const SEAL_KEY: Key = systemKey(SEAL_NAME);

/** The seals of the partitions that this node leads. */
export class Seals implements WriteGuard {
  /** All attempts up to this number are aborted. */
  abortedUpTo = 0;
  /** The latest attempt that waits for open transactions to end. No new transaction begins meanwhile. */
  drainingAttempt = 0;
  /** By partition: the attempt in its seal row, or 0. An entry is valid during its term. */
  readonly #sealed: { readonly term: number; readonly attempt: number }[] = [];

  refusal({ partition, raft }: Group, work: Work, state: State): CairnError | NeedsFetch | null {
    let sealed = this.#sealed[partition];
    if (sealed?.term !== raft.term) {
      const version = bugPlanted('split-seal-not-read') ? null : state.read(SEAL_KEY, CLUSTER_DATA);
      if (version === NOT_HERE) return 'needs-fetch';
      this.#sealed[partition] = sealed = { term: raft.term, attempt: attemptOf(version) };
    }
    if (sealed.attempt > this.abortedUpTo) return work instanceof SealStep ? null : beingSplit(partition);
    return this.drainingAttempt > this.abortedUpTo && changesUserKeysAnew(work) ? beingSplit(partition) : null;
  }

  /** The seal is in the leader's log. */
  appended({ partition, raft }: Group, attempt: number): void {
    this.#sealed[partition] = { term: raft.term, attempt };
  }
}

/** Succeeds when the partition has a committed seal of this attempt. It can be repeated. */
export class SealStep extends Step {
  readonly #seals: Seals;
  readonly #group: Group;
  readonly #attempt: number;
  readonly #mayHaveIntents: () => boolean;

  constructor(seals: Seals, group: Group, attempt: number, mayHaveIntents: () => boolean) {
    super();
    this.#seals = seals;
    this.#group = group;
    this.#attempt = attempt;
    this.#mayHaveIntents = mayHaveIntents;
  }

  override refusal({ partition }: Group): CairnError | null {
    if (!this.#mayHaveIntents() || bugPlanted('split-seal-beside-intent')) return null;
    return new CairnError('not_ready', `partition ${partition} has an unfinished transaction`);
  }

  evaluate({ state, rows, revision }: Evaluation): Outcome | NeedsFetch {
    const version = state.read(SEAL_KEY, CLUSTER_DATA);
    if (version === NOT_HERE) return 'needs-fetch';
    const sealed = attemptOf(version);
    if (sealed > this.#attempt) return new CairnError('not_ready', 'a later attempt has sealed the partition');
    if (sealed < this.#attempt) rows.put(CLUSTER_DATA, SEAL_KEY, Buffer.from(String(this.#attempt)), 0, '');
    return { revision };
  }

  override appended(): void {
    this.#seals.appended(this.#group, this.#attempt);
  }
}

function attemptOf(version: Version | null): number {
  return version === null ? 0 : Number(Buffer.from(payloadOf(version)).toString('latin1'));
}

/** The router repeats a write that is refused with `not_ready`. */
function beingSplit(partition: number): CairnError {
  return new CairnError('not_ready', `partition ${partition} is being split, and nothing was written; retry`);
}
