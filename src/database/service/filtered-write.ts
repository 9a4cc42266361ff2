// A patch or a delete by a filter may change millions of keys, while other clients write to the same keys.
//
// A *run* therefore consists of short *steps*. A step queries the next matching keys, and writes each key with a
// compare-and-swap on the revision that matched. If the key has changed meanwhile, the step reads the key and applies
// the filter again (rule filtered-writes-match).
//
// Each step queries the current data, so a run may outlast the history window. The steps advance in key order, even
// with an index. A patch cannot change a key's position in that order, so a run never meets a key twice.

import { CairnError, errorOrThrow, invalidRequest, isVerdict, type ErrorCode } from '../../base/errors.js';
import type { FilteredWriteStepJson, KeyFailure } from '../../base/filtered-write-json.js';
import type { Revision } from '../../base/times.js';
import { Matcher } from '../../encoding/json/filter/matcher.js';
import type { QueryRequest } from '../../encoding/json/query/request.js';
import { sleep } from '../../ports/backoff.js';
import type { Clock } from '../../ports/clock.js';
import type { Delete, Outcome, Patch } from '../commands/command.js';
import { hashKey, type Key } from '../commands/key.js';
import type { Caller } from '../reads/scan.js';
import type { Service } from './service.js';

export interface FilteredWrite {
  /** Selects the keys. Its `limit` is the maximum number of keys in a step. */
  readonly query: QueryRequest;
  readonly change: Pick<Delete, 'kind'> | Pick<Patch, 'kind' | 'format' | 'patch' | 'expiry'>;
  /** Keys written above this revision are skipped. */
  readonly unchangedSince: Revision | null;
  readonly isDry: boolean;
  /** Null for the first step. */
  readonly position: RunPosition | null;
}

export interface RunPosition {
  /** The read timestamp of the first step. */
  readonly revision: Revision;
  /** The last key that the run has processed. */
  readonly lastKey: Uint8Array;
}

export interface StepResult extends Omit<FilteredWriteStepJson, 'cursor'> {
  /** Null after the last step. */
  readonly next: RunPosition | null;
}

export interface StepContext {
  readonly service: Pick<Service, 'query' | 'get' | 'write' | 'partitionCount'>;
  readonly clock: Clock;
  readonly caller: Caller;
  /** The caller's rate limit, which is charged for the step's keys as for a batch. */
  readonly allowance?: { readonly limit: { readonly keysPerSecond: number }; charge(keys: number): void } | null;
}

type Match = { readonly revision: Revision } & ({ readonly key: string } | { readonly keyBase64: string });

interface Page {
  readonly items: readonly Match[];
  readonly revision: Revision;
  readonly cursor?: string;
}

/** Bounds the memory for large values, and the delay of other clients' writes. */
const CONCURRENT_WRITES = 64;
/** A step begins no further key after it has written for this long. */
const STEP_MS = 3000;
/** Applies separately to the conflicts of a key, and to the rejections of one write by a busy node. */
const MAX_ATTEMPTS = 8;
const FIRST_RETRY_MS = 10;
/** An edge forwards each write separately, so a step can exceed the rate limit of the source. */
const RATE_LIMITED_RETRY_MS = 1000;
/** A result lists at most this many failed keys, and counts the others. */
const MAX_LISTED_FAILURES = 10;
/** A write with one of these errors was not executed, and may succeed soon. */
const BUSY: ReadonlySet<ErrorCode> = new Set(['overloaded', 'key_locked', 'rate_limited']);

export class FilteredWriteStep {
  readonly #context: StepContext;
  readonly #request: FilteredWrite;
  readonly #matcher: Matcher;
  readonly #counts = { matched: 0, changed: 0, skipped: 0, failed: 0 };
  readonly #failures: KeyFailure[] = [];
  /** Errors that are not caused by a key's value. The first one ends the step. */
  readonly #errors: CairnError[] = [];
  #lastRevision = 0;

  constructor(context: StepContext, request: FilteredWrite) {
    this.#context = context;
    this.#request = request;
    this.#matcher = new Matcher(request.query.filter);
  }

  async run(): Promise<StepResult> {
    const { items, cursor, revision: readTimestamp } = await this.#readPage();
    const { unchangedSince, isDry, position } = this.#request;
    if ((unchangedSince ?? 0) > readTimestamp) {
      throw invalidRequest(`ifUnchangedSince: revision ${unchangedSince} is in the future`);
    }
    this.#lastRevision = readTimestamp;
    const counts = this.#counts;
    if (isDry) {
      counts.matched = items.length;
      counts.skipped = items.filter(({ revision }) => this.#isTooNew(revision)).length;
    } else await this.#changeAll(items);
    const revision = position?.revision ?? readTimestamp;
    const isLast = cursor === undefined && counts.matched === items.length;
    const next = isLast ? null : { revision, lastKey: keyOf(items[counts.matched - 1]!) };
    return { ...counts, failures: this.#failures, revision, lastRevision: this.#lastRevision, next };
  }

  async #readPage(): Promise<Page> {
    const { service, caller, allowance } = this.#context;
    const { query, position, isDry } = this.#request;
    // The charge for a larger step could delay the next step beyond the client's deadline.
    const limit = allowance && !isDry ? Math.min(query.limit, allowance.limit.keysPerSecond) : query.limit;
    const json = await service.query(
      { ...query, limit },
      { caller, keyOrder: { afterKey: position?.lastKey ?? null } },
    );
    return JSON.parse(Buffer.from(json).toString('utf8')) as Page;
  }

  /** Begins the keys in order and finishes each one, so the processed keys are the first `matched` items. */
  async #changeAll(items: readonly Match[]): Promise<void> {
    const { clock, caller, allowance } = this.#context;
    const counts = this.#counts;
    const endMs = clock.monotonicMs() + STEP_MS;
    const changeNextKeys = async (): Promise<void> => {
      while (counts.matched < items.length && this.#errors.length === 0) {
        await this.#process(items[counts.matched++]!);
        if (!caller.isOpen || clock.monotonicMs() >= endMs) return;
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_WRITES }, changeNextKeys));
    allowance?.charge(counts.matched);
    const [cause] = this.#errors;
    if (cause === undefined) return;
    if (counts.changed === 0 && this.#errors.every(({ code }) => code === cause.code)) throw cause;
    // A code such as `unavailable` promises that nothing was written, and clients would repeat the step.
    const message =
      `stopped after at least ${counts.changed} writes of this step, because of ${cause.code}: ` + `${cause.message}`;
    throw new CairnError('deadline_exceeded', message, { cause });
  }

  async #process(match: Match): Promise<void> {
    const key = keyOf(match);
    try {
      const result = await this.#change(hashKey(key, this.#context.service.partitionCount), match.revision);
      this.#counts[result]++;
    } catch (thrown) {
      const error = errorOrThrow(thrown);
      if (!isVerdict(error.code)) this.#errors.push(error);
      else if (++this.#counts.failed <= MAX_LISTED_FAILURES) {
        this.#failures.push({ key: key.toString('utf8'), code: error.code, message: error.message });
      }
    }
  }

  async #change(key: Key, matchedRevision: Revision): Promise<'changed' | 'skipped'> {
    let revision: Revision | null = matchedRevision;
    for (let attempt = 1; revision !== null && !this.#isTooNew(revision); attempt++) {
      if (attempt > MAX_ATTEMPTS) {
        throw new CairnError('precondition_failed', `other clients changed the key during ${MAX_ATTEMPTS} attempts`);
      }
      const outcome = await this.#write({ ...this.#request.change, key, condition: { revisions: [revision] } });
      if (!(outcome instanceof CairnError)) {
        this.#lastRevision = Math.max(this.#lastRevision, outcome.revision);
        return 'changed';
      }
      if (outcome.code !== 'precondition_failed') throw outcome;
      revision = await this.#matchingRevision(key);
    }
    return 'skipped';
  }

  async #write(command: Delete | Patch): Promise<Outcome> {
    const { service, clock } = this.#context;
    for (let attempt = 1; ; attempt++) {
      const outcome = await new Promise<Outcome>((resolve) => service.write(command, resolve));
      if (!(outcome instanceof CairnError) || !BUSY.has(outcome.code) || attempt === MAX_ATTEMPTS) return outcome;
      await sleep(clock, outcome.code === 'rate_limited' ? RATE_LIMITED_RETRY_MS : FIRST_RETRY_MS * 2 ** (attempt - 1));
    }
  }

  /** Returns the key's current revision, or null if the key no longer matches. */
  async #matchingRevision(key: Key): Promise<Revision | null> {
    const version = await this.#context.service.get(key, { at: 0 });
    if (version === null || version.contentType !== '') return null;
    return this.#matcher.matches(version.value, 0, version.value.length) ? version.revision : null;
  }

  #isTooNew(revision: Revision): boolean {
    return revision > (this.#request.unchangedSince ?? Infinity);
  }
}

function keyOf(match: Match): Buffer {
  return 'key' in match ? Buffer.from(match.key, 'utf8') : Buffer.from(match.keyBase64, 'base64');
}
