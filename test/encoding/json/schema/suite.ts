import fs from 'node:fs';
import path from 'node:path';
import { findPointer } from '../find-pointer.ts';
import { lacksPublicData, PUBLIC_DATA } from '../public-data.ts';

const FOLDER = path.join(PUBLIC_DATA, 'json-schema-test-suite');
export const LACKS_SCHEMA_SUITE = lacksPublicData('json-schema-test-suite');

/** One schema of the public test suite, and values for it. All are the texts that stand in the file. */
export interface SchemaGroup {
  readonly name: string;
  readonly schema: Buffer;
  readonly values: readonly { readonly name: string; readonly value: Buffer; readonly isValid: boolean }[];
}

/** The public test suite for JSON Schema 2020-12, all of it. */
export function schemaGroups(): SchemaGroup[] {
  const files = fs.readdirSync(FOLDER).filter((name) => name.endsWith('.json'));
  return files.flatMap((name) => {
    const file = fs.readFileSync(path.join(FOLDER, name));
    const groups = JSON.parse(file.toString()) as {
      description: string;
      tests: { description: string; valid: boolean }[];
    }[];
    return groups.map(({ description, tests }, i) => ({
      name: `${path.basename(name, '.json')}: ${description}`,
      schema: part(file, `/${i}/schema`),
      values: tests.map((test, j) => ({
        name: test.description,
        value: part(file, `/${i}/tests/${j}/data`),
        isValid: test.valid,
      })),
    }));
  });
}

function part(file: Buffer, pointer: string): Buffer {
  const { start, end } = findPointer(file, pointer)!;
  return file.subarray(start, end);
}

/**
 * Schemas that refer to others on a server of the suite. Cairn fetches no schemas, so it refuses them.
 */
const REMOTE =
  /^(?:refRemote:|vocabulary: (?:schema that uses|ignore unrec)|dynamicRef: (?:strict-tree|tests for impl|\$ref and|\$ref to))/;

export function isRemote({ name }: SchemaGroup): boolean {
  return REMOTE.test(name);
}
