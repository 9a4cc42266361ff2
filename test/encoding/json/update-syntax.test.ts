import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MergePatch } from '../../../src/encoding/json/merge-patch.ts';

const STORED = '{"address":{"city":"Bern"},"tags":["a"],"lib":{"mod.rs":1},"1":["x"],"in":{"a":{"b":1}}}';

function patched(patch: string, stored = STORED): string {
  return Buffer.from(new MergePatch(Buffer.from(patch)).apply(Buffer.from(stored), 1 << 20)).toString();
}

test('an update operator is refused at any depth, despite escapes, and in a large patch', () => {
  for (const [patch, where] of [
    ['{"x":[{"a":1}], "$set" : {"a":1}}', '/$set'],
    ['{"a":{"b":{"$inc":1}}}', '/a/b/$inc'],
    ['{"\\u0024setOnInsert":{}}', '/$setOnInsert'],
    ['{"x":"' + 'x'.repeat(100_000) + '","n":{"$max":1}}', '/n/$max'],
  ] as const) {
    assert.throws(
      () => patched(patch),
      (error: Error) => error.message.includes('update operator at "' + where + '"'),
    );
  }
});

test('null removes a stored member that has the name of an operator', () => {
  assert.equal(patched('{"$set":null,"n":{"$inc":null}}', '{"a":1,"$set":{"a":2},"n":{"$inc":1}}'), '{"a":1,"n":{}}');
});

test('a list of operations is refused', () => {
  for (const patch of ['[{"op":"remove","path":"/a"}]', '[]', '[{"$set":{"a":1}}]']) {
    assert.throws(() => patched(patch), { code: 'invalid_request', message: /application\/json-patch\+json/ });
  }
});

test('a name is never a path, whatever the stored value holds', () => {
  for (const name of ['tags.1', 'tags[0]', 'address.city']) {
    assert.equal(patched(`{"${name}":1}`), `${STORED.slice(0, -1)},"${name}":1}`);
    assert.equal(patched(`{"${name}":null}`), STORED);
  }
});

test('names and lists that only resemble these mistakes are data', () => {
  for (const patch of [
    '{"$ref":"a","$schema":"b","at":{"$date":1},"$settings":1}',
    '{"pipeline":[{"$set":{"a":1}}],"undo":[{"op":"remove","path":"/a"}],"text":"$set"}',
    '{"example.com":1,"lib.rs":1,"tags.json":1,"1.1":["y"],"weight [kg]":1,".env":1}',
  ]) {
    assert.equal(patched(patch), STORED.slice(0, -1) + ',' + patch.slice(1));
  }
  for (const patch of ['[1,2]', '[{"op":"read"}]', '[{"path":"/a"}]']) assert.equal(patched(patch), patch);
  assert.equal(patched('{"a.b":2}', '{"a":{"b":1},"a.b":1}'), '{"a":{"b":1},"a.b":2}');
});
