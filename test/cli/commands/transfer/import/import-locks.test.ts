import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Item } from '../../../../../src/cli/commands/transfer/import/format.ts';
import { ImportLocks } from '../../../../../src/cli/commands/transfer/import/import-locks.ts';
import { AuthError, type CairnClient } from '../../../../../src/client/index.ts';

test('single items are checked for locks in groups, and those before a mistake are yielded in order', async () => {
  const reads: number[] = [];
  const getManyRaw = (keys: Buffer[]): Promise<null[]> => {
    reads.push(keys.length);
    return Promise.resolve(keys.map(() => null));
  };
  const numbers = Array.from({ length: 25 }, (_, i) => i + 1);
  async function* pages(): AsyncGenerator<Item[]> {
    for (const number of numbers) {
      await nextTurn();
      yield [{ number, bytes: 10, operation: { put: number === 24 ? 'data' : `lock:{${number}}`, value: 1 } }];
    }
    throw new Error('a mistake');
  }
  const locks = new ImportLocks({ getManyRaw } as unknown as CairnClient);
  const found: number[] = [];
  await assert.rejects(async () => {
    for await (const items of locks.without(pages(), 10)) found.push(...items.map(({ number }) => number));
  }, /a mistake/);
  assert.deepEqual([found, reads], [numbers, [10, 10, 4]]);
});

test('a forbidden key hides no readable lock, and a user who may only write sends few reads', async () => {
  const names = Array.from({ length: 100 }, (_, i) => `lock:{${100 + i}}`);
  async function* pages(): AsyncGenerator<Item[]> {
    yield await Promise.resolve(names.map((put, number) => ({ number, bytes: 10, operation: { put, value: 1 } })));
  }
  for (const [readable, mostReads] of [
    [0, 45],
    [37, 30],
  ] as const) {
    let reads = 0;
    const getManyRaw = (keys: Buffer[]): Promise<object[]> => {
      reads++;
      if (keys.some((key) => names.indexOf(key.toString()) >= readable))
        return Promise.reject(new AuthError('forbidden', 'no right', 'refused'));
      return Promise.resolve(keys.map(() => ({ bytes: '{"holder":"a","ttlSeconds":5}' })));
    };
    const locks = new ImportLocks({ getManyRaw } as unknown as CairnClient);
    for await (const items of locks.without(pages())) assert.equal(items.length, 100 - readable);
    assert.equal(locks.skipped.count, readable);
    assert.ok(reads <= mostReads, `${reads} reads`);
  }
});
