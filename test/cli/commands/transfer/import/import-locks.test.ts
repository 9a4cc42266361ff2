import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Item } from '../../../../../src/cli/commands/transfer/import/format.js';
import { ImportLocks } from '../../../../../src/cli/commands/transfer/import/import-locks.js';
import type { CairnClient } from '../../../../../src/client/index.js';

test('single items are checked for locks in groups, and those before a mistake are yielded in order', async () => {
  let reads = 0;
  let mostReads = 0;
  const getRaw = async (): Promise<null> => {
    mostReads = Math.max(mostReads, ++reads);
    await nextTurn();
    reads--;
    return null;
  };
  const numbers = Array.from({ length: 25 }, (_, i) => i + 1);
  async function* pages(): AsyncGenerator<Item[]> {
    for (const number of numbers) {
      await nextTurn();
      yield [{ number, bytes: 10, operation: { put: number === 24 ? 'data' : `lock:{${number}}`, value: 1 } }];
    }
    throw new Error('a mistake');
  }
  const locks = new ImportLocks({ getRaw } as unknown as CairnClient);
  const found: number[] = [];
  await assert.rejects(async () => {
    for await (const items of locks.without(pages(), 10)) found.push(...items.map(({ number }) => number));
  }, /a mistake/);
  assert.deepEqual([found, mostReads], [numbers, 10]);
});
