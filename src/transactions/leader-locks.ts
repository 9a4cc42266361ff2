import { CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import { SmallMap } from '../base/small-map.js';
import type { Group } from '../groups/group.js';
import type { Clock, Timer } from '../ports/clock.js';
import type { Done } from '../commands/command.js';
import { KEY_BYTES, type Key } from '../commands/key.js';
import { workSpecOf, type Work } from '../writes/step.js';
import { ATTEMPTS, isYounger, type Age, type Attempt } from './attempt.js';
import type { OpenIntent } from './open-record.js';
import type { OpenRecords } from './open-records.js';

export type Verdict = 'free' | 'wait' | 'refuse';

/** A write that waits for locked keys. */
interface Waiting {
  readonly group: Group;
  readonly work: Work;
  readonly done: Done;
  readonly sinceMs: number;
  readonly bytes: number;
  readonly timer: Timer;
  /** It was resumed or has given up. */
  isOver: boolean;
}

export interface LeaderLocksOptions {
  readonly records: OpenRecords;
  readonly clock: Clock;
  /** How long a client's write may wait. */
  readonly patienceMs: number;
}

/** A lock whose entry is in this leader's log and not applied. */
interface AppendedLock extends Pick<OpenIntent, 'attempt' | 'age' | 'endingTerm'> {
  readonly keys: readonly Key[];
  /** In which the entry was appended. */
  readonly term: number;
}

/** What this node knows of one partition as its leader. */
class PartitionLocks {
  readonly appended = new SmallMap<Attempt, AppendedLock>(ATTEMPTS);
  readonly byKey = new SmallMap<Uint8Array, AppendedLock>(KEY_BYTES);
  /** In the order in which they came. */
  waiting: Waiting[] = [];
  isResuming = false;
  /** There are appended locks, or writes that wait. */
  isUsed = false;

  forget(lock: AppendedLock): void {
    this.appended.delete(lock.attempt);
    for (const { bytes } of lock.keys) if (this.byKey.get(bytes) === lock) this.byKey.delete(bytes);
  }
}

/** Of all partitions together. More writes are refused. */
const MAX_WAITING = 16_384;
const MAX_WAITING_BYTES = 64 << 20;
/** Writes that are resumed in one loop turn. */
const RESUMED_AT_ONCE = 128;

/**
 * Keeps writes from keys that a transaction has locked (rule locked-keys-stay). It knows the locks
 * of the partitions that this node leads, also those that are not committed yet. When one ends,
 * those who wait are judged again, in the order in which they came.
 */
export class LeaderLocks {
  readonly #options: LeaderLocksOptions;
  /** By partition, from its first lock on. */
  readonly #partitions: (PartitionLocks | undefined)[] = [];
  #usedCount = 0;
  #waitingBytes = 0;
  /** Writes that wait now. */
  waitingCount = 0;
  /** Called when a write begins to wait. */
  onWait: () => void = () => undefined;
  /** Gets how long each write has waited. */
  onWaited: (durationMs: number) => void = () => undefined;
  /** Tries a write again. The writer sets it. */
  resume: (group: Group, work: Work, done: Done, sinceMs: number) => void = () => undefined;

  constructor(options: LeaderLocksOptions) {
    this.#options = options;
  }

  /** False if there is nothing to judge, here and in all other partitions. */
  get isUsed(): boolean {
    return this.#options.records.lockCount > 0 || this.#usedCount > 0;
  }

  /** Whether writes of the partition may have to wait. */
  isLocked(partition: number): boolean {
    return (
      this.isUsed &&
      (this.#options.records.of(partition).locks.size > 0 || this.#partitions[partition]?.isUsed === true)
    );
  }

  /** Since when writes wait in the partition; Infinity if none does. */
  oldestWaitMs(partition: number): number {
    return this.#partitions[partition]?.waiting[0]?.sinceMs ?? Infinity;
  }

  /** Whether the work may take place now. Call it in the same synchronous step as its evaluation. */
  judge(group: Group, work: Work): Verdict {
    const age = work.kind === 'step' ? work.age : null;
    let verdict: Verdict = 'free';
    for (const { bytes } of workSpecOf(work).keys(work)) {
      const holder = this.#holderOf(group, bytes);
      if (holder === null) continue;
      // A transaction waits only for younger ones, so nobody waits in a circle.
      const mayWait = age === null || isYounger(holder, age) || bugPlanted('txn-waits-in-a-circle');
      if (!mayWait) return 'refuse';
      verdict = 'wait';
    }
    return verdict;
  }

  /** The age of the transaction that has the key, or null. */
  #holderOf({ partition, raft }: Group, key: Uint8Array): Age | null {
    const lock = this.#options.records.holderOf(partition, key);
    if (lock !== null && !isEnding(lock, raft.term)) return lock.age;
    const appended = this.#partitions[partition]?.byKey.get(key);
    // A leader of a later term has applied the entry, or it is lost.
    if (appended === undefined || appended.term !== raft.term) return null;
    return isEnding(appended, raft.term) ? null : appended.age;
  }

  /**
   * The entry of a lock is in the log. Its keys are locked from now on, also if its writer is told
   * that the outcome is unknown: the entry may still commit.
   */
  appended({ partition, raft }: Group, attempt: Attempt, age: Age, keys: readonly Key[]): void {
    const lock = { attempt, age, keys, term: raft.term, endingTerm: 0 };
    const own = this.#use(partition);
    own.appended.set(attempt, lock);
    for (const { bytes } of keys) own.byKey.set(bytes, lock);
  }

  /**
   * The end of a lock is in the log of this leader. From now on it evaluates writes over the rows of
   * the transaction. A later leader finds the lock again if that entry is lost.
   */
  ending(group: Group, attempt: Attempt): void {
    const { partition, raft } = group;
    const lock =
      this.#options.records.of(partition).locks.get(attempt) ?? this.#partitions[partition]?.appended.get(attempt);
    if (lock === undefined) return;
    lock.endingTerm = raft.term;
    this.#wake(group);
  }

  /** Entries have changed the locks of the partition, or it got another leader. */
  changed(group: Group): void {
    const own = this.#partitions[group.partition];
    if (own?.isUsed !== true) return;
    const { locks } = this.#options.records.of(group.partition);
    const appended = own.appended.values;
    // Backward, as the last one takes the place of one that is forgotten.
    for (let i = appended.length - 1; i >= 0; i--) {
      const lock = appended[i]!;
      if (locks.has(lock.attempt) || lock.term !== group.raft.term) own.forget(lock);
    }
    this.#wake(group);
  }

  /** Why no write of the partition can be judged now, or null. */
  refusal({ partition }: Group): CairnError | null {
    const { records } = this.#options;
    if (records.unreadCount === 0 || records.isRead(partition)) return null;
    return new CairnError('not_ready', `the locks of partition ${partition} are being read`);
  }

  /**
   * Lets the work wait for its keys. Returns why it can't, or null. `sinceMs`: when it began to wait,
   * if it has before.
   */
  wait(group: Group, work: Work, done: Done, sinceMs?: number): CairnError | null {
    const { clock, patienceMs: usualMs } = this.#options;
    const bytes = workSpecOf(work).bytes(work);
    if (this.waitingCount >= MAX_WAITING || this.#waitingBytes + bytes > MAX_WAITING_BYTES) {
      const text = `${this.waitingCount} writes with ${this.#waitingBytes} bytes wait for locked keys; retry`;
      return new CairnError('overloaded', text);
    }
    const nowMs = clock.monotonicMs();
    const beganMs = sinceMs ?? nowMs;
    const patienceMs = work.kind === 'step' ? work.patienceMs : usualMs;
    const timer = clock.setTimer(Math.max(0, beganMs + patienceMs - nowMs), () => {
      this.#leave(waiting);
      const waitedMs = Math.round(clock.monotonicMs() - beganMs);
      done(keyLocked(`other transactions have kept the key locked for ${waitedMs} ms`));
    });
    const waiting: Waiting = { group, work, done, sinceMs: beganMs, bytes, timer, isOver: false };
    const { waiting: all } = this.#use(group.partition);
    let place = all.length;
    while (place > 0 && all[place - 1]!.sinceMs > beganMs) place--;
    all.splice(place, 0, waiting);
    this.waitingCount++;
    this.#waitingBytes += bytes;
    this.onWait();
    return null;
  }

  #leave(waiting: Waiting): void {
    waiting.isOver = true;
    waiting.timer.cancel();
    this.waitingCount--;
    this.#waitingBytes -= waiting.bytes;
    this.onWaited(this.#options.clock.monotonicMs() - waiting.sinceMs);
  }

  /** Judges those who wait in the partition again, a part of them in each loop turn. */
  #wake(group: Group): void {
    const own = this.#partitions[group.partition];
    if (own?.isUsed !== true || own.isResuming) return;
    if (own.waiting.length > 0) this.#resumeSome(group, own);
    if (own.waiting.length + own.appended.size > 0 || !own.isUsed) return;
    own.isUsed = false;
    this.#usedCount--;
  }

  #resumeSome(group: Group, own: PartitionLocks): void {
    const waiting = own.waiting.filter(({ isOver }) => !isOver);
    own.waiting = waiting;
    let resumed = 0;
    for (const each of waiting) {
      // A write that goes on can end locks, which calls this again.
      if (each.isOver) continue;
      const { work, done, sinceMs } = each;
      if (group.isServing && this.judge(group, work) === 'wait') continue;
      if (resumed++ === RESUMED_AT_ONCE) {
        own.isResuming = true;
        this.#options.clock.defer(() => {
          own.isResuming = false;
          this.#wake(group);
        });
        break;
      }
      this.#leave(each);
      this.resume(group, work, done, sinceMs);
    }
    own.waiting = own.waiting.filter(({ isOver }) => !isOver);
  }

  #use(partition: number): PartitionLocks {
    const own = (this.#partitions[partition] ??= new PartitionLocks());
    if (!own.isUsed) this.#usedCount++;
    own.isUsed = true;
    return own;
  }
}

/** Whether this leader has the end of the lock in its log. What an earlier one had may be lost. */
function isEnding({ endingTerm }: Pick<OpenIntent, 'endingTerm'>, term: number): boolean {
  return endingTerm === term || (endingTerm > 0 && bugPlanted('txn-ended-lock-trusted'));
}

export function keyLocked(why: string): CairnError {
  return new CairnError('key_locked', `${why}, and nothing was written; retry`);
}
