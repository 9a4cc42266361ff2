import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ChangeWithValue, TriggerHandler } from '../../../../src/plugins/runtime/index.ts';

test('a handler that declares ChangeWithValue compiles with a value for a put, and for no delete', () => {
  const handler: TriggerHandler = (changes: readonly ChangeWithValue<number>[]) =>
    changes.map((change): number => {
      if (change.type === 'put' || change.type === 'state') return change.value;
      // @ts-expect-error The other types have no value.
      return change.value;
    });
  assert.deepEqual(handler([{ type: 'put', key: 'a', keyBytes: Buffer.from('a'), revision: 1, value: 7 }]), [7]);
});
