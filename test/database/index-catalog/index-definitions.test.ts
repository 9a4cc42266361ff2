import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseIndexDefinition } from '../../../src/database/index-catalog/index-definitions.ts';
import { SCHEMA_SET, withIndex, withoutIndex, type SchemaSet } from '../../../src/database/schemas/schema-set.ts';
import { invalidQueryAt } from '../../encoding/json/invalid-query.ts';

test('a wrong definition is refused with the place of the fault', () => {
  const wrong: readonly (readonly [unknown, string])[] = [
    [[], ''],
    [{ fields: ['a'] }, '/prefix'],
    [{ prefix: 'é'.repeat(513), fields: ['a'] }, '/prefix'],
    [{ prefix: '\ud800', fields: ['a'] }, '/prefix'],
    [{ prefix: '', fields: ['a'], unique: true }, '/unique'],
    ...[undefined, 'a', [], ['a', 'b', 'c', 'd', 'e']].map((fields) => [{ prefix: '', fields }, '/fields'] as const),
    ...[1, 'a..b', '-a', 'a[].b', 'a[][]', '/x', 'b[]', 'c'.repeat(1025)].map(
      (field) => [{ prefix: '', fields: ['x[]', field] }, '/fields/1'] as const,
    ),
  ];
  for (const [body, path] of wrong) {
    assert.throws(() => parseIndexDefinition('i', body), invalidQueryAt(path), JSON.stringify(body));
  }
  for (const name of ['', '..', 'a/b', 'a b', 'a\n', 'a'.repeat(65)]) {
    assert.throws(() => parseIndexDefinition(name, { prefix: '', fields: ['a'] }), { code: 'invalid_query' }, name);
  }
  const right = { prefix: '😀', fields: ['', '/-a', 'a.b[]'] };
  assert.deepEqual(parseIndexDefinition('By_1.a-b', right), { name: 'By_1.a-b', ...right });
});

function setOf(prefixes: readonly string[]): SchemaSet | null {
  const add = (set: SchemaSet | null, prefix: string, i: number): SchemaSet | null =>
    withIndex(set, { name: `i${i}`, prefix, fields: ['a.b'] }, true);
  return prefixes.reduce(add, null);
}

test('a name keeps its definition, however a path is written, and gets a new id after a removal', () => {
  const set = setOf(['p']);
  assert.equal(withIndex(set, { name: 'i0', prefix: 'p', fields: ['/a/b'] }, true), null);
  assert.throws(() => withIndex(set, { name: 'i0', prefix: 'p', fields: ['a.b[]'] }, true), { code: 'index_refused' });
  assert.equal(withoutIndex(set, 2), null);
  assert.equal(withIndex(withoutIndex(set, 1), { name: 'i0', prefix: 'p', fields: ['a.b'] }, true)!.indexes![0]!.id, 3);
});

test('there are at most 64 indexes, and at most 8 over one key', () => {
  const apart = Array.from({ length: 65 }, (_, i) => `${i}:`);
  assert.equal(setOf(apart.slice(1))!.indexes!.length, 64);
  assert.throws(() => setOf(apart), { code: 'too_large', message: /at most 64/ });
  const eight = Array.from({ length: 8 }, (_, i) => 'a'.repeat(i + 1));
  assert.equal(setOf([...eight, 'ab'])!.indexes!.length, 9);
  for (const prefix of ['', 'aaaaaaaab']) {
    assert.throws(() => setOf([...eight, prefix]), {
      code: 'too_large',
      message: /at most 8 indexes can cover the same key/,
    });
  }
});

test('a stored set with an index that can not be compiled is damaged', () => {
  const decode = (set: unknown): SchemaSet => SCHEMA_SET.decode(Buffer.from(JSON.stringify(set)));
  const set = setOf(['p'])!;
  assert.deepEqual(decode(set), set);
  assert.throws(() => decode({ ...set, indexes: [{ ...set.indexes![0], fields: ['a..b'] }] }), { code: 'corruption' });
});
