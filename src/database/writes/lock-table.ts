import { CairnError } from '../../base/errors.ts';
import type { Done, Outcome } from '../commands/command.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Evaluation, Work } from './step.ts';

/**
 * 'refuse': an older transaction has one of the keys, so a younger one must not wait (wait-die).
 */
export type Verdict = 'free' | 'wait' | 'refuse';

/** Ends a wait for locks: with null if the write may be evaluated again, otherwise with the error of the timeout. */
export type ResumeWrite = (timeout: CairnError | null) => void;

/** What the writer needs to know of the keys that transactions have locked. */
export interface LockTable {
  /** False while no partition has a lock or a waiting write. Then `judge` may be skipped. */
  readonly isUsed: boolean;
  /** How long a client's write may wait for its keys. */
  readonly maxWaitMs: number;
  readonly resolves: DeferredResolves;
  /** Returns why no write of the partition can be judged now, or null. */
  refusal(group: Group): CairnError | null;
  /**
   * Whether the work may take place now. Call it in the same synchronous step as its evaluation.
   */
  judge(group: Group, work: Work): Verdict;
  /** Names a locked key of the work, for an error. */
  lockedKeyText(group: Group, work: Work): string;
  /**
   * Queues the work until its keys are free. Returns why it can't wait, or null. `sinceMs` is when
   * it first began to wait.
   */
  wait(group: Group, work: Work, sinceMs: number, resume: ResumeWrite): CairnError | null;
}

/** Intents whose resolution waits to share the entry of another write. */
export interface DeferredResolves {
  /** Adds their rows to the entry of `work`. Call it only if `isWaiting`. */
  join(work: Work, evaluation: Evaluation): JoinedResolves;
  /** Gives those of the partition entries of their own. Returns whether there were any. */
  flush(partition: number, writer: WorkWriter): boolean;
  isWaiting(partition: number): boolean;
}

export interface JoinedResolves {
  /** The shared entry is in the log, unless there is a refusal. */
  appended(refusal: CairnError | null): void;
  done(outcome: Outcome): void;
}

export interface WorkWriter {
  write(partition: number, work: Work, done: Done): CairnError | null;
}

export function keyLocked(why: string): CairnError {
  return new CairnError('key_locked', `${why}, and nothing was written; retry`);
}
