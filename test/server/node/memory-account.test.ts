import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_MAX_FRAME_BYTES } from '../../../src/encoding/codec/client-protocol.js';
import { AdmissionQueue, MAX_QUEUED_BYTES } from '../../../src/ports/admission-queue.js';
import { queuedRequestBytes } from '../../../src/ports/memory-budget.js';
import { RequestGate } from '../../../src/server/api/request-gate.js';
import { memoryAccount, MIN_QUEUED_BYTES, type MemoryAccount } from '../../../src/server/node/memory-account.js';
import { tableRows } from '../../docs/pages.js';
import { ManualClock } from '../api/binary/harness.js';

const MIB = 1 << 20;

const accountOf = (memoryMb: number): MemoryAccount => memoryAccount({ cores: 4, memoryBytes: memoryMb * MIB });

/** Memory sizes in MiB, 1 % apart. */
function* sizes(fromMb: number, toMb = 1 << 20): Generator<number> {
  for (let memoryMb = fromMb; memoryMb <= toMb; memoryMb = Math.ceil(1.01 * memoryMb)) yield memoryMb;
}

test('from 4 GiB on, the queues have their full size', () => {
  for (const memoryMb of [...sizes(4096), Infinity]) assert.equal(accountOf(memoryMb).queueBytes, MAX_QUEUED_BYTES);
});

test('from 3.3 GiB on, the worst case fits into the memory', () => {
  for (const memoryMb of sizes(3380)) assert.ok(accountOf(memoryMb).worstCaseBytes <= memoryMb * MIB, `${memoryMb}`);
});

test('up to 3 GiB, the worst case does not fit, although the queues have their minimum size', () => {
  for (const memoryMb of sizes(256, 3072)) {
    const { queueBytes, worstCaseBytes } = accountOf(memoryMb);
    assert.deepEqual([queueBytes, worstCaseBytes > memoryMb * MIB], [MIN_QUEUED_BYTES, true], `${memoryMb}`);
  }
});

test('from 512 MiB on, the caches, the budget and the largest queue fit into the memory', () => {
  for (const memoryMb of sizes(512)) {
    const { steadyBytes, budgetBytes } = accountOf(memoryMb);
    assert.ok(steadyBytes + queuedRequestBytes(budgetBytes) <= memoryMb * MIB, `${memoryMb}`);
  }
});

test('the smallest queues hold the largest request, and reject a second such request', () => {
  const clock = new ManualClock();
  const queue = new AdmissionQueue('requests', 1, clock, MIN_QUEUED_BYTES);
  const gate = new RequestGate(clock, MIN_QUEUED_BYTES);
  assert.ok(queue.tryAcquire());
  const waits = [
    () => queue.enqueue({ bytes: DEFAULT_MAX_FRAME_BYTES, maxWaitMs: 1000 }, () => {}),
    () => gate.wait(DEFAULT_MAX_FRAME_BYTES, () => {}),
  ];
  for (const wait of waits) {
    wait();
    assert.throws(wait, { code: 'overloaded' });
  }
});

test('tune.md has the figures of the account', () => {
  const rows = tableRows('docs/operate/tune.md');
  const first = rows.findIndex((row) => row.includes('worst case')) + 2;
  const mebibytesOf = (cell: string): number => Number.parseInt(cell.replace(',', '')) * (/GiB/.test(cell) ? 1024 : 1);
  for (const row of rows.slice(first, first + 5)) {
    const [memoryMb, ...documented] = row.map(mebibytesOf);
    const { steadyBytes, queueBytes, worstCaseBytes } = accountOf(memoryMb!);
    assert.deepEqual(documented, [steadyBytes / MIB, queueBytes / MIB, Math.ceil(worstCaseBytes / MIB)]);
  }
});
