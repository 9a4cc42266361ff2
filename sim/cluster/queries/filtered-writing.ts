import { CairnError } from '../../../src/base/errors.js';
import type { IndexDefinitionJson } from '../../../src/base/query-json.js';
import type { Delete, Patch } from '../../../src/database/commands/command.js';
import {
  FilteredWriteStep,
  type FilteredWrite,
  type RunPosition,
  type StepContext,
} from '../../../src/database/service/filtered-write.js';
import type { Service } from '../../../src/database/service/service.js';
import { parseQuery } from '../../../src/encoding/json/query/parse-request.js';
import type { FilteredRun } from '../../checkers/queries/filtered-writes.js';
import type { Prng } from '../../prng.js';
import { anyMergePatch, anyQuestion, DOCUMENTS } from './documents.js';
import type { QueryWorld } from './query-world.js';

/** Patches or deletes documents by a random filter. Each step may go to another node. */
export async function writeByAnyFilter(
  world: QueryWorld,
  prng: Prng,
  index: IndexDefinitionJson | null,
): Promise<FilteredRun> {
  const { request } = anyQuestion(prng, index);
  const selection = { prefix: request.prefix || DOCUMENTS, filter: request.filter ?? {} };
  const text = JSON.stringify({
    ...selection,
    limit: prng.pick([2, 5, 100]),
    ...(index && { index: true }),
  });
  const patch = prng.chance(0.2) ? null : anyMergePatch(prng);
  const change: FilteredWrite['change'] =
    patch === null ? { kind: 'delete' } : { kind: 'patch', format: 'merge', patch: Buffer.from(patch), expiry: null };
  const write = {
    query: parseQuery(Buffer.from(text)),
    filterText: JSON.stringify(selection.filter),
    change,
    unchangedSince: null,
    runId: null,
    isDry: false,
  };
  const run: FilteredRun = { ...selection, patch, attempted: new Set(), written: [], span: null };
  let to = 0;
  const sendStep = (position: RunPosition | null) =>
    world.ask(text, (service, { machine }) => {
      const context = {
        service: recording(service, run, world),
        clock: machine.clock,
        limits: { maxValueBytes: 1 << 20 },
        caller: { isOpen: true },
      };
      return new FilteredWriteStep(context, { ...write, position }).run();
    });
  for (
    let step = await sendStep(null);
    step !== null && !(step instanceof CairnError);
    step = await sendStep(step.next)
  ) {
    to = Math.max(to, step.lastRevision);
    if (step.next === null) return { ...run, span: { from: step.revision, to } };
  }
  return run;
}

function recording(service: Service, run: FilteredRun, { reached }: QueryWorld): StepContext['service'] {
  return {
    partitionCount: service.partitionCount,
    query: (request, options) => service.query(request, options),
    get(key, options) {
      reached.count('keys checked against a filter again');
      return service.get(key, options);
    },
    write(command, done) {
      const key = Buffer.from((command as Delete | Patch).key.bytes).toString('latin1');
      run.attempted.add(key);
      service.write(command, (outcome) => {
        if (!(outcome instanceof CairnError)) {
          run.written.push({ key, revision: outcome.revision });
          reached.count('documents written by a filter');
        }
        done(outcome);
      });
    },
  };
}
