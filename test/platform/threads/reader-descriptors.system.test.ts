// These tests lower the descriptor limit of their own process.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { devNull, tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { NodeDisk } from '../../../src/platform/disk/node-disk.ts';
import { NodeBlockReaderThread } from '../../../src/platform/threads/block-reader-thread.ts';
import { startPageReaderThread } from '../../../src/platform/threads/page-reader-thread.ts';
import type { EngineOptions } from '../../../src/storage/engine/engine-options.ts';
import { visitRows } from '../../../src/storage/engine/visit-rows.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import {
  bytesOf,
  InlineExecutor,
  newDisk,
  openHarness,
  putRecord,
  StandingClock,
  write,
} from '../../storage/engine/engine-harness.ts';

const TABLES = 6;
const PAGE_READER = { pageThreads: { start: startPageReaderThread, maxThreads: 1 } };
const isLimited = spawnSync('prlimit', ['--nofile=256', `--pid=${process.pid}`]).status === 0;
const skip = isLimited ? false : 'prlimit is not installed';

/** Returns a function that scans the only row of a table. */
async function openTables(t: TestContext, threads: Partial<EngineOptions>): Promise<(table: number) => Promise<void>> {
  const directory = mkdtempSync(join(tmpdir(), 'cairn-reader-descriptors-'));
  const disk = new NodeDisk();
  const clock = new StandingClock();
  const executor = new InlineExecutor(disk.blocking);
  const options = { directory, disk, clock, executor, blockCacheSizeBytes: 256, automaticCompaction: false };
  const { engine } = await openHarness(newDisk(), { ...options, ...threads });
  t.after(async () => {
    await engine.close();
    rmSync(directory, { recursive: true });
  });
  const replicas = await engine.replicas.createAll([1, 2]);
  for (let table = 0; table < TABLES; table++) {
    write(engine, replicas[0]!, bytesOf(`${table}`), table + 1, putRecord('x'.repeat(100)));
    await engine.flush();
  }
  const spaces = replicas.map((replicaId) => spaceOf(replicaId, USER_DATA));
  return async (table) => {
    const range = { spaces, startKey: bytesOf(`${table}`), endKey: bytesOf(`${table + 1}`), at: LATEST };
    let rows = 0;
    await visitRows(engine.scan({ ...range, firstPage: { rows: 1, isForward: true } }), clock, () => ++rows > 0);
    assert.equal(rows, 1);
  };
}

function takeAllDescriptors(): number[] {
  const taken: number[] = [];
  assert.throws(
    () => {
      for (;;) taken.push(openSync(devNull, 'r'));
    },
    { code: 'EMFILE' },
  );
  return taken;
}

function countFreeDescriptors(): number {
  const taken = takeAllDescriptors();
  for (const descriptor of taken) closeSync(descriptor);
  return taken.length;
}

for (const kind of ['page', 'block']) {
  const reader = (): Partial<EngineOptions> =>
    kind === 'page' ? PAGE_READER : { blockReaderThread: new NodeBlockReaderThread() };

  test(`a ${kind} reader keeps at most a 64th of the descriptors`, { skip }, async (t) => {
    const scan = await openTables(t, reader());
    await scan(0);
    const freeWithOneFile = countFreeDescriptors();
    for (let table = 1; table < TABLES; table++) await scan(table);
    assert.equal(1 + freeWithOneFile - countFreeDescriptors(), 4);
  });

  // A thread that waited for a descriptor would do so for a minute.
  test(`a ${kind} reader that finds no descriptor closes its files`, { skip, timeout: 45_000 }, async (t) => {
    const scan = await openTables(t, reader());
    await scan(0);
    const taken = takeAllDescriptors();
    try {
      await scan(1);
      assert.equal(countFreeDescriptors(), 1);
    } finally {
      for (const descriptor of taken) closeSync(descriptor);
    }
  });
}
