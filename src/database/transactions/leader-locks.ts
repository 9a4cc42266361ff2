// Between prepare and resolve, no write may change a key that an intent has locked (rule
// locked-keys-stay). But if transactions simply waited for each other, they could deadlock across
// partitions, where no node sees the cycle.
//
// This is the lock table of the partitions that this node leads, with the wait-die rule: a
// transaction waits only for younger ones, and is rejected and retried if an older one has a key.
// Work that holds no lock anywhere always waits: other writes, and the first intent of an attempt
// that asks for no other meanwhile. The table also knows intents that are not committed yet. When
// one is resolved, the waiting writes are judged again in the order of arrival, new intents last.

import type { CairnError } from '../../base/errors.ts';
import { keyInQuotes } from '../../base/key-text.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { SmallMap } from '../../base/small-map.ts';
import type { Revision } from '../../base/times.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Timer } from '../../ports/clock.ts';
import type { QueueQuota } from '../../ports/queue-pool.ts';
import { BY_KEY_BYTES } from '../commands/key.ts';
import { keyLocked, type LockTable, type ResumeWrite, type Verdict } from '../writes/lock-table.ts';
import { workSpecOf, type Work, type Age } from '../writes/step.ts';
import { ATTEMPTS, isYounger, type Attempt } from './attempt.ts';
import type { OpenIntent } from './open-record.ts';
import type { OpenRecords } from './open-records.ts';
import { PendingResolves } from './pending-resolves.ts';
import { footprintOf, hasRanges, keyInRange } from './range-locks.ts';
import type { IntentHeader } from './records.ts';

/** A write that waits for locked keys. */
interface Waiting {
  readonly group: Group;
  readonly work: Work;
  readonly resume: ResumeWrite;
  readonly sinceMs: number;
  readonly bytes: number;
  readonly timer: Timer;
  /** True once the write has been resumed or has timed out. */
  isOver: boolean;
}

export interface LeaderLocksOptions extends Pick<ClusterContext, 'clock' | 'requestTimeoutMs' | 'queuePool'> {
  readonly records: OpenRecords;
}

/** An intent whose entry is in this leader's log and not applied. */
interface AppendedIntent extends IntentHeader, Pick<OpenIntent, 'attempt' | 'revision' | 'resolvingTerm' | 'retry'> {
  /** The term in which the entry was appended. */
  readonly term: number;
}

/** What this node knows of one partition as its leader. */
class PartitionLocks {
  readonly appended = new SmallMap<Attempt, AppendedIntent>(ATTEMPTS);
  readonly byKey = new SmallMap<Uint8Array, AppendedIntent>(BY_KEY_BYTES);
  /** The appended intents that lock ranges. */
  readonly withRanges = new Set<AppendedIntent>();
  /** The writes that wait, in the order of arrival. */
  waiting: Waiting[] = [];
  /** Those of them that compare ranges. */
  readonly waitingWithRanges = new Set<Waiting>();
  isResuming = false;
  /** There are appended intents, or writes that wait. */
  isUsed = false;

  forget(intent: AppendedIntent): void {
    this.appended.delete(intent.attempt);
    if (intent.ranges.length > 0) this.withRanges.delete(intent);
    for (const key of intent.keys) if (this.byKey.get(key) === intent) this.byKey.delete(key);
  }
}

/** Like the limit of bytes, this limit applies to all partitions together. Further writes are rejected. */
const MAX_WAITING = 16_384;
/** At most this many writes are resumed in one loop turn. */
const RESUMED_AT_ONCE = 128;
/** A write waits for this share of its timeout, so that the client still gets the answer. */
export const TIMEOUT_SHARE = 0.8;

export class LeaderLocks implements LockTable {
  readonly resolves = new PendingResolves();
  readonly maxWaitMs: number;
  readonly quota: QueueQuota;
  readonly #options: LeaderLocksOptions;
  /** Indexed by partition. An element is created at the partition's first intent. */
  readonly #partitions: (PartitionLocks | undefined)[] = [];
  #usedCount = 0;
  /** Called when a write begins to wait. */
  onWait: () => void = () => undefined;
  /** Called with the time that each write has waited. */
  onWaited: (durationMs: number) => void = () => undefined;

  constructor(options: LeaderLocksOptions) {
    this.#options = options;
    this.maxWaitMs = options.requestTimeoutMs * TIMEOUT_SHARE;
    this.quota = options.queuePool.quota('writes that wait for locked keys', MAX_WAITING);
  }

  get isUsed(): boolean {
    return this.#options.records.intentCount > 0 || this.#usedCount > 0;
  }

  /** Whether writes of the partition may have to wait. */
  isLocked(partition: number): boolean {
    return (
      this.isUsed &&
      (this.#options.records.of(partition).intents.size > 0 || this.#partitions[partition]?.isUsed === true)
    );
  }

  /** Whether a write of the key would have to wait. */
  isKeyLocked(group: Group, key: Uint8Array): boolean {
    return this.isUsed && this.#holderOf(group, key) !== null;
  }

  /** The keys of all intents in the partition that have no resolve in the log yet. */
  lockedKeys(group: Group): Uint8Array[] {
    const applied = [...this.#options.records.of(group.partition).intents.values].flatMap(({ keys }) => keys);
    const appended = this.#partitions[group.partition]?.appended.values.flatMap(({ keys }) => keys) ?? [];
    return [...applied, ...appended].filter((key) => this.isKeyLocked(group, key));
  }

  /** The intents of the partition that lock no key, and have no resolve in the log yet. */
  keylessIntents({ partition, raft }: Group): Pick<OpenIntent, 'attempt' | 'retry'>[] {
    const appended = this.#partitions[partition]?.appended.values.filter(({ term }) => term === raft.term) ?? [];
    const all = [...this.#options.records.of(partition).intents.values, ...appended];
    return all.filter((intent) => intent.keys.length === 0 && !isResolving(intent, raft.term));
  }

  /** Since when writes wait in the partition; Infinity if none does. */
  oldestWaitMs(partition: number): number {
    return this.#partitions[partition]?.waiting[0]?.sinceMs ?? Infinity;
  }

  judge(group: Group, work: Work): Verdict {
    const age = work.kind === 'step' ? work.age : null;
    let verdict: Verdict = 'free';
    for (const { bytes } of workSpecOf(work).keys(work)) {
      const holder = this.#holderOf(group, bytes);
      if (holder === null) continue;
      if (!mayWait(age, holder)) return 'refuse';
      verdict = 'wait';
    }
    if (!this.#involvesRanges(group, work)) return verdict;
    for (const { holder } of this.#rangeConflicts(group, work)) {
      if (!mayWait(age, holder)) return 'refuse';
      verdict = 'wait';
    }
    if ((verdict === 'wait' && age === null) || !this.#overtakes(group, work)) return verdict;
    // The write that waits may wait for any transaction, so only an attempt without other intents may wait behind it.
    return age === null ? 'wait' : 'refuse';
  }

  lockedKeyText(group: Group, work: Work): string {
    const keys = workSpecOf(work).keys(work);
    const key =
      keys.find(({ bytes }) => this.#holderOf(group, bytes) !== null)?.bytes ??
      this.#rangeConflicts(group, work)[0]?.key;
    return key === undefined ? 'a key' : `the key ${keyInQuotes(key)}`;
  }

  #involvesRanges({ partition }: Group, work: Work): boolean {
    const own = this.#partitions[partition];
    if (own !== undefined && own.withRanges.size + own.waitingWithRanges.size > 0) return true;
    return this.#options.records.withRanges(partition).size > 0 || hasRanges(work);
  }

  /** The intents whose ranges have a key that the work writes, or that write a key in a range of the work. */
  #rangeConflicts({ partition, raft }: Group, work: Work): { readonly holder: Age; readonly key: Uint8Array }[] {
    const { records } = this.#options;
    const own = this.#partitions[partition];
    const footprint = footprintOf(work);
    const needsAll = hasRanges(work) && !bugPlanted('txn-range-ignores-intents');
    const applied = needsAll ? records.of(partition).intents.values : records.withRanges(partition);
    const appended = [...((needsAll ? own?.appended.values : own?.withRanges) ?? [])];
    return [...applied, ...appended.filter(({ term }) => term === raft.term)].flatMap((intent) => {
      const key = isResolving(intent, raft.term) ? undefined : keyInRange(footprint, intent);
      return key === undefined ? [] : { holder: intent.age, key };
    });
  }

  /**
   * Range locks are shared, and a range has many keys. So new intents could keep a waiting write from ever finding all
   * its locks free. They therefore give way to the writes that wait, and to older transactions.
   */
  #overtakes({ partition }: Group, work: Work): boolean {
    const own = this.#partitions[partition];
    const age = lockingAgeOf(work);
    if (age === null || own === undefined || own.waiting.length === 0) return false;
    const footprint = footprintOf(work);
    for (const { work: other, isOver } of footprint.ranges.length > 0 ? own.waiting : own.waitingWithRanges) {
      const otherAge = lockingAgeOf(other);
      const hasPriority = !isOver && (otherAge === null || isYounger(age, otherAge));
      if (hasPriority && keyInRange(footprint, footprintOf(other)) !== undefined) return true;
    }
    return false;
  }

  /** The age of the transaction that has the key, or null. */
  #holderOf({ partition, raft }: Group, key: Uint8Array): Age | null {
    const intent = this.#options.records.holderOf(partition, key);
    if (intent !== null && !isResolving(intent, raft.term)) return intent.age;
    const appended = this.#partitions[partition]?.byKey.get(key);
    // A leader of a later term has applied the entry, or it is lost.
    if (appended === undefined || appended.term !== raft.term) return null;
    return isResolving(appended, raft.term) ? null : appended.age;
  }

  /**
   * The entry of an intent is in the log. Its keys are locked from now on, even if its writer is
   * told that the outcome is unknown: the entry may still commit.
   */
  appended(
    { partition, raft }: Group,
    attempt: Attempt,
    { age, keys, writtenKeys, ranges, retry }: IntentHeader & Pick<OpenIntent, 'retry'>,
    revision: Revision,
  ): void {
    const intent = { attempt, age, keys, writtenKeys, ranges, retry, revision, term: raft.term, resolvingTerm: 0 };
    const own = this.#use(partition);
    own.appended.set(attempt, intent);
    if (ranges.length > 0) own.withRanges.add(intent);
    for (const key of keys) own.byKey.set(key, intent);
  }

  /**
   * The entry that resolves an intent is in the log of this leader. From now on it evaluates writes
   * over the rows of the transaction. A later leader finds the intent again if that entry is lost.
   */
  resolving(group: Group, attempt: Attempt): void {
    const { partition, raft } = group;
    const intent =
      this.#options.records.of(partition).intents.get(attempt) ?? this.#partitions[partition]?.appended.get(attempt);
    if (intent === undefined) return;
    intent.resolvingTerm = raft.term;
    this.#wake(group);
  }

  /** Entries have changed the intents of the partition, or it got another leader. */
  changed(group: Group): void {
    const own = this.#partitions[group.partition];
    if (own?.isUsed !== true) return;
    const { intents, newestIntent } = this.#options.records.of(group.partition);
    const appended = own.appended.values;
    // The loop runs backward, as the last element moves into the slot of a deleted one.
    for (let i = appended.length - 1; i >= 0; i--) {
      const intent = appended[i]!;
      // This runs for every entry, so the revision spares the lookups of the intents that are still to be applied.
      const applied = intent.revision <= newestIntent ? intents.get(intent.attempt) : undefined;
      if (applied !== undefined) applied.retry = intent.retry;
      if (applied !== undefined || intent.term !== group.raft.term) own.forget(intent);
    }
    this.#wake(group);
  }

  refusal({ partition }: Group): CairnError | null {
    return this.#options.records.refusal(partition);
  }

  wait(group: Group, work: Work, sinceMs: number, resume: ResumeWrite): CairnError | null {
    const { clock } = this.#options;
    const bytes = workSpecOf(work).bytes(work);
    const refusal = this.quota.refusal(bytes);
    if (refusal !== null) return refusal;
    const maxWaitMs = work.kind === 'step' ? work.maxWaitMs : this.maxWaitMs;
    const timer = clock.setTimer(Math.max(0, sinceMs + maxWaitMs - clock.monotonicMs()), () => {
      this.#leave(waiting);
      const waitedMs = Math.round(clock.monotonicMs() - sinceMs);
      resume(keyLocked(`other transactions have kept ${this.lockedKeyText(group, work)} locked for ${waitedMs} ms`));
    });
    const waiting: Waiting = { group, work, resume, sinceMs, bytes, timer, isOver: false };
    const { waiting: all, waitingWithRanges } = this.#use(group.partition);
    if (hasRanges(work)) waitingWithRanges.add(waiting);
    let position = all.length;
    while (position > 0 && all[position - 1]!.sinceMs > sinceMs) position--;
    all.splice(position, 0, waiting);
    this.quota.add(bytes);
    this.onWait();
    return null;
  }

  #leave(waiting: Waiting): void {
    waiting.isOver = true;
    this.#partitions[waiting.group.partition]!.waitingWithRanges.delete(waiting);
    waiting.timer.cancel();
    this.quota.remove(waiting.bytes);
    this.onWaited(this.#options.clock.monotonicMs() - waiting.sinceMs);
  }

  /** Judges the waiting writes of the partition again, a part of them in each loop turn. */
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
    // An intent locks its keys again, so work that takes no lock goes first.
    for (const each of [...waiting.filter((one) => !locksKeys(one)), ...waiting.filter(locksKeys)]) {
      // A resumed write can resolve intents, which calls this again.
      if (each.isOver) continue;
      if (group.isServing && this.judge(group, each.work) === 'wait') continue;
      if (resumed++ === RESUMED_AT_ONCE) {
        own.isResuming = true;
        this.#options.clock.defer(() => {
          own.isResuming = false;
          this.#wake(group);
        });
        break;
      }
      this.#leave(each);
      each.resume(null);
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

/** Wait-die: a transaction waits only for younger ones, so there is no deadlock. Work without an age always waits. */
function mayWait(age: Age | null, holder: Age): boolean {
  return age === null || isYounger(holder, age) || bugPlanted('txn-waits-in-a-circle');
}

function lockingAgeOf(work: Work): Age | null {
  return work.kind === 'step' ? work.lockingAge : null;
}

function locksKeys({ work }: Waiting): boolean {
  return work.kind === 'step' && work.locksKeys;
}

/** Whether the resolve is in this leader's log. A resolve that an earlier leader appended may be lost. */
function isResolving({ resolvingTerm }: Pick<OpenIntent, 'resolvingTerm'>, term: number): boolean {
  return resolvingTerm === term || (resolvingTerm > 0 && bugPlanted('txn-ended-lock-trusted'));
}
