import type { SchemaCalls } from '../../../../src/server/api/operations/data-calls.ts';
import { schemaJobs } from '../../../../src/encoding/json/schema/jobs.ts';
import { LongChecks } from '../../../../src/database/schemas/long-checks.ts';
import { prefixRulesOf } from '../../../../src/database/schemas/prefix-rule.ts';
import { withoutSchema, withSchema, type SchemaSet } from '../../../../src/database/schemas/schema-set.ts';
import { Trial } from '../../../../src/database/schemas/trial.ts';

/** The schemas of a cluster without partitions: they can be set and listed, and no write is checked. */
export function memorySchemas(): SchemaCalls {
  let set: SchemaSet = { epoch: 0, schemas: [] };
  const done = { revision: 1, pending: [] };
  return {
    latest: async () => set,
    list: async () => set.schemas,
    findIdentical: async () => null,
    async set(wanted) {
      const { unchecked } = schemaJobs.compileSchema(wanted);
      set = withSchema(set, wanted) ?? set;
      return { ...done, version: set.epoch, mode: wanted.mode, unchecked };
    },
    async remove(prefix) {
      const next = withoutSchema(set, prefix);
      set = next ?? set;
      return { ...done, version: set.epoch, removed: next !== null };
    },
    async trial(wanted) {
      const rules = prefixRulesOf([{ ...wanted, version: 0 }]);
      const run = async (name: keyof typeof schemaJobs, input: unknown): Promise<unknown> =>
        schemaJobs[name](input as never);
      return new Trial(
        rules,
        rules[0]!,
        schemaJobs.compileSchema(wanted).unchecked,
        new LongChecks({ run, close: async () => undefined } as never, { monotonicMs: () => 0 }),
      );
    },
  };
}
