import assert from 'node:assert/strict';
import test from 'node:test';
import { merged, refusal } from './text.ts';

// What a merge patch means is in conformance.test.ts and properties.test.ts.

test('members that a merge patch does not name keep their text and place, new ones come last', () => {
  const text = '{ "n" : 1.10, "twice":{"x":1,"x":2},\n "o" : { "a" : 1.0 , "b" : 2 }, "s":"\\u00e9" }';
  assert.equal(
    merged(text, '{"new": 5.0, "o": {"b": 3}}'),
    '{ "n" : 1.10, "twice":{"x":1,"x":2},\n "o" : { "a" : 1.0, "b" : 3 }, "s":"\\u00e9","new": 5.0 }',
  );
  assert.equal(merged(text, '{}'), text);
  assert.equal(merged(text, '{"absent":null}'), text);
});

test('a merge patch on an absent key makes the value, without nulls', () => {
  assert.equal(merged(null, '{"a": 1.0, "b": null, "c": {"d": null, "e": [null]}}'), '{"a": 1.0, "c": { "e": [null]}}');
  assert.equal(merged(null, '5'), '5');
});

test('__proto__ is a name like any other', () => {
  assert.equal(merged('{"__proto__":{"a":1}}', '{"__proto__":{"b":2}}'), '{"__proto__":{"a":1,"b":2}}');
  assert.equal(merged('{}', '{"__proto__":{"b":2},"toString":1}'), '{"__proto__":{"b":2},"toString":1}');
});

test('a name that the patch has twice is refused, but in arrays, which are kept as they are', () => {
  for (const patch of ['{"a":1,"a":null}', '{"o":{"a":1,"b":2,"\\u0061":3}}']) {
    const error = refusal(() => merged('{}', patch));
    assert.equal(error.code, 'invalid_request');
    assert.match(error.message, /expected each name once in an object, found "a" twice/);
  }
  assert.equal(merged('{}', '{"list":[{"a":1,"a":2}]}'), '{"list":[{"a":1,"a":2}]}');
});

test('a patch of a member that the value has twice fails and names it', () => {
  const error = refusal(() => merged('{"o":{"x/y":1,"x/y":2}}', '{"o":{"x/y":null}}'));
  assert.equal(error.code, 'patch_failed');
  assert.deepEqual(error.extra, { path: '/o/x~1y' });
});
