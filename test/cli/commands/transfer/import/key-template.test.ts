import assert from 'node:assert/strict';
import test from 'node:test';
import { KeyTemplate } from '../../../../../src/cli/commands/transfer/import/key-template.ts';

const RECORD = new Map([
  ['id', '7'],
  ['address.city', 'Köln'],
  ['note', ''],
]);
const keyOf = (template: string): unknown => new KeyTemplate(template).keyOf(({ name }) => RECORD.get(name));

test('a template puts members between its texts', () => {
  assert.equal(keyOf('user:{id}'), 'user:7');
  assert.equal(keyOf('{address.city}/{id}{id}.json'), 'Köln/77.json');
  assert.deepEqual(new KeyTemplate('{address.city}').members[0]?.path, ['address', 'city']);
});

test('a doubled brace is a brace of the key', () => {
  assert.equal(keyOf('{{id}}:{{{id}}}'), '{id}:{7}');
});

test('a template without a member, or with a single brace, is refused', () => {
  assert.throws(() => keyOf('user:id'), /expected a name in braces/);
  for (const template of ['user:{id', 'user:id}', '{}{id}', '{a{id}']) {
    assert.throws(() => keyOf(template), /expected a name between \{ and \}/, template);
  }
});

test('a missing or empty member is named', () => {
  assert.throws(() => keyOf('{id}:{name}'), /--key needs the field "name", which is missing/);
  assert.throws(() => keyOf('{note}'), /--key needs the field "note", which is empty/);
});
