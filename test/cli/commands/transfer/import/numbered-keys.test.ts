import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Item } from '../../../../../src/cli/commands/transfer/import/format.ts';
import { untilReplacement } from '../../../../../src/cli/commands/transfer/import/numbered-keys.ts';
import type { Terminal } from '../../../../../src/cli/terminal/output.ts';
import type { CairnClient } from '../../../../../src/client/index.ts';

test('the check of existing keys holds back no more items than a batch has', async () => {
  const client = {
    rangeKeys: () => ({ next: () => Promise.resolve({ done: false }) }),
    getManyRaw: (keys: Buffer[]) => Promise.resolve(keys.map(() => null)),
  } as unknown as CairnClient;
  async function* pages(): AsyncGenerator<Item[]> {
    for (let number = 1; number <= 5; number++) {
      await nextTurn();
      yield [{ number, bytes: 10, operation: { put: `log:${number}`, value: 1 } }];
    }
  }
  const groups = await Array.fromAsync(untilReplacement({} as Terminal, client, 'log:', pages(), 2));
  assert.deepEqual(
    groups.map(({ length }) => length),
    [2, 2, 1],
  );
});
