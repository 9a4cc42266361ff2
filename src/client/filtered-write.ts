// A patch, an update or a delete by a filter runs in steps. The client follows the cursors, and adds the counts.
//
// A step must be safe to repeat on another node, even if its first attempt arrives after the call has returned. So the
// client first has the keys of a step selected, which is a read. It then sends exactly these keys for their writes,
// under one session slot (see FilteredWrite in proto/client.proto).

import type { FilteredWriteResult, FilteredWriteStepJson } from '../base/filtered-write-json.ts';
import { encodeRequestFrame, type RequestFields } from '../encoding/codec/client-protocol.ts';
import { closedError, type Calls } from './calls.ts';
import { CALL_OPTIONS, copyOptions } from './check-options.ts';
import { asPartial, ClientError, FilteredWriteError } from './errors.ts';
import { NO_BYTES, patchFields, updateFields, wanted, type WireItem } from './fields.ts';
import { parseJson } from './json-value.ts';
import { ZERO_TOTALS, withInterruptedStep, withStep } from './management/filtered-write-totals.ts';
import { checkKnowsUpdateMany, checkKnowsUpdateOne } from './node-version.ts';
import type { ChangeManyOptions, DeleteManyOptions, PatchManyOptions } from './query-types.ts';
import { callOptionsOf, givenMembers, selectionMembers } from './query.ts';
import { SessionSlots } from './session-slots.ts';
import type { UpdateManyOptions, UpdateOneOptions } from './typed-update.ts';
import type { UnaryRequest } from './unary-call.ts';

type Message = 'patchMany' | 'deleteMany';
type StepFields = Omit<NonNullable<RequestFields[Message]>, 'json'>;

interface Step extends FilteredWriteStepJson {
  /** The selected keys that still need their write. */
  readonly keys: NonNullable<StepFields['keys']>;
}

export function deleteMany(calls: Calls, options: DeleteManyOptions): Promise<FilteredWriteResult> {
  return new FilteredWriteRun(calls, 'deleteMany', selectionMembers(options, CALL_OPTIONS.deleteMany), options).run();
}

export function patchMany(calls: Calls, options: PatchManyOptions): Promise<FilteredWriteResult> {
  const selection = selectionMembers(options, CALL_OPTIONS.patchMany);
  const { patch } = patchFields(options.patch, {}, 'options.patch');
  const members = [...selection, ...changeMembers('patch', patch, options)];
  return new FilteredWriteRun(calls, 'patchMany', members, options).run();
}

export function updateMany(calls: Calls, options: UpdateManyOptions): Promise<FilteredWriteResult> {
  const selection = selectionMembers(options, CALL_OPTIONS.updateMany);
  const { patch } = updateFields(options.update, options, 'options.update');
  const members = [...selection, ...changeMembers('update', patch, options)];
  return new FilteredWriteRun(calls, 'patchMany', members, options, true).run();
}

/** Unlike the other calls of this file, it is one request with an ordinary session slot. */
export function updateOne<Item>(
  calls: Calls,
  options: UpdateOneOptions,
  itemOf: (item: WireItem) => Item,
): Promise<Item | null> {
  const selection = selectionMembers(options, CALL_OPTIONS.updateOne);
  const { patch } = updateFields(options.update, options, 'options.update');
  const members = [...selection, ...givenMembers({ sort: options.sort }), ...changeMembers('update', patch, options)];
  const json = Buffer.from(`{${members.join()}}`, 'utf8');
  return calls.unary(options, calls.routeTo(Buffer.from(options.prefix, 'utf8')), {
    isRead: false,
    check: checkKnowsUpdateOne,
    encode: (id, session) => encodeRequestFrame({ id, session, updateOne: { json } }),
    decode(response): Item | null {
      const { key = null, found } = wanted(response.updateOne, response);
      return found ? itemOf({ key, ...found }) : null;
    },
  });
}

function changeMembers(
  name: 'patch' | 'update',
  json: Uint8Array,
  options: Pick<ChangeManyOptions, 'ttlSeconds' | 'runId'>,
): string[] {
  const change = `"${name}":${Buffer.from(json).toString('utf8')}`;
  return [change, ...givenMembers({ ttl: options.ttlSeconds, runId: options.runId })];
}

class FilteredWriteRun {
  readonly #calls: Calls;
  readonly #message: Message;
  /** The members of each request as JSON text. */
  readonly #members: readonly string[];
  readonly #options: DeleteManyOptions;
  readonly #isUpdate: boolean;
  #total = ZERO_TOTALS;
  /** Keys that are not counted yet may have been written. */
  #hasLostWrites = false;

  constructor(
    calls: Calls,
    message: Message,
    members: readonly string[],
    options: DeleteManyOptions,
    isUpdate = false,
  ) {
    const { dryRun, ifUnchangedSince } = options;
    this.#calls = calls;
    this.#message = message;
    this.#isUpdate = isUpdate;
    this.#members = [...members, ...givenMembers({ dryRun, ifUnchangedSince })];
    this.#options = copyOptions(options, CALL_OPTIONS.deleteMany);
  }

  async run(): Promise<FilteredWriteResult> {
    const { filter, dryRun, onProgress } = this.#options;
    if (filter === undefined)
      throw new TypeError('options.filter is required: pass a filter such as { status: "open" }');
    try {
      let cursor: string | undefined;
      do {
        // `close` waits for the current step, but not for the whole run.
        if (this.#calls.isClosed) throw closedError();
        cursor = await this.#calls.whileUnderWay(dryRun === true ? this.#dryStep(cursor) : this.#step(cursor));
      } while (cursor !== undefined);
    } catch (error) {
      const isUnknown = error instanceof ClientError && error.outcome === 'unknown';
      if (isUnknown || this.#hasLostWrites) {
        this.#total = withInterruptedStep(this.#total, isUnknown ? error.extra : {});
        onProgress?.(this.#total);
      }
      throw this.#total.changed > 0 || this.#total.mayHaveChangedMore ? asPartial(error) : error;
    }
    // A dry run is not meant to write, so the keys that would fail are its result.
    if (this.#total.failed > 0 && dryRun !== true) throw failedKeys(this.#total);
    return this.#total;
  }

  /** Returns the cursor of the next step. */
  async #step(cursor: string | undefined): Promise<string | undefined> {
    const selection = await this.#send(cursor, { onlySelects: true });
    this.#add(selection, selection.keys.length === 0);
    if (selection.keys.length > 0) await this.#write(selection);
    return selection.cursor;
  }

  async #write({ keys: selected, revision }: Step): Promise<void> {
    // If all of the client's slots are in use, a session of its own serves as well.
    const shared = this.#calls.slots.take();
    const session = shared ?? new SessionSlots(this.#calls.ports.random).take()!;
    try {
      for (let keys = selected; keys.length > 0;) {
        // The next request finds out what has become of a lost write, so the counts stay exact.
        const { mayHaveChangedMore, ...step } = await this.#send(undefined, { keys }, session);
        keys = step.keys;
        this.#hasLostWrites = keys.length > 0 && (this.#hasLostWrites || mayHaveChangedMore === true);
        this.#add({ ...step, revision });
      }
    } finally {
      if (shared !== null) this.#calls.slots.giveBack(shared);
    }
  }

  /** A dry run writes nothing, so one request for each step suffices. */
  async #dryStep(cursor: string | undefined): Promise<string | undefined> {
    const step = await this.#send(cursor, {});
    this.#add(step);
    return step.cursor;
  }

  #add(step: Step, isReported = true): void {
    const { consistency } = this.#calls;
    if (consistency.isStale) consistency.demand(step.lastRevision);
    this.#total = withStep(this.#total, step);
    if (isReported) this.#options.onProgress?.(this.#total);
  }

  #send(cursor: string | undefined, fields: StepFields, session: RequestFields['session'] = null): Promise<Step> {
    const json = Buffer.from(`{${[...this.#members, ...givenMembers({ cursor })].join()}}`, 'utf8');
    const request: UnaryRequest<Step> = {
      isRead: session === null,
      followsWrites: true,
      isStoppable: true,
      check: this.#isUpdate ? checkKnowsUpdateMany : undefined,
      encode: (id) => encodeRequestFrame({ id, session, [this.#message]: { json, ...fields } }),
      decode(response, isUncertain): Step {
        const answer = wanted(response.query, response);
        const step = parseJson(answer.json ?? NO_BYTES) as FilteredWriteStepJson;
        // The keys are views of the connection's memory.
        const keys = (answer.keys ?? []).map((each) => ({ ...each, key: Buffer.from(each.key ?? NO_BYTES) }));
        return { ...step, keys, ...(isUncertain && { mayHaveChangedMore: true }) };
      },
    };
    return this.#calls.unary(callOptionsOf(this.#calls, this.#options), this.#calls.pool, request, true);
  }
}

function failedKeys(total: FilteredWriteResult): FilteredWriteError {
  const { matched, changed, failed, failures } = total;
  const first = failures.slice(0, 1).map(({ key, message }) => `. The key ${JSON.stringify(key)}: ${message}`);
  const counts = `${failed} of ${matched} matching keys failed, and ${changed} others were written`;
  const message = `${counts}; the error's \`result\` has the counts and the failures${first.join()}`;
  const outcome = changed > 0 || total.mayHaveChangedMore ? 'unknown' : 'refused';
  return new FilteredWriteError('batch_failed', message, outcome, { extra: total });
}
