import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import type { History } from '../../../src/storage/engine/tree/history.ts';
import { ScanPool } from '../../../src/database/reads/pool/scan-pool.ts';
import { readMorsel } from '../../../src/database/reads/table-reads.ts';
import type { SharedScan } from '../../../src/storage/engine/shared-scan.ts';

const RANGE = { spaces: [], startKey: new Uint8Array(0), endKey: null, at: 1 };
const FAILURE = new Error('the job was not started');

function throwAtOnce(): never {
  throw FAILURE;
}

function engineThatReleasesWith(release: () => void) {
  return {
    history: { keptFrom: 0 } as History,
    shareMorsel: () => ({ scan: { range: RANGE } as unknown as SharedScan, release }),
  };
}

test('a morsel of a backup is released if its job throws instead of rejecting', async () => {
  const release = mock.fn();
  const replicas = { engine: engineThatReleasesWith(release), groups: [], indexes: [], revision: 1 };
  await assert.rejects(readMorsel(replicas, RANGE.startKey, 1000, throwAtOnce), FAILURE);
  assert.equal(release.mock.callCount(), 1);
});

test('a morsel of the pool and its slot are released if its job throws instead of rejecting', async () => {
  const release = mock.fn();
  const executor = { run: throwAtOnce, close: () => Promise.resolve() };
  const pool = new ScanPool({ engine: engineThatReleasesWith(release), executor });
  const attempts = 20;
  for (let i = 0; i < attempts; i++) {
    const morsel = pool.begin(RANGE, 1000, i % 2 === 0 ? { kind: 'count' } : { kind: 'job', run: throwAtOnce });
    assert.equal(await morsel.result, FAILURE);
    morsel.release();
    assert.ok(pool.hasRoom(true));
  }
  assert.equal(release.mock.callCount(), attempts);
});
