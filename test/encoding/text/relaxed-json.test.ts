import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { fromRelaxedJson } from '../../../src/encoding/text/relaxed-json.ts';

test('names get quotes, and numbers keep every digit', () => {
  for (const [typed, json] of [
    ['{age: {$gt: 12345678901234567890.10}}', '{"age": {"$gt": 12345678901234567890.10}}'],
    ['{a.b:-1e+5,größe\r\n:true,/x~1y:null}', '{"a.b":-1e+5,"größe"\r\n:true,"/x~1y":null}'],
    ['{$.items[2].sku:{$in:[1,],}, }', '{"$.items[2].sku":{"$in":[1]} }'],
    [String.raw`{'a b':'it\'s "x: \\',c:"it's {d:1,}"}`, String.raw`{"a b":"it's \"x: \\","c":"it's {d:1,}"}`],
  ] as const) {
    assert.equal(fromRelaxedJson(typed).json, json);
  }
});

test('valid JSON stays unchanged', async () => {
  await fc.assert(fc.property(fc.json(), (json) => fromRelaxedJson(json).json === json));
});

test('a mistake does not become valid JSON', () => {
  for (const typed of ['{,}', '[ , ]', '{a:1,,}', '{a:,}', '{a:b}', "{a:'b}", '{a b:1}', '{a:{:1}}', '{a:01}', 'a:1']) {
    assert.throws(() => JSON.parse(fromRelaxedJson(typed).json), SyntaxError, typed);
  }
});

test('an offset in the JSON leads back to the typed text', () => {
  const typed = `{a:[1,],b:'"',last:?}`;
  const { json, sourceOffset } = fromRelaxedJson(typed);
  assert.equal(sourceOffset(json.indexOf('?')), typed.indexOf('?'));
  assert.equal(sourceOffset(json.indexOf('"last"')), typed.indexOf('last'));
});
