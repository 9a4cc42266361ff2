import { AssertionFailure } from '../base/assert.js';
import { CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import { failpoint } from '../base/failpoints.js';
import { SmallMap } from '../base/small-map.js';
import type { GroupHost } from '../groups/group-host.js';
import type { Features } from '../base/versions.js';
import type { Engine } from '../engine/engine.js';
import { LATEST, spaceOf, type Revision } from '../lsm/row-key.js';
import type { EntryDone, Group } from '../groups/group.js';
import type { RowWriter } from '../groups/rows.js';
import type { Clock } from '../ports/clock.js';
import { specOf } from '../commands/command-table.js';
import type { Command, Done, Outcome } from '../commands/command.js';
import type { NeedsFetch, State } from '../commands/state.js';
import { tooLarge, type WriteLimits } from '../commands/write-limits.js';
import { Fetched, EvaluationState } from './evaluation-state.js';
import { neededRecord } from './needed-record.js';
import { PatchTurns } from './patch-turns.js';
import { Idempotency } from './idempotency/idempotency.js';
import { CheckTurns, type CheckTurn } from '../schemas/check-turns.js';
import type { SchemaCache } from '../schemas/schema-cache.js';
import { workSpecOf, type Work } from './step.js';
import { ATTEMPTS, type Attempt } from '../transactions/attempt.js';
import { ResolveStep } from '../transactions/resolve-step.js';
import { keyLocked, type LeaderLocks } from '../transactions/leader-locks.js';
import { PendingResolves, type PendingResolve } from '../transactions/pending-resolves.js';

/** After this many reads from disk the command fails, so that it does not loop for ever. */
const MAX_FETCHES = 16;
const DEFAULT_TIMEOUT_MS = 8000;

export interface WriterOptions extends WriteLimits {
  readonly host: GroupHost;
  readonly engine: Engine;
  readonly clock: Pick<Clock, 'monotonicMs' | 'defer' | 'setTimer'>;
  /** How long a write may wait for the checks of earlier values of its keys. */
  readonly patienceMs?: number;
  /** Default: all of this release. */
  readonly features?: Features;
  /** Without it no key is ever locked. */
  readonly locks?: LeaderLocks;
  /** Without it no value is checked. */
  readonly schemas?: SchemaCache;
}

/**
 * Executes commands and steps on partitions that this node leads. Evaluation and append are one
 * synchronous step (rule evaluate-and-append-at-once). What that needs from disk is read before,
 * and read again if the state has changed since.
 */
export class Writer {
  readonly retries: Idempotency;
  readonly ends = new PendingResolves();
  readonly #host: GroupHost;
  readonly #engine: Engine;
  readonly #limits: WriteLimits;
  readonly #state: EvaluationState;
  readonly #patchTurns: PatchTurns;
  readonly #checkTurns: CheckTurns;
  readonly #locks: LeaderLocks | null;
  readonly #schemas: SchemaCache | null;

  constructor(options: WriterOptions) {
    this.retries = new Idempotency(options.host.groups.length, options.features);
    this.#host = options.host;
    this.#engine = options.engine;
    this.#limits = options;
    this.#schemas = options.schemas ?? null;
    this.#state = new EvaluationState(options.engine, this.#schemas, options.host);
    this.#patchTurns = new PatchTurns(options.clock);
    this.#checkTurns = new CheckTurns(options.clock, options.patienceMs ?? DEFAULT_TIMEOUT_MS);
    this.#locks = options.locks ?? null;
    if (this.#locks !== null) {
      this.#locks.resume = (group, work, done, sinceMs) => void this.#fetchAndEvaluate(group, work, done, sinceMs);
    }
  }

  /** As `LocalService.write`. */
  write(partition: number, work: Work, done: Done): CairnError | null {
    const group = this.#host.groups[partition]!;
    const spec = workSpecOf(work);
    const refusal = this.#host.refusalFor(group) ?? spec.validate(work, this.#limits);
    if (refusal !== null) return refusal;
    if ((!spec.isLong || this.#patchTurns.hasTime) && !this.#checkTurns.isInDemand(work)) {
      const outcome = this.#attempt(group, work, null, done);
      if (outcome === 'locked') return this.#locks!.wait(group, spec.own(work), done);
      if (outcome !== 'needs-fetch') return outcome;
    }
    void this.#fetchAndEvaluate(group, spec.own(work), done);
    return null;
  }

  /** As `LocalService.writeNow`. */
  writeNow(partition: number, command: Command, done: Done): CairnError | 'later' | null {
    const spec = specOf(command);
    if (spec.isLong || this.#checkTurns.isInDemand(command)) return 'later';
    const group = this.#host.groups[partition]!;
    const refusal = this.#host.refusalFor(group) ?? spec.validate(command, this.#limits);
    if (refusal !== null) return refusal;
    const outcome = this.#attempt(group, command, null, done, true);
    return outcome === null || outcome instanceof CairnError ? outcome : 'later';
  }

  /**
   * On a node alone: makes the command an entry that precedes all later ones in the log, of any partition.
   * So it is durable when they are, and nobody has to wait for it. False: nothing has happened.
   */
  writeAhead(partition: number, command: Command): boolean {
    const host = this.#host;
    const group = host.groups[partition]!;
    if (!host.leadsAlone(group) || host.refusalFor(group) !== null) return false;
    if (this.#attempt(group, command, null, ignore, true) !== null) return false;
    host.proposing.persistFirst(group);
    return true;
  }

  /**
   * As `write`. 'needs-fetch': a key must be read from disk first; 'locked': a transaction has one.
   * Then nothing has happened. `onlyEntry`: work that changes nothing is not answered either, but
   * 'needs-fetch'.
   */
  #attempt(
    group: Group,
    work: Work,
    fetched: Fetched | null,
    done: Done,
    onlyEntry = false,
  ): CairnError | NeedsFetch | 'locked' | null {
    const host = this.#host;
    const locks = this.#locks;
    const unread = locks === null ? null : locks.refusal(group);
    if (unread !== null) return unread;
    let revision: Revision = 0;
    if (locks !== null && locks.isUsed && !bugPlanted('txn-write-ignores-lock')) {
      let verdict = locks.judge(group, work);
      if (verdict !== 'free' && this.endLocks(group)) verdict = locks.judge(group, work);
      if (verdict !== 'free') {
        revision = host.nextRevision(group);
        const isAnswered = this.#isAnswered(group, work, fetched, revision);
        if (isAnswered === 'needs-fetch') return isAnswered;
        if (!isAnswered) return verdict === 'wait' ? 'locked' : keyLocked('an older transaction has locked a key');
      }
    }
    const isStep = work.kind === 'step';
    if (isStep) revision = host.nextRevision(group, work.above);
    else if (revision === 0) revision = host.nextRevision(group);
    if (isStep) {
      const refusal = work.refusal(group, revision);
      if (refusal !== null) return refusal;
    }
    const state = this.#state.open(group, revision, fetched, checkStepsOf(work));
    const schemas = this.#schemas;
    const unknown = schemas === null ? null : schemas.refusal(group, state);
    if (unknown !== null) return unknown;
    const rows = host.proposing.rowsOf(group);
    const { isLong } = workSpecOf(work);
    if (isLong) this.#patchTurns.begin();
    const outcome = isStep
      ? work.evaluate(state, this.#limits, revision, rows)
      : work.retry === undefined
        ? specOf(work).evaluate(work, state, this.#limits, revision, rows)
        : this.retries.evaluate(work, work.retry, { group, state, limits: this.#limits, revision, rows });
    if (isLong) this.#patchTurns.end();
    if (outcome === 'needs-fetch' || state.checker.unchecked.length > 0) return 'needs-fetch';
    const adopts =
      schemas !== null && ((isStep && work.adoptsSchemas === true) || (rows.count > 0 && schemas.isBehind(group)));
    if (adopts) schemas.adopt(rows);
    if (rows.length > this.#limits.maxEntryBytes) return tooLarge(rows.length, this.#limits.maxEntryBytes);
    if (rows.count > 0) {
      const joining = this.#join(group, work, state, revision, rows);
      const answer: EntryDone = (error) => {
        done(error ?? outcome);
        for (const end of joining) end.done(error ?? { revision });
      };
      // A step would keep its locks for longer.
      const refusal = host.proposing.append(group, revision, answer, !isStep);
      if (refusal === null) {
        if (isStep) work.appended(revision);
        if (adopts) schemas.adopted(group);
        state.checker.appended();
      }
      for (const end of joining) {
        if (refusal === null) end.step.appended();
        else this.ends.add(group.partition, end);
      }
      return refusal;
    }
    if (onlyEntry) return 'needs-fetch';
    this.#answerFromState(group, revision, state.isUnapplied, outcome, done);
    return null;
  }

  /** Whether the command comes again and has an answer, for which its keys need not be free. */
  #isAnswered(group: Group, work: Work, fetched: Fetched | null, revision: Revision): boolean | NeedsFetch {
    if (work.kind === 'step' || work.retry === undefined) return false;
    const state = this.#state.open(group, revision, fetched, 0);
    const answer = this.retries.answerOf(work, work.retry, group, state);
    return answer === 'needs-fetch' ? answer : answer !== null;
  }

  /** Adds the rows of ends that wait to those of the entry of `work`. Returns the ends. */
  #join(group: Group, work: Work, state: State, revision: Revision, rows: RowWriter): readonly PendingResolve[] {
    const waiting = this.ends.take(group.partition);
    if (waiting.length === 0) return waiting;
    // Several nodes may ask for the end of one lock, and `state` does not show the rows of this entry.
    const ended = new SmallMap<Attempt, true>(ATTEMPTS);
    if (work instanceof ResolveStep) ended.set(work.attempt, true);
    return waiting.filter((end) => {
      const { step } = end;
      const joins = !ended.has(step.attempt) && step.join(state, this.#limits, revision, rows);
      if (joins) ended.set(step.attempt, true);
      else this.ends.add(group.partition, end);
      return joins;
    });
  }

  /** Gives the ends that wait in the partition entries of their own. Returns whether there were some. */
  endLocks(group: Group): boolean {
    const waiting = this.ends.take(group.partition);
    for (const { step, done } of waiting) {
      const refusal = this.write(group.partition, step, done);
      if (refusal !== null) done(refusal);
    }
    return waiting.length > 0;
  }

  /**
   * Evaluates in the same step in which the state is known. Even one microtask in between could let
   * another write in. The first round only finds out what has to be read from disk. `waitedSinceMs`:
   * as for `LeaderLocks.wait`.
   */
  async #fetchAndEvaluate(group: Group, work: Work, done: Done, waitedSinceMs?: number): Promise<void> {
    const spec = workSpecOf(work);
    let fetched = new Fetched(group);
    let turn: CheckTurn | null = null;
    try {
      for (let fetches = 0; fetches <= MAX_FETCHES; fetches++) {
        try {
          const keys = fetches === 0 ? this.#checkTurns.keysInDemand(work) : this.#state.checker.uncheckedKeys;
          if (keys.length > 0) turn = this.#checkTurns.take(work, keys, turn);
          // After a wait the keys have other values, so the last evaluation is of no use.
          if (keys.length > 0 && turn!.begun !== null) await turn!.begun;
          else if (fetches > 0) await this.#fetch(group, work, fetched);
          if (spec.isLong && !this.#patchTurns.hasTime) await this.#patchTurns.wait(spec.bytes(work));
        } catch (error) {
          done(asCairnError(error));
          return;
        }
        const refusal = this.#host.refusalFor(group) ?? this.#attempt(group, work, fetched, done);
        if (refusal === null) return;
        const failure = refusal === 'locked' ? this.#locks!.wait(group, work, done, waitedSinceMs) : refusal;
        if (failure !== 'needs-fetch') {
          if (failure !== null) done(failure);
          return;
        }
        if (fetched.lastRevision !== group.lastRevision) fetched = new Fetched(group, fetched.checked);
      }
      done(new CairnError('overloaded', 'the keys change faster than they can be read from the disk; retry'));
    } finally {
      this.#checkTurns.leave(turn);
    }
  }

  /** Reads the keys that the last evaluation missed, and has the values checked that it did not check. */
  async #fetch(group: Group, work: Work, { versions, checked }: Fetched): Promise<void> {
    const { missing, checker } = this.#state;
    if (checker.unchecked.length > 0) await this.#schemas!.longChecks.run(checker.unchecked, checked);
    const found = await Promise.all(
      missing.map(({ key, namespace }) =>
        this.#engine
          .read(spaceOf(group.replicaId, namespace), key.bytes, key.hash, LATEST)
          .then((record) => neededRecord(work, key, namespace, record)),
      ),
    );
    failpoint('store-condition-read');
    missing.forEach(({ key }, i) => versions.set(key, found[i]!));
  }

  /**
   * Answers a command that appends nothing. The answer may depend on writes that are not committed
   * yet, and on expiry at `instant`. So it waits until the writes are applied and `instant` is
   * durably bound, and becomes an error if that takes too long. With several voters, a ReadIndex
   * round shows that this node still leads (rule state-answers-are-reads). While a scan holds an
   * earlier instant, the answer waits as a write would (rule scans-hold-later-commits).
   */
  #answerFromState(group: Group, instant: Revision, isUnapplied: boolean, outcome: Outcome, done: Done): void {
    const host = this.#host;
    const bound = host.rely(instant);
    const answer = (late: CairnError | null): void => done(late ?? outcome);
    const failed = (error: unknown): void => done(asCairnError(error));
    if (!host.leadsAlone(group) && !bugPlanted('server-refusal-without-round')) {
      const { term } = group.raft;
      const settled = async (): Promise<CairnError | null> => {
        await bound;
        while ((await host.linearize(group)) < instant && group.raft.term === term) {
          await host.whenNotHeld(group, instant);
        }
        if (isUnapplied && !bugPlanted('server-refusal-before-commit')) await host.whenApplied(group);
        return group.raft.term === term ? null : host.notServing(group);
      };
      settled().then(answer, failed);
    } else if (bound !== null) void bound.then(() => host.afterUnapplied(group, answer), failed);
    else if (isUnapplied && group.pendingCount > 0) host.afterUnapplied(group, answer);
    else queueMicrotask(() => answer(null));
  }
}

function ignore(): void {}

/**
 * How many steps the checks with schemas may take here. A small value takes some 40, and 20,000 take a
 * millisecond.
 */
function checkStepsOf(work: Work): number {
  if (workSpecOf(work).isLong) return 200_000;
  return work.kind === 'batch' ? Math.max(20_000, 50 * work.operations.length) : 20_000;
}

/**
 * A broken invariant is not answered: it becomes an unhandled rejection, which ends the process.
 */
function asCairnError(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  if (error instanceof AssertionFailure) throw error;
  return new CairnError('disk_error', error instanceof Error ? error.message : String(error), { cause: error });
}
