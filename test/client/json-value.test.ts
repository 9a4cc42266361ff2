import assert from 'node:assert/strict';
import { test } from 'node:test';
import { jsonBytes } from '../../src/client/json-value.ts';

test('the check of a value calls no inherited getter, as JSON.stringify calls none', () => {
  const prototype = {
    get owner(): never {
      throw new Error('the relation is not loaded');
    },
  };
  const row = Object.assign(Object.create(prototype) as object, { id: 7 });
  assert.equal(Buffer.from(jsonBytes({ row }, 'value')).toString(), '{"row":{"id":7}}');
});
