import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { reduceScan } from '../../../../src/database/reads/pool/scan-job.ts';
import type { SharedScan } from '../../../../src/storage/engine/shared-scan.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import { bytesOf, newDisk, openHarness, putRecord, readAt, write } from '../engine-harness.ts';
import { InlineBlockReader } from '../inline-block-reader.ts';

const KEYS = 600;
const keyOf = (i: number): Uint8Array => bytesOf(`key${1000 + i}`);
const valueOf = (i: number): string => `${1000 + i}`.repeat(40);
const EXPECTED = Array.from({ length: KEYS }, (_, i) => valueOf(i));

/** A table of 100 KB, in blocks of three values. */
async function openStore(blockCacheSizeBytes: number) {
  const disk = newDisk();
  const { engine } = await openHarness(disk, {
    blockReaderThread: new InlineBlockReader(disk.blocking),
    blockCacheSizeBytes,
    memtableSizeBytes: 1 << 20,
    table: { blockSizeBytes: 512 },
  });
  const [replica] = await engine.replicas.createAll([1]);
  for (let i = 0; i < KEYS; i++) write(engine, replica!, keyOf(i), 5, putRecord(valueOf(i)));
  await engine.flush();
  const range = { spaces: [spaceOf(replica!, USER_DATA)], startKey: keyOf(0), endKey: null, at: LATEST };
  const share = () => engine.shareMorsel(range, Infinity, true);
  const get = async (first: number, end: number): Promise<void> => {
    for (let i = first; i < end; i++) await readAt(engine, replica!, keyOf(i), LATEST);
  };

  /** Does the job of a worker. */
  const reduce = (scan: SharedScan): { values: string[]; opens: number } => {
    const open = test.mock.method(disk.blocking, 'open');
    const output = new Uint8Array(1 << 18);
    const reduction = { kind: 'lines', keysOnly: false, summaryBytes: 1 << 18 } as const;
    const { summaries } = reduceScan(disk.blocking, { scan: structuredClone(scan), reduction, output });
    open.mock.restore();
    const lines = Buffer.from(output.subarray(0, summaries[0]!.length)).toString();
    return { values: lines.match(/\d{160}/g) ?? [], opens: open.mock.callCount() };
  };

  /** Returns how many files the worker has opened. */
  const scan = async (): Promise<number> => {
    const morsel = share();
    const { values, opens } = reduce(morsel.scan);
    morsel.release();
    assert.deepEqual(values, EXPECTED);
    // The loads pass the block reader's queue and its answers.
    for (let turn = 0; turn < 5; turn++) await setImmediate();
    return opens;
  };
  return { engine, share, get, reduce, scan };
}

test('one scan loads few blocks into the cache, and repeated scans read no file', async () => {
  const { engine, scan } = await openStore(1 << 20);
  assert.equal(await scan(), 1);
  const afterOne = engine.stats().blockCacheBlocks;
  for (let i = 0; i < 8; i++) await scan();
  assert.equal(await scan(), 0);
  assert.ok(afterOne > 0 && afterOne < engine.stats().blockCacheBlocks / 6, `${afterOne} blocks`);
  await engine.close();
  assert.equal(engine.stats().blockCacheBlocks, 0, 'no block stays pinned');
});

test('scans of more data than the cache holds evict no block of a get', async () => {
  const { engine, get, scan } = await openStore(80_000);
  await get(300, 360);
  const cachedByGets = engine.stats().blockCacheBlocks;
  for (let i = 0; i < 20; i++) await scan();
  const { blockCacheMisses, blockCacheBlocks, blockCacheBytes } = engine.stats();
  assert.ok(blockCacheBlocks > cachedByGets && blockCacheBytes <= 60_000, `${blockCacheBytes} bytes`);
  await get(300, 360);
  assert.equal(engine.stats().blockCacheMisses, blockCacheMisses);
  await engine.close();
});

async function scanBesideEvictions(): Promise<void> {
  const { engine, share, get, reduce } = await openStore(20_000);
  await get(0, 30);
  const morsel = share();
  await get(30, KEYS);
  assert.deepEqual(reduce(morsel.scan).values, EXPECTED);
  morsel.release();
  await engine.close();
}

test('Rule blocks-in-use-stay-intact: a worker keeps its lent blocks while gets evict all others', async () => {
  await scanBesideEvictions();
  plantMutations(['engine-lent-block-not-pinned']);
  await assert.rejects(scanBesideEvictions()).finally(() => plantMutations([]));
});
