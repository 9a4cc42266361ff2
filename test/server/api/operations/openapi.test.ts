import assert from 'node:assert/strict';
import test from 'node:test';
import type { Schema } from '../../../../src/server/api/operations/openapi-parts.ts';
import { withExplicitTypes } from '../../../../src/server/api/operations/openapi-types.ts';
import { servedOpenApi } from '../../../../src/server/api/operations/openapi.ts';

function* partsOf(value: unknown, path = ''): Generator<[path: string, part: Schema]> {
  if (typeof value !== 'object' || value === null) return;
  yield [path, value as Schema];
  for (const [name, member] of Object.entries(value)) {
    if (name !== 'examples') yield* partsOf(member, `${path} ${name}`);
  }
}

function schemasOf(type: string): [path: string, schema: Schema][] {
  const schemas = [...partsOf(servedOpenApi())].filter(([, part]) => [part['type']].flat().includes(type));
  assert.ok(schemas.length > 0);
  return schemas;
}

test('every operation has its own id and a summary of one short line', () => {
  const operations = [...partsOf(servedOpenApi())].filter(([, part]) => 'responses' in part);
  assert.ok(operations.length > 50);
  for (const [path, { summary }] of operations) assert.match(summary as string, /^[A-Z].{5,79}$/, path);
  assert.equal(new Set(operations.map(([, { operationId }]) => operationId)).size, operations.length);
});

test('every number has 64 bits, except an integer whose maximum fits into 32', () => {
  for (const [path, { format, maximum }] of schemasOf('integer')) {
    assert.equal(format, Number(maximum) < 2 ** 31 ? 'int32' : 'int64', path);
  }
  for (const [path, { format }] of schemasOf('number')) assert.equal(format, 'double', path);
});

test('every object and array says what it may contain', () => {
  for (const [path, schema] of schemasOf('object')) {
    assert.ok('properties' in schema || 'additionalProperties' in schema, path);
  }
  for (const [path, schema] of schemasOf('array')) assert.ok('items' in schema, path);
});

test('explicit types change neither examples nor the keywords that a schema has', () => {
  const schema = { type: 'object', additionalProperties: false, examples: [{ type: 'integer' }] };
  assert.deepEqual(withExplicitTypes(schema), schema);
});
