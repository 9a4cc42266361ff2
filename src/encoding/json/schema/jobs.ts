import type { Violation } from '../../../base/errors.ts';
import { JsonText } from '../json-text.ts';
import { compileSchema } from './compile.ts';
import { convertDraft07 } from './draft-07.ts';
import type { Schema } from './schema.ts';

/** Values whose check takes too long for the main thread, and their schemas as JSON text. */
export interface CheckValuesInput {
  readonly schemas: readonly string[];
  /** `schema` is a position in the list. */
  readonly values: readonly { readonly schema: number; readonly value: Uint8Array }[];
}

/**
 * Each value has a list of violations, which is empty if it fits. The last values may be left for
 * another job.
 */
export type CheckValuesOutput = readonly (readonly Violation[])[];

/** The jobs that workers do for schemas. */
export type SchemaJobs = {
  checkValues: { input: CheckValuesInput; output: CheckValuesOutput };
  /** The text that `compileSchema` would store, without the work of compiling. */
  convertSchema: { input: { readonly schema: string }; output: string };
  /** Rejects with `invalid_schema`. The output has the text to store, and `unchecked` as in Schema. */
  compileSchema: {
    input: { readonly schema: string };
    output: { readonly schema: string; readonly unchecked: readonly string[] };
  };
};

export const schemaJobs: {
  readonly [Name in keyof SchemaJobs]: (input: SchemaJobs[Name]['input']) => SchemaJobs[Name]['output'];
} = {
  checkValues,
  convertSchema: ({ schema }) => convertDraft07(schema),
  compileSchema(input) {
    const schema = convertDraft07(input.schema);
    return { schema, unchecked: compiledOnce(schema).unchecked };
  },
};

/** The limit for one value, which takes up to a second. After this many steps a job starts no further value. */
const MAX_STEPS = 10_000_000;

/** This thread's cache of recently compiled schemas, by their text. */
const compiled = new Map<string, Schema>();
const MAX_COMPILED = 16;

/** Runs on a worker. Exceeding the step limit is reported as a violation, so that the check is not retried forever. */
function checkValues({ schemas, values }: CheckValuesInput): CheckValuesOutput {
  const used = schemas.map(compiledOnce);
  const found: (readonly Violation[])[] = [];
  let taken = 0;
  for (const { schema, value } of values) {
    if (taken >= MAX_STEPS) break;
    const { violations, steps } = used[schema]!.check(new JsonText(value), MAX_STEPS);
    taken += steps;
    found.push(violations ?? TOO_LONG);
  }
  return found;
}

const TOO_LONG = [
  { path: '', message: `the value is too complex to check against the schema: the limit is ${MAX_STEPS} steps` },
];

function compiledOnce(text: string): Schema {
  const known = compiled.get(text);
  if (known !== undefined) return known;
  const schema = compileSchema(Buffer.from(text));
  if (compiled.size >= MAX_COMPILED) compiled.delete(compiled.keys().next().value!);
  compiled.set(text, schema);
  return schema;
}
