import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SOURCE } from '../../../src/streams/mirror/state.ts';
import { whyDiverged } from '../../../src/streams/mirror/succession.ts';

test('a diverged edge names a command that lists the lost writes of its prefixes, and ends', () => {
  const history = { id: 'old', beganAt: 1, ancestors: [] };
  const found = { id: 'new', beganAt: 1, ancestors: [{ id: 'old', lastRevision: 10, nextRevision: 12 }] };
  const mark = { revision: 20, indexes: [], currentAtMs: 0 };
  const commandFor = (...prefixes: string[]): string =>
    whyDiverged({ ...SOURCE, history, mark, prefixes }, found, 15)!.split('`')[1]!;
  assert.equal(commandFor(''), 'cairn watch --since 10 --until 20');
  assert.equal(commandFor('a/', "b's $x"), String.raw`cairn watch --since 10 --until 20 a/ 'b'\''s $x'`);
  assert.equal(commandFor('-a'), 'cairn watch --since 10 --until 20 -- -a');
});

test('a mirror of a source that has lost its data says how to keep its own', () => {
  const history = { id: 'old', beganAt: 1, ancestors: [] };
  const advice = (isStandby: boolean): string =>
    whyDiverged({ ...SOURCE, history, isStandby, prefixes: [''] }, { ...history, id: 'new' }, 15)!;
  assert.match(advice(true), /has lost its data, stop it and run `cairn mirror promote --force` here/);
  assert.match(advice(false), /has lost its data, use `cairn export --consistency stale` here/);
});
