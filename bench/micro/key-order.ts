import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { xxHash32 } from '../../src/base/hash.ts';
import { Prng } from '../../sim/prng.ts';
import { Engine } from '../../src/storage/engine/engine.ts';
import type { EngineJobs } from '../../src/storage/engine/jobs/jobs.ts';
import { LATEST, makeRowKey, readSpace, SPACE_BYTES, spaceOf, USER_DATA } from '../../src/storage/lsm/row-key.ts';
import { NodeBlockReaderThread } from '../../src/platform/threads/block-reader-thread.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { NodeDisk } from '../../src/platform/disk/node-disk.ts';
import { readPoolCode } from '../../src/platform/threads/thread-code.ts';
import { PiscinaExecutor } from '../../src/platform/threads/piscina-executor.ts';

/**
 * Compares two orders of the tree: by partition first, as it is, and by user key alone.
 *   node dist/bench/micro/key-order.js [--keys 100000] [--order partition|key]
 * For the second, the rows of all 64 partitions share one space, and a key's hash tells its
 * partition. Keys are written in random order, into memtables of a tenth of their size. Times are
 * the CPU time of all threads.
 */
const PARTITIONS = 64;
const PAGE_ITEMS = 100;
const UNCACHED_PAGES = 200;
const RECORD_BYTES = 101;

const { values: flags } = parseArgs({
  options: { keys: { type: 'string', default: '100000' }, order: { type: 'string' } },
});
const KEYS = Number(flags.keys);

const keyOf = (index: number): Uint8Array => Buffer.from(`key:${String(index).padStart(12, '0')}`);
const keys = Array.from({ length: KEYS }, (_, index) => keyOf(index));
const executor = new PiscinaExecutor<EngineJobs>({
  ...readPoolCode(),
  backgroundThreads: 1,
});

async function cpuUs(count: number, work: (i: number) => Promise<void>): Promise<number> {
  const before = process.cpuUsage();
  for (let i = 0; i < count; i++) await work(i);
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

async function fill(engine: Engine, spaces: readonly number[]): Promise<void> {
  const record = Buffer.alloc(RECORD_BYTES, 'x').fill(0, 0, 1);
  for (let i = 0; i < KEYS; i++) {
    // A prime step gives each key once.
    const key = keys[(i * 1_299_709) % KEYS]!;
    const hash = xxHash32(key, 0, key.length);
    record.write(hash.toString(2), 1);
    if (i % 1000 === 0) await engine.settled();
    engine.prepare(key.length + record.length, 1);
    engine.insert(spaces[hash % spaces.length]!, key, 0, key.length, hash, 1 + i, record, 0, record.length);
  }
  await engine.flush();
  await engine.settled();
}

async function readPage(engine: Engine, spaces: readonly number[], first: number): Promise<void> {
  const cursor = engine.scan({ spaces, startKey: keys[first]!, endKey: null, at: LATEST });
  while (!cursor.seekToFirst()) await cursor.load();
  for (let count = 0; count < PAGE_ITEMS && cursor.valid; count++) while (!cursor.next()) await cursor.load();
  cursor.close();
}

/** Finds the rows of partition 0, as its move to another node does. Returns the rows passed. */
async function readPartition(engine: Engine, space: number): Promise<number> {
  const [lower, upper] = [makeRowKey(space, keyOf(0)), makeRowKey(space, keyOf(KEYS))];
  const cursor = engine.cursor({ lower, upper });
  let [passed, found] = [0, 0];
  while (!cursor.seek(lower, LATEST)) await cursor.load();
  for (; cursor.valid; passed++) {
    const { key, keyStart, keyLength } = cursor;
    if (readSpace(key, keyStart) !== space) break;
    if (xxHash32(key, keyStart + SPACE_BYTES, keyLength - SPACE_BYTES) % PARTITIONS === 0) found++;
    while (!cursor.next()) await cursor.load();
  }
  cursor.close();
  if (found === 0) throw new Error('expected rows in partition 0, found none');
  return passed;
}

async function measure(directory: string, spaceCount: number): Promise<Record<string, number>> {
  const open = (blockCacheSizeBytes: number): Promise<Engine> =>
    Engine.open({
      directory,
      disk: new NodeDisk(),
      executor,
      blockReaderThread: new NodeBlockReaderThread(),
      clock: new NodeClock(),
      memtableSizeBytes: KEYS * 15,
      blockCacheSizeBytes,
      historyWindowMs: 0,
      nowRevision: () => KEYS,
      captureAppliedState: () => ({ groups: [], clockBound: 0 }),
      onError: (error) => {
        throw error;
      },
    });
  const prng = new Prng(1);
  let engine = await open(KEYS * 1000);
  const replicaIds = await engine.replicas.createAll(Array.from({ length: spaceCount }, (_, i) => i + 1));
  const spaces = replicaIds.map((replicaId) => spaceOf(replicaId, USER_DATA));
  const writeUs = (await cpuUs(1, () => fill(engine, spaces))) / KEYS;
  const { flushedBytes, compactionWrittenBytes } = engine.stats();
  const page = (): Promise<void> => readPage(engine, spaces, prng.below(KEYS));
  await cpuUs(KEYS / 20, page);
  const cachedUs = await cpuUs(5000, page);
  await engine.close();
  engine = await open(KEYS * 10);
  await cpuUs(UNCACHED_PAGES, page);
  const before = engine.stats().blockCacheMisses;
  const uncachedUs = await cpuUs(UNCACHED_PAGES, page);
  const misses = (engine.stats().blockCacheMisses - before) / UNCACHED_PAGES;
  let passed = 0;
  const moveUs = await cpuUs(1, async () => void (passed = await readPartition(engine, spaces[0]!)));
  await engine.close();
  const figures = {
    'write, with flush and compaction, us': writeUs,
    'bytes compacted for 100 flushed': (100 * compactionWrittenBytes) / flushedBytes,
    'range from the cache, us': cachedUs,
    'range of 12 times the cache, us': uncachedUs,
    'its cache misses': misses,
    'reading one partition, ms': moveUs / 1000,
    'its rows passed': passed,
  };
  return Object.fromEntries(Object.entries(figures).map(([name, value]) => [name, Number(value.toPrecision(3))]));
}

for (const [order, spaceCount] of Object.entries({ partition: PARTITIONS, key: 1 })) {
  if (flags.order !== undefined && flags.order !== order) continue;
  const directory = await mkdtemp(join(tmpdir(), 'cairn-bench-key-order-'));
  try {
    console.log(`by ${order}`, await measure(directory, spaceCount));
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
await executor.close();
