import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Definition, isBookkeeping } from '../../../../src/plugins/runtime/triggers/definition.ts';
import type { TriggerOptions } from '../../../../src/plugins/runtime/types.ts';

function define(options: unknown, name: unknown = 'view'): Definition {
  return new Definition('shop', name as string, options as TriggerOptions);
}

test('a bad name of a trigger is a TypeError', () => {
  for (const name of ['', 'a/b', 'a}', '.a', 'a\n', 'ü', 'a'.repeat(129), 7, null]) {
    assert.throws(() => define({ prefix: '' }, name), { name: 'TypeError', message: /^the name of a trigger: / });
  }
  assert.equal(define({ prefix: '' }, 'score:v1.2_a-b').key, 'triggers/shop/score:v1.2_a-b');
});

test('bad options of a trigger are a TypeError that names the trigger and the mistake', () => {
  const mistakes: [unknown, RegExp][] = [
    ['order:', /options: expected \{ prefix, filter \}/],
    [{}, /options.prefix: expected a text .* found undefined/],
    [{ prefix: '\ud800' }, /options.prefix/],
    [{ prefix: 'a'.repeat(4097) }, /at most 4096 bytes/],
    [{ prefix: '', filters: {} }, /found .*filters/],
    [{ prefix: '', filter: { a: undefined } }, /options.filter at \/a/],
    [{ prefix: '', filter: { a: { $near: 1 } } }, /options.filter: .*\$near/],
    [{ prefix: '', filter: { a: { $regex: '(' } } }, /options.filter: /],
    [{ prefix: '', maxChanges: 0 }, /maxChanges: expected an integer from 1 to 1000/],
    [{ prefix: '', maxChanges: 1001 }, /maxChanges: /],
    [{ prefix: '', maxChanges: '5' }, /maxChanges: /],
    [{ prefix: '', filter: null }, /options.filter: /],
    [{ prefix: '', filter: Buffer.from('{') }, /options.filter: /],
  ];
  for (const [options, message] of mistakes) {
    assert.throws(() => define(options), { name: 'TypeError', message });
    assert.throws(() => define(options), { message: /^trigger view: / });
  }
});

test('another prefix or filter is another selection', () => {
  const all = [{ prefix: 'a' }, { prefix: 'b' }, { prefix: 'a', filter: {} }, { prefix: 'a', filter: { n: 1 } }];
  assert.equal(new Set([...all, ...all].map((options) => define(options).selection)).size, all.length);
});

test('only the checkpoints and locks of triggers are hidden from handlers', () => {
  const hidden = ['triggers/a/b', 'lock:{triggers/a/b}', 'lock:{triggers/a/b}:renewed', 'lock-queue:{triggers/a/b}:1'];
  const shown = ['triggers/', 'triggers/a', 'triggers/a/b/c', 'lock:{job}', 'lock:{triggers}', 'my/triggers/a/b'];
  assert.deepEqual(
    [...hidden, ...shown].filter((key) => isBookkeeping(Buffer.from(key))),
    hidden,
  );
});
