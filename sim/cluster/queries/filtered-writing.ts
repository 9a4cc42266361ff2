import { CairnError } from '../../../src/base/errors.ts';
import type { IndexDefinitionJson } from '../../../src/base/query-json.ts';
import type { Delete, Patch, SessionCall } from '../../../src/database/commands/command.ts';
import {
  FilteredWriteStep,
  type FilteredWrite,
  type RunPosition,
  type StepContext,
  type StepResult,
} from '../../../src/database/service/filtered-write.ts';
import { newRunId } from '../../../src/database/service/run-slots.ts';
import type { Service } from '../../../src/database/service/service.ts';
import { SESSION_CLIENT_BYTES } from '../../../src/encoding/codec/client-hot-codec.ts';
import { parseQuery } from '../../../src/encoding/json/query/parse-request.ts';
import type { FilteredRun } from '../../checkers/queries/filtered-writes.ts';
import type { Prng } from '../../prng.ts';
import { anyMergePatch, anyQuestion, DOCUMENTS } from './documents.ts';
import type { QueryWorld } from './query-world.ts';

/** The share of runs whose steps are divided and repeated, as by the TypeScript client. The others are as over HTTP. */
const REPEATED_SHARE = 0.6;
/** The share of such runs that have a JSON patch with a run id, and are begun a second time. */
const RUN_ID_SHARE = 0.3;
/** The share of first attempts that are delayed until the run has ended. */
const DELAYED_SHARE = 0.5;
/** A client gives up a step after this many requests in a row have failed. */
const MAX_FAILURES = 3;
/** Other clients write for up to this time before the delayed attempts arrive. */
const LONGEST_DELAY_MS = 200;
const JSON_PATCH = '[{"op":"add","path":"/patched","value":true}]';

type Request = (step: FilteredWriteStep) => Promise<StepResult>;

/** Patches or deletes documents by a random filter. Each request may go to another node. */
export async function writeByAnyFilter(
  world: QueryWorld,
  prng: Prng,
  index: IndexDefinitionJson | null,
): Promise<FilteredRun> {
  const { request } = anyQuestion(prng, index);
  const selection = { prefix: request.prefix || DOCUMENTS, filter: request.filter ?? {} };
  const limit = prng.pick([2, 5, 100]);
  const isRepeated = prng.chance(REPEATED_SHARE);
  const hasRunId = isRepeated && prng.chance(RUN_ID_SHARE);
  const patch = hasRunId ? JSON_PATCH : prng.chance(0.2) ? null : anyMergePatch(prng);
  const query = { ...selection, limit, ...(index && { index: true }) };
  const writer = new FilteredWriter(world, prng, query, patch);
  await writer.run(isRepeated);
  if (hasRunId) await writer.run(isRepeated);
  await world.scheduler.sleep(prng.unit() * LONGEST_DELAY_MS);
  await writer.deliverDelayed();
  return writer.record;
}

/** The client of one patch or delete by a filter. */
export class FilteredWriter {
  readonly record: FilteredRun;
  /** A staged test raises it. */
  delayedShare = DELAYED_SHARE;
  readonly #world: QueryWorld;
  readonly #prng: Prng;
  readonly #text: string;
  readonly #write: Omit<FilteredWrite, 'position'>;
  readonly #delayed: (() => Promise<unknown>)[] = [];
  #session: SessionCall;
  #lastRevision = 0;

  /** `patch` is null for a delete. A JSON patch gets a run id. */
  constructor(world: QueryWorld, prng: Prng, query: { prefix: string; filter: object }, patch: string | null) {
    const { prefix, filter } = query;
    this.record = { prefix, filter, patch, mayOrderText: false, attempted: new Set(), written: [], span: null };
    this.#world = world;
    this.#prng = prng;
    this.#text = JSON.stringify(query);
    const format = patch?.startsWith('[') ? 'json' : 'merge';
    const change: FilteredWrite['change'] =
      patch === null ? { kind: 'delete' } : { kind: 'patch', format, patch: Buffer.from(patch), expiry: null };
    this.#write = {
      query: parseQuery(Buffer.from(this.#text)),
      filterText: JSON.stringify(filter),
      change,
      unchangedSince: null,
      // Such an id never counts as expired.
      runId: format === 'json' ? newRunId(Number.MAX_SAFE_INTEGER, { change, origin: '' }, prng) : null,
      isDry: false,
    };
    const client = Buffer.alloc(SESSION_CLIENT_BYTES);
    prng.fill(client);
    this.#session = { by: 'session', client: client.toString('latin1'), slot: 0, sequence: 0, isRepeated: false };
  }

  async run(isRepeated: boolean): Promise<void> {
    // The attempts of a run that was cut off may still write, so the writes have no upper bound.
    const wasCutOff = this.#session.sequence > 0 && this.record.span === null;
    this.record.span = null;
    let position: RunPosition | null = null;
    for (;;) {
      const step: StepResult | null = await (isRepeated
        ? this.#repeatedStep(position)
        : this.#send(position, (whole) => whole.run()));
      if (step === null) return;
      position = step.next;
      if (position !== null) continue;
      this.record.span = { from: step.revision, to: this.#lastRevision, isFinal: isRepeated && !wasCutOff };
      return;
    }
  }

  async deliverDelayed(): Promise<void> {
    for (const deliver of this.#delayed.splice(0)) {
      await deliver();
      this.#world.reached.count('late attempts of changes by a filter');
    }
  }

  async #repeatedStep(position: RunPosition | null): Promise<StepResult | null> {
    const selection = await this.#send(position, (step) => step.select());
    const session = (this.#session = { ...this.#session, sequence: this.#session.sequence + 1 });
    let keys = selection?.unwritten ?? [];
    for (let failures = 0; keys.length > 0;) {
      const sent = keys;
      const write: Request = (step) => step.write(sent);
      if (this.#prng.chance(this.delayedShare)) this.#delayed.push(() => this.#ask(null, write, session));
      const result = await this.#send(null, write, session);
      failures = result === null ? failures + 1 : 0;
      if (failures === MAX_FAILURES) return null;
      keys = result?.unwritten ?? keys;
    }
    return selection;
  }

  /** Resolves with null if the request has failed. */
  async #send(position: RunPosition | null, request: Request, session?: SessionCall): Promise<StepResult | null> {
    const result = await this.#ask(position, request, session);
    if (result === null || result instanceof CairnError) return null;
    this.#lastRevision = Math.max(this.#lastRevision, result.lastRevision);
    return result;
  }

  #ask(position: RunPosition | null, request: Request, session?: SessionCall): Promise<StepResult | CairnError | null> {
    return this.#world.ask(this.#text, (service, { machine, node }) => {
      this.record.mayOrderText ||= this.#world.orderAt(node)(0) !== 'instants';
      const context = {
        service: recording(service, this.record, this.#world),
        clock: machine.clock,
        limits: { maxValueBytes: 1 << 20 },
        caller: { isOpen: true },
      };
      return request(new FilteredWriteStep(context, { ...this.#write, position }, session));
    });
  }
}

function recording(service: Service, run: FilteredRun, { reached }: QueryWorld): StepContext['service'] {
  return {
    partitionCount: service.partitionCount,
    query: (request, options) => service.query(request, options),
    write(command, done) {
      const { key: hashed, condition } = command as Delete | Patch;
      const key = Buffer.from(hashed.bytes).toString('latin1');
      run.attempted.add(key);
      if (condition?.orFilter !== undefined) reached.count('keys checked against a filter again');
      service.write(command, (outcome) => {
        // A retry gets the recorded revision of the first write.
        const isNew = (revision: number): boolean =>
          !run.written.some((each) => each.key === key && each.revision === revision);
        if (!(outcome instanceof CairnError) && isNew(outcome.revision)) {
          run.written.push({ key, revision: outcome.revision });
          reached.count('documents written by a filter');
        }
        done(outcome);
      });
    },
  };
}
