import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { NodeDisk } from '../../../src/platform/disk/node-disk.ts';
import { startPageReaderThread } from '../../../src/platform/threads/page-reader-thread.ts';
import { visitRows } from '../../../src/storage/engine/visit-rows.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { directoryKeys, testKey } from '../../encoding/codec/test-keys.ts';
import {
  bytesOf,
  InlineExecutor,
  newDisk,
  openHarness,
  putRecord,
  StandingClock,
  write,
} from '../../storage/engine/engine-harness.ts';

test('a thread reads a page of an encrypted table, and its blocks count as cache misses', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'cairn-page-reader-'));
  const disk = new NodeDisk();
  const clock = new StandingClock();
  let pages = 0;
  const start: typeof startPageReaderThread = (listener) =>
    startPageReaderThread({
      onEnd: (error) => listener.onEnd(error),
      onReply: (page) => {
        if (page !== null) pages++;
        listener.onReply(page);
      },
    });
  const { engine } = await openHarness(newDisk(), {
    directory,
    disk,
    clock,
    executor: new InlineExecutor(disk.blocking),
    keys: directoryKeys(testKey(1)),
    blockCacheSizeBytes: 256,
    pageThreads: { start, maxThreads: 1 },
  });
  t.after(async () => {
    await engine.close();
    rmSync(directory, { recursive: true });
  });
  const replicas = await engine.replicas.createAll([1, 2]);
  const names = Array.from({ length: 50 }, (_, i) => `key-${100 + i}`);
  for (const [i, name] of names.entries()) write(engine, replicas[i % 2]!, bytesOf(name), 1, putRecord(name));
  await engine.flush();
  const spaces = replicas.map((replicaId) => spaceOf(replicaId, USER_DATA));
  const firstPage = { rows: 100, isForward: true };
  const cursor = engine.scan({ spaces, startKey: bytesOf(''), endKey: null, at: LATEST, firstPage });
  const records: Uint8Array[] = [];
  await visitRows(cursor, clock, (_key, record) => records.push(record.slice()) > 0);
  assert.deepEqual(records, names.map(putRecord));
  assert.deepEqual([pages, engine.stats().blockCacheMisses], [1, 2]);
});

test('a thread can be stopped while it starts', async () => {
  const ends: (Error | null)[] = [];
  await startPageReaderThread({ onReply: () => {}, onEnd: (error) => ends.push(error) }).stop();
  assert.deepEqual(ends, [null]);
});

test('a thread that fails reports its error', async () => {
  const error = await new Promise((onEnd) => {
    const thread = startPageReaderThread({ onReply: () => {}, onEnd });
    const request = {
      spaces: [256],
      startKey: bytesOf(''),
      endKey: null,
      at: LATEST,
      isForward: true,
      rows: 1,
      fullBytes: 1,
    };
    thread.send({ kind: 'tree', levels: [[7]], added: [] });
    thread.send({ kind: 'read', request });
  });
  assert.ok(error instanceof Error);
});
