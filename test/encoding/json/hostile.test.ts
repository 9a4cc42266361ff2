import assert from 'node:assert/strict';
import test from 'node:test';
import { JsonText } from '../../../src/encoding/json/json-text.ts';
import { ABSENT_MEMBER, MemberFinder, REPEATED } from '../../../src/encoding/json/member-finder.ts';
import { merged, patched, refusal } from './text.ts';

// What a stranger may send to keep a leader busy. Each of these took minutes, all memory or the
// whole stack if it were done as it is written; a test that hangs is ended by the runner.

const MIB = 1 << 20;

function times<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i));
}

test('a patch has at most 1,000 operations', () => {
  const removals = times(1001, () => ({ op: 'test', path: '', value: 1 }));
  assert.equal(patched('1', removals.slice(1)), '1');
  const error = refusal(() => patched('1', removals));
  assert.equal(error.code, 'invalid_request');
  assert.match(error.message, /at most 1000 operations, found 1001/);
});

test('1,000 operations in an array of half a million elements', () => {
  const text = `[${'1,'.repeat(500_000)}1]`;
  const operations = times(1000, (i) =>
    i % 2 === 0 ? { op: 'add', path: '/0', value: 2 } : { op: 'remove', path: '/400000' },
  );
  assert.equal(patched(text, operations), `[${'2,'.repeat(500)}${'1,'.repeat(499_500)}1]`);
});

test('copies that double the value each time are refused', () => {
  const error = refusal(() =>
    patched(
      '{"a":[1]}',
      times(100, () => ({ op: 'copy', from: '', path: '/a/-' })),
    ),
  );
  assert.equal(error.code, 'patch_failed');
  assert.match(error.message, /at most 4194304 bytes in one patch, found more/);
});

test('tests that read a large value again and again are refused', () => {
  const text = `1.${'0'.repeat(MIB - 2)}`;
  const error = refusal(() =>
    patched(
      text,
      times(1000, () => ({ op: 'test', path: '', value: 1 })),
    ),
  );
  assert.deepEqual([error.code, error.extra?.['operation']], ['patch_failed', 4]);
});

test('a result above the limit is too large, also of small parts', () => {
  assert.equal(patched('[]', [{ op: 'add', path: '/0', value: 'x' }], 5), '["x"]');
  const error = refusal(() => patched('[]', [{ op: 'add', path: '/0', value: 'x' }], 4));
  assert.deepEqual([error.code, error.extra], ['too_large', { limitBytes: 4 }]);
  assert.equal(refusal(() => merged('{"a":1}', '{"b":1}', 12)).code, 'too_large');
});

test('values that are nested too deep together are refused', () => {
  const nested = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth);
  const add = (depth: number): string =>
    patched(nested(100), `[{"op":"add","path":"${'/0'.repeat(99)}/-","value":${nested(depth)}}]`);
  assert.equal(add(28), nested(128));
  const error = refusal(() => add(29));
  assert.equal(error.code, 'patch_failed');
  assert.match(error.message, /at most 128 nested/);
});

test('moves that nest a value ever deeper do not exhaust the stack', () => {
  const chain = '/a'.repeat(120);
  const nested = JSON.parse(`${'{"a":'.repeat(119)}{}${'}'.repeat(119)}`) as object;
  const rounds = times(100, () => [
    { op: 'add', path: '/next', value: nested },
    { op: 'move', from: '/deep', path: `/next${chain}` },
    { op: 'move', from: '/next', path: '/deep' },
  ]).flat();
  const error = refusal(() => patched('{"deep":1}', rounds, 4 * MIB));
  assert.match(error.message, /at most 128 nested/);
  // What is removed again does no harm.
  assert.equal(patched('{"deep":1}', [...rounds, { op: 'remove', path: '/deep' }], 4 * MIB), '{}');
});

test('a pointer of 100,000 steps and an index beyond all numbers', () => {
  const long = refusal(() => patched('{}', [{ op: 'add', path: '/a'.repeat(100_000), value: 1 }]));
  assert.equal(long.code, 'invalid_request');
  assert.ok(long.message.length < 500);
  const index = refusal(() => patched('[1]', [{ op: 'add', path: `/${'9'.repeat(1000)}`, value: 1 }]));
  assert.equal(index.code, 'patch_failed');
  assert.ok(index.message.length < 500 && JSON.stringify(index.extra?.['path']).length < 500);
});

test('a merge patch that changes each of 10,000 members, in the other order', () => {
  const names = times(10_000, (i) => i.toString(36).padStart(4, '0'));
  const object = (value: number, inOrder: readonly string[]): string =>
    `{${inOrder.map((name) => `"${name}":${value}`).join()}}`;
  assert.equal(merged(object(1, names), object(2, names.toReversed())), object(2, names));
});

test('a merge patch names at most 10,000 members, in all objects together', () => {
  const patch = (inner: number): string =>
    `{${times(100, (i) => `"${i}":{${times(inner, (j) => `"${j}":1`).join()}}`).join()}}`;
  assert.equal(merged('{}', patch(99)), patch(99));
  const error = refusal(() => merged('{}', patch(100)));
  assert.equal(error.code, 'invalid_request');
  assert.match(error.message, /expected at most 10000 members, found more; a PUT replaces the whole value/);
  // An array is one value, whatever is in it.
  const list = JSON.stringify({ list: times(10_001, () => ({ a: 1 })) });
  assert.equal(merged('{}', list), list);
});

function fnv1a(text: string): number {
  let hash = 0x811c9dc5;
  for (const byte of Buffer.from(text)) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash;
}

test('members are found though their names were chosen to have the same hash', () => {
  // Found by trying: the two texts of a pair lead to the same hash, and the next pair goes on from
  // there.
  const pairs = [['7yzx', 'e6ad'], ...times(6, () => ['33zx', 'epad'])];
  const names = pairs.reduce((heads, pair) => heads.flatMap((head) => pair.map((tail) => head + tail)), ['']);
  assert.deepEqual([new Set(names).size, new Set(names.map(fnv1a)).size], [128, 1]);

  const text = new JsonText(Buffer.from(`{${names.map((name) => `"${name}":1`).join()},"twice":1,"twice":2}`));
  const finder = new MemberFinder(text, text.children(0));
  names.forEach((name, i) => assert.equal(finder.find(name), i));
  assert.equal(finder.find('absent'), ABSENT_MEMBER);
  assert.equal(finder.find('twice'), REPEATED);
});
