import assert from 'node:assert/strict';
import { test } from 'node:test';
import { queuedRequestBytes } from '../../../src/ports/memory-budget.ts';
import { MAX_QUEUED_BYTES, QueuePool } from '../../../src/ports/queue-pool.ts';
import { defaultSizes } from '../../../src/server/config/default-sizes.ts';
import { memoryAccount, type MemoryAccount } from '../../../src/server/node/memory-account.ts';
import { tableRows } from '../../docs/pages.ts';

const MIB = 1 << 20;

const accountOf = (memoryMb: number): MemoryAccount => memoryAccount({ cores: 4, memoryBytes: memoryMb * MIB });

/** Memory sizes in MiB, 1 % apart. */
function* sizes(fromMb: number, toMb = 1 << 20): Generator<number> {
  for (let memoryMb = fromMb; memoryMb <= toMb; memoryMb = Math.ceil(1.01 * memoryMb)) yield memoryMb;
}

test('from 4.1 GiB on, the pool does not limit the queues', () => {
  for (const memoryMb of [...sizes(4200), Infinity]) assert.equal(accountOf(memoryMb).queuePoolBytes, Infinity);
});

test('from 3.3 GiB on, the worst case fits into the memory', () => {
  for (const memoryMb of sizes(3380)) assert.ok(accountOf(memoryMb).worstCaseBytes <= memoryMb * MIB, `${memoryMb}`);
});

test('up to 3 GiB, the worst case does not fit, although the pool has its minimum size', () => {
  for (const memoryMb of sizes(256, 3072)) {
    const { queuePoolBytes, worstCaseBytes } = accountOf(memoryMb);
    assert.deepEqual([queuePoolBytes, worstCaseBytes > memoryMb * MIB], [180 * MIB, true], `${memoryMb}`);
  }
});

test('from 512 MiB on, the caches, the budget and the largest queue fit into the memory', () => {
  for (const memoryMb of sizes(512)) {
    const { steadyBytes, budgetBytes } = accountOf(memoryMb);
    assert.ok(steadyBytes + queuedRequestBytes(budgetBytes) <= memoryMb * MIB, `${memoryMb}`);
  }
});

test('on every node, a burst may fill the three queues that can count the same request', () => {
  for (const memoryMb of sizes(64, 8192)) {
    const pool = new QueuePool(accountOf(memoryMb).queuePoolBytes);
    for (const what of ['forwarded calls', 'transactions', 'patches']) {
      const quota = pool.quota(what);
      assert.equal(quota.refusal(MAX_QUEUED_BYTES), null, `${memoryMb}`);
      quota.add(MAX_QUEUED_BYTES);
    }
  }
});

test('the sizing table of tune.md has the default sizes and the worst case', () => {
  const rows = tableRows('docs/operate/tune.md').filter(([memory]) => /^\d+ [MG]iB$/.test(memory!));
  const numberOf = (cell: string): number => Number.parseInt(cell.replace(',', '')) * (/GiB/.test(cell) ? 1024 : 1);
  assert.ok(rows.length >= 5, `expected the sizing table, found ${rows.length} rows`);
  for (const row of rows) {
    const [memoryMb, ...documented] = row.map(numberOf);
    const defaults = defaultSizes({ cores: Infinity, memoryBytes: memoryMb! * MIB });
    const worstCaseMb = Math.ceil(accountOf(memoryMb!).worstCaseBytes / MIB);
    const expected = [defaults.memtableSizeBytes / MIB, defaults.blockCacheSizeBytes / MIB, defaults.workers];
    assert.deepEqual(documented, [...expected, worstCaseMb]);
  }
});
