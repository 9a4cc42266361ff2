import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mergePatchHint } from '../../../src/encoding/json/update-syntax.js';

const hintOf = (patch: string): string | null => mergePatchHint(Buffer.from(patch));

test('a mistake in a name is found after any value, and despite escapes and white space', () => {
  for (const before of ['1.5', '"a.b"', String.raw`"\""`, String.raw`"\\"`, '"$:"', '[{"a":"["}]']) {
    assert.match(hintOf(`{"x":${before}, "$set" : 1}`)!, /update operator/, before);
    assert.match(hintOf(String.raw`{"x":${before},"a.\"b":1}`)!, /dotted path/, before);
    assert.match(hintOf(`{"x":${before},"a":{"tags[0]":1}}`)!, /elements of an array/, before);
    assert.equal(hintOf(`{"x":${before},"y":1}`), null, before);
  }
});

test('a JSON patch and invalid text get no hint', () => {
  for (const patch of ['[{"op":"add","path":"/a","value":{"$set":1}}]', '{"$set":', '{"$set', '']) {
    assert.equal(hintOf(patch), null, patch);
  }
});
