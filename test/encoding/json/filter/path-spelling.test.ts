import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Index } from '../../../../src/database/commands/index-rows.ts';
import { Matcher } from '../../../../src/encoding/json/filter/matcher.ts';
import { parseFilterText } from '../../../../src/encoding/json/filter/parse-filter.ts';
import { parsePath, parseStoredPath } from '../../../../src/encoding/json/filter/path.ts';

const REFUSED = ['total desc', 'a,b', '{total: -1}', '["total"]', 'a[0].b', "a['b']", 'a.-', '$.a[0].b,c'];

test('a refusal gives a valid spelling for a member that has the name', () => {
  for (const text of REFUSED) {
    assert.throws(
      () => parsePath(text, ''),
      ({ message }: Error) => {
        const literal = JSON.parse(message.split('that name, write ')[1]!) as string;
        assert.deepEqual(parsePath(literal, '').steps, parseStoredPath(text, '').steps);
        return true;
      },
    );
  }
});

test('names that only resemble the spellings of other stores are accepted', () => {
  for (const text of [
    'item.desc',
    'Item Desc',
    'weight[kg]',
    'Note [1]',
    'chats.-100123',
    '-1',
    '-12.n',

    'a.-b',
    '{id}',
    'a*b',
  ]) {
    assert.deepEqual(parsePath(text, '').steps, text.split('.'));
  }
});

test('a stored filter and a stored index keep a spelling that is refused in new ones', () => {
  const value = Buffer.from('{"tags[]":1}');
  assert.ok(new Matcher(parseFilterText('{"tags[]":1}', true)).matches(value, 0, value.length));
  assert.deepEqual(new Index({ name: 'a', id: 1, prefix: '', fields: ['total desc'] }).paths[0]!.steps, ['total desc']);
});
