// A patch or a delete by a filter may change millions of keys, while other clients write to the same keys.
//
// A *run* therefore consists of short *steps*. A step selects the next matching keys with a query, and then writes each
// key under a condition (match-writes.ts). Over HTTP, one request does both. A client that repeats its requests gets
// the selected keys first, and sends them back for the writes, so that a delayed attempt cannot select other keys.
//
// Each step queries the current data, so a run may outlast the history window. The steps advance in key order, even
// with an index. A patch cannot change a key's position in that order, so a run never meets a key twice.
//
// If an error interrupts some writes of a step, the step still returns the counts of its finished keys, like a short
// write to a file. The next step retries only the unfinished keys, and reports the error if it makes no progress.

import { createHash } from 'node:crypto';
import { CairnError, errorOrThrow, invalidRequest } from '../../base/errors.ts';
import type { FilteredWriteStepJson } from '../../base/filtered-write-json.ts';
import type { Revision } from '../../base/times.ts';
import { conditionsOf, timeBoundsOf } from '../../encoding/json/filter/filter.ts';
import { Matcher } from '../../encoding/json/filter/matcher.ts';
import { hasPosition } from '../../encoding/json/filter/path.ts';
import type { JsonText } from '../../encoding/json/json-text.ts';
import { MergePatch } from '../../encoding/json/merge-patch.ts';
import { parsePatch, type ParsedPatch } from '../../encoding/json/parse-patch.ts';
import { WorkBudget } from '../../encoding/json/work-budget.ts';
import type { QueryRequest } from '../../encoding/json/query/request.ts';
import type { SessionCall } from '../commands/command.ts';
import { MAX_QUERY_PAGE_BYTES } from '../queries/best-items.ts';
import { parseMatchPage, type Match, type MatchPage } from './match-page.ts';
import { MatchWrites, type MatchChange, type SlotOf, type WriteContext } from './match-writes.ts';
import { checkRunAge, slotsOfRequest, slotsOfRun } from './run-slots.ts';
import type { Service } from './service.ts';

export interface FilteredWrite extends MatchChange {
  /** Selects the keys. Its `limit` is the maximum number of keys in a step. */
  readonly query: QueryRequest;
  /** All runs with the same id write each key at most once together. */
  readonly runId: string | null;
  readonly isDry: boolean;
  /** Null for the first step. */
  readonly position: RunPosition | null;
}

export interface RunPosition {
  /** The read timestamp of the first step. */
  readonly revision: Revision;
  /** The last key that the run has begun. */
  readonly lastKey: Uint8Array;
  readonly unfinished?: UnfinishedKeys;
}

/** The keys up to `lastKey` whose writes were interrupted. There are at most as many as concurrent writes. */
export interface UnfinishedKeys {
  /** The search for the keys begins after this key, or at the start of the prefix. */
  readonly afterKey: Uint8Array | null;
  /** The keys themselves could be too long for a cursor. */
  readonly digests: readonly string[];
}

export interface StepResult extends Omit<FilteredWriteStepJson, 'cursor'> {
  /** Null after the last step. */
  readonly next: RunPosition | null;
  /** The selected keys that still need their write. They are not counted yet. */
  readonly unwritten: readonly Match[];
}

export interface StepContext extends WriteContext {
  readonly service: WriteContext['service'] & Pick<Service, 'query'>;
  readonly limits: { readonly maxValueBytes: number };
  /** The caller's rate limit, which is charged for the step's keys as for a batch. */
  readonly allowance?: { readonly limit: { readonly keysPerSecond: number }; charge(keys: number): void } | null;
}

/** A dry run of a JSON patch blocks the main thread, so its step begins no further key after this time. */
const DRY_PATCH_MS = 25;

/** Handles keys in order, and returns how many it has begun. */
type Process = (matches: readonly Match[]) => number | Promise<number>;

/** Serves one request: `run`, `select` or `write`. */
export class FilteredWriteStep {
  readonly #context: StepContext;
  readonly #request: FilteredWrite;
  readonly #mergePatch: MergePatch | null;
  /** Only a dry run applies a JSON patch or an update here. In a real run, the leader reports the failures. */
  readonly #dryPatch: ParsedPatch | null;
  readonly #writes: MatchWrites;
  /** The digests of the keys that an earlier step has left unfinished, and that this step has not begun. */
  readonly #unfinished: Set<string>;

  /** `session` identifies the selection whose keys `write` gets. */
  constructor(context: StepContext, request: FilteredWrite, session: SessionCall | null = null) {
    this.#context = context;
    this.#request = request;
    const { change, position, isDry, runId } = request;
    this.#mergePatch = change.kind === 'patch' && change.format === 'merge' ? new MergePatch(change.patch) : null;
    this.#dryPatch =
      isDry && change.kind === 'patch' && change.format !== 'merge' ? parsePatch(change.format, change.patch) : null;
    const slotOf: SlotOf | null = runId === null ? session && slotsOfRequest(session) : slotsOfRun(runId);
    this.#writes = new MatchWrites(context, request, slotOf);
    this.#unfinished = new Set(position?.unfinished?.digests);
  }

  /** The errors that have interrupted writes of this step. Its result does not list them. */
  get errors(): readonly CairnError[] {
    return this.#writes.errors;
  }

  /** Selects the next keys, and writes them unless the run is dry. */
  async run(): Promise<StepResult> {
    if (this.#request.isDry) {
      const { unwritten, ...result } = await this.select();
      return { ...result, matched: result.matched + unwritten.length, unwritten: [] };
    }
    const position = await this.#processPage((matches) => this.#writeAll(matches));
    const { change, unchangedSince, runId } = this.#request;
    // A JSON patch or an update may append to an array. With `unchangedSince` or `runId`, a retry spares the patched keys.
    const isIdempotent = change.kind === 'delete' || change.format === 'merge' || (unchangedSince ?? runId) !== null;
    return this.#result(position, [], isIdempotent && !this.#writes.hasLostFilter);
  }

  /** Selects the next keys, and writes nothing. */
  async select(): Promise<StepResult> {
    let selected: Match[] = [];
    const position = await this.#processPage((matches) => {
      selected = matches.filter((match) => this.#writes.admit(match));
      return matches.length;
    });
    return this.#result(position, selected, true);
  }

  /** Writes keys that `select` has returned. The result has no position. */
  async write(selected: readonly Match[]): Promise<StepResult> {
    const begun = await this.#writeAll(selected);
    return this.#result({ revision: 0, next: null }, [...this.#writes.interrupted, ...selected.slice(begun)], true);
  }

  /** Throws if an error has kept the step from finishing any key, or if the run may not continue after a lost write. */
  #result(position: Pick<StepResult, 'revision' | 'next'>, unwritten: Match[], mayContinue: boolean): StepResult {
    const { counts, failures, lastRevision, errors, uncertainError } = this.#writes;
    const result = { ...counts, failures, revision: position.revision, lastRevision, next: position.next, unwritten };
    if (uncertainError !== undefined) {
      if (counts.matched === 0 || !mayContinue) throw this.#unknownOutcome(uncertainError);
      return { ...result, mayHaveChangedMore: true };
    }
    if (counts.matched === 0 && errors.length > 0) throw errors[0]!;
    return result;
  }

  async #processPage(process: Process): Promise<Pick<StepResult, 'revision' | 'next'>> {
    const { unchangedSince, runId, position } = this.#request;
    const afterKey = position?.unfinished ? position.unfinished.afterKey : (position?.lastKey ?? null);
    const page = await this.#readPage(afterKey);
    if ((unchangedSince ?? 0) > page.readTimestamp) {
      throw invalidRequest(`ifUnchangedSince: revision ${unchangedSince} is in the future`);
    }
    if (runId !== null && position === null) checkRunAge(runId, page.readTimestamp);
    this.#writes.lastRevision = page.readTimestamp;
    const revision = position?.revision ?? page.readTimestamp;
    const next = await (position?.unfinished
      ? this.#resume(page, afterKey, position, process)
      : this.#advance(page, afterKey, revision, process));
    return { revision, next };
  }

  /** The page includes the values, so its limit of bytes also bounds the search and the writes of the step. */
  async #readPage(afterKey: Uint8Array | null): Promise<MatchPage> {
    const { service, clock, caller, allowance } = this.#context;
    const { query, change, isDry } = this.#request;
    // The charge for a larger step could delay the next step beyond the client's deadline.
    const allowedKeys = allowance && !isDry ? allowance.limit.keysPerSecond : Infinity;
    const patchCopies = change.kind === 'patch' ? Math.floor(MAX_QUERY_PAGE_BYTES / change.patch.length) : Infinity;
    const limit = Math.min(query.limit, allowedKeys, patchCopies);
    // Until the indexes are converted, a query compares times as text. A node of an earlier release takes a position for a
    // name. So such a filter is checked again (rule filtered-writes-match).
    const { filter } = query;
    let isDoubtful = timeBoundsOf(filter).length > 0 || conditionsOf(filter).some(({ path }) => hasPosition(path));
    const onOrdersTimes = (): void => void (isDoubtful = false);
    const json = await service.query({ ...query, limit }, { caller, keyOrder: { afterKey }, onOrdersTimes });
    let endMs: number | undefined;
    const isOverBudget = (): boolean => {
      if (this.#dryPatch === null) return false;
      // The budget begins after the page has been parsed, so that a large page cannot use it up.
      endMs ??= clock.monotonicMs() + DRY_PATCH_MS;
      return clock.monotonicMs() >= endMs;
    };
    const matcher = isDoubtful ? new Matcher(filter) : null;
    const check = (text: JsonText, value: number): Pick<Match, 'patchFailure' | 'isSpared'> =>
      matcher?.matches(text.bytes, text.start(value), text.end(value)) === false
        ? { isSpared: true }
        : { patchFailure: this.#patchFailure(text, value) };
    return parseMatchPage(json, this.#mergePatch === null ? 0 : Infinity, check, isOverBudget);
  }

  #patchFailure(text: JsonText, value: number): string | undefined {
    const patch = this.#dryPatch;
    if (patch === null) return this.#mergePatch?.typeConflict(text, value)?.message;
    const bytes = text.bytes.subarray(text.start(value), text.end(value));
    const budget = new WorkBudget();
    budget.allowFor(bytes.length);
    try {
      budget.run(() => patch.apply(bytes, this.#context.limits.maxValueBytes));
      return undefined;
    } catch (error) {
      const { code, message, extra } = errorOrThrow(error);
      // The leader may allow larger values than this node.
      return code === 'too_large' && extra?.['maxSteps'] === undefined ? undefined : message;
    }
  }

  async #advance(
    { matches, hasMore }: MatchPage,
    afterKey: Uint8Array | null,
    revision: Revision,
    process: Process,
  ): Promise<RunPosition | null> {
    const begun = await process(matches);
    const isInterrupted = this.#writes.errors.length > 0;
    if (!hasMore && begun === matches.length && !isInterrupted) return null;
    const next = { revision, lastKey: matches[begun - 1]!.key };
    return isInterrupted ? this.#withUnfinished(next, afterKey) : next;
  }

  /** Retries the unfinished keys that still match. */
  async #resume(
    { matches, hasMore }: MatchPage,
    afterKey: Uint8Array | null,
    position: RunPosition,
    process: Process,
  ): Promise<RunPosition> {
    await process(matches.filter(({ key }) => this.#unfinished.delete(digestOf(key))));
    if (this.#writes.errors.length > 0) return this.#withUnfinished(position, afterKey);
    const { revision, lastKey } = position;
    // Other clients may have added keys, so that the page ends earlier than the page of the interrupted step.
    const pageEnd = hasMore ? matches.at(-1)!.key : lastKey;
    return Buffer.compare(pageEnd, lastKey) < 0 ? this.#withUnfinished(position, pageEnd) : { revision, lastKey };
  }

  #withUnfinished(position: RunPosition, afterKey: Uint8Array | null): RunPosition {
    const digests = [...this.#unfinished, ...this.#writes.interrupted.map(({ key }) => digestOf(key))];
    return { ...position, unfinished: { afterKey, digests } };
  }

  async #writeAll(matches: readonly Match[]): Promise<number> {
    const begun = await this.#writes.writeAll(matches);
    this.#context.allowance?.charge(begun);
    return begun;
  }

  #unknownOutcome(cause: CairnError): CairnError {
    const { counts, errors } = this.#writes;
    const progress = `this request changed ${counts.changed} keys, and perhaps ${errors.length} more`;
    const message = `${progress}; it stopped because of ${cause.code}: ${cause.message}`;
    return new CairnError('deadline_exceeded', message, { cause, extra: counts });
  }
}

function digestOf(key: Uint8Array): string {
  return createHash('sha256').update(key).digest().toString('base64url', 0, 12);
}
