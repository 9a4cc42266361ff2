import { SmallMap } from '../../base/small-map.ts';
import type { Done } from '../commands/command.ts';
import type { DeferredResolves, JoinedResolves, WorkWriter } from '../writes/lock-table.ts';
import type { Evaluation, Work } from '../writes/step.ts';
import { ATTEMPTS, type Attempt } from './attempt.ts';
import { ResolveStep } from './resolve-step.ts';

interface PendingResolve {
  readonly step: ResolveStep;
  readonly done: Done;
  /** When it stops waiting for an entry to share. */
  readonly dueMs: number;
}

/**
 * Resolves intents without entries of their own: each resolve becomes part of the next entry of its
 * partition, because an entry costs the nodes more than the rows in it. It is flushed when somebody
 * wants the keys, or when no entry comes.
 */
export class PendingResolves implements DeferredResolves {
  readonly #byPartition: (PendingResolve[] | undefined)[] = [];
  #count = 0;

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  isWaiting(partition: number): boolean {
    return !this.isEmpty && this.#byPartition[partition] !== undefined;
  }

  isDue(partition: number, nowMs: number): boolean {
    return this.#byPartition[partition]?.some(({ dueMs }) => dueMs <= nowMs) === true;
  }

  add(partition: number, resolve: PendingResolve): void {
    (this.#byPartition[partition] ??= []).push(resolve);
    this.#count++;
  }

  join(work: Work, evaluation: Evaluation): JoinedResolves {
    const { partition } = evaluation.group;
    // Several nodes may ask to resolve one intent, and the state does not show the rows of this
    // entry.
    const resolved = new SmallMap<Attempt, true>(ATTEMPTS);
    if (work instanceof ResolveStep) resolved.set(work.attempt, true);
    const joined = this.#take(partition).filter((each) => {
      const joins = !resolved.has(each.step.attempt) && each.step.join(evaluation);
      if (joins) resolved.set(each.step.attempt, true);
      else this.add(partition, each);
      return joins;
    });
    return {
      appended: (refusal) =>
        joined.forEach((each) => (refusal === null ? each.step.appended() : this.add(partition, each))),
      done: (outcome) => joined.forEach((each) => each.done(outcome)),
    };
  }

  flush(partition: number, writer: WorkWriter): boolean {
    if (!this.isWaiting(partition)) return false;
    const write = ({ step, done }: PendingResolve): void => {
      const refusal = writer.write(partition, step, done);
      if (refusal !== null) done(refusal);
    };
    // The others still wait while the first is written, so they share its entry if they can.
    const [first, ...others] = this.#take(partition);
    for (const each of others) this.add(partition, each);
    write(first!);
    for (const each of this.#take(partition)) write(each);
    return true;
  }

  #take(partition: number): readonly PendingResolve[] {
    const waiting = this.#byPartition[partition] ?? [];
    this.#byPartition[partition] = undefined;
    this.#count -= waiting.length;
    return waiting;
  }
}
