import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { Prng } from '../../../../sim/prng.ts';
import type { Revision } from '../../../../src/base/times.ts';
import type { Engine } from '../../../../src/storage/engine/engine.ts';
import { TOMBSTONE_RECORD } from '../../../../src/storage/lsm/record.ts';
import { spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import { bytesOf, newDisk, openHarness, putRecord, write } from '../engine-harness.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 3);
const KEYS = 300;
const GROUPS = [1, 2, 3, 4];

afterEach(() => plantMutations([]));

const nameOf = (index: number): string => String(index).padStart(4, '0');

interface Page {
  readonly replicas: readonly number[];
  readonly start: number;
  readonly end: number;
  readonly at: Revision;
  readonly isForward: boolean;
  readonly limit: number;
}

/** Each item as `key=value`. */
async function read(engine: Engine, { replicas, start, end, at, isForward, limit }: Page): Promise<string[]> {
  const spaces = replicas.map((replicaId) => spaceOf(replicaId, USER_DATA));
  const bounds = { startKey: bytesOf(nameOf(start)), endKey: bytesOf(nameOf(end)) };
  const cursor = engine.scan({ spaces, ...bounds, at, firstPage: { rows: limit, isForward } });
  const text = (bytes: Uint8Array, from: number, length: number): string =>
    String.fromCharCode(...bytes.subarray(from, from + length));
  const items: string[] = [];
  while (!(isForward ? cursor.seekToFirst() : cursor.seekToLast())) await cursor.load();
  while (cursor.valid && items.length < limit) {
    const { key, keyStart, keyLength, value, valueStart, valueLength } = cursor;
    items.push(`${text(key, keyStart, keyLength)}=${text(value, valueStart + 1, valueLength - 1)}`);
    while (!(isForward ? cursor.next() : cursor.previous())) await cursor.load();
  }
  cursor.close();
  return items;
}

const SEVERAL_SPACES = (all: readonly number[]) => [all, all, all.slice(1)];
const ONE_SPACE = (all: readonly number[]) => all.map((replicaId) => [replicaId]);

async function runModel(seed: number, replicaSets = SEVERAL_SPACES): Promise<void> {
  const prng = new Prng(seed);
  const blockCacheSizeBytes = [256 * 1024, 16 * 1024, 0][seed % 3]!;
  const harness = await openHarness(newDisk(seed), {
    blockCacheSizeBytes,
    table: { blockSizeBytes: 256, compress: false },
    historyWindowMs: 1000,
  });
  const { engine } = harness;
  const all = await engine.replicas.createAll(GROUPS);
  const replicaOf = (index: number): number => all[index % all.length]!;
  const versions: { revision: Revision; value: string | null }[][] = Array.from({ length: KEYS }, () => []);
  for (let step = 0; step < 300; step++) {
    for (let count = prng.pick([0, 0, 0, 0, 1, 1, 2, 15]); count > 0; count--) {
      const [index, revision] = [prng.below(KEYS), ++harness.now];
      const value = prng.chance(0.25) ? null : String(revision);
      versions[index]!.push({ revision, value });
      const record = value === null ? TOMBSTONE_RECORD : putRecord(value);
      write(engine, replicaOf(index), bytesOf(nameOf(index)), revision, record);
    }
    if (prng.chance(0.04)) await (prng.chance(0.3) ? engine.compact() : engine.flush());
    const page: Page = {
      replicas: prng.pick(replicaSets(all)),
      start: prng.below(KEYS),
      end: prng.pick([KEYS, prng.below(KEYS)]),
      at: Math.max(0, harness.now - prng.pick([0, 0, 0, 3, 200])),
      isForward: prng.chance(0.5),
      limit: prng.pick([1, 20, KEYS]),
    };
    const expected = versions.flatMap((list, index) => {
      const value = list.findLast(({ revision }) => revision <= page.at)?.value ?? null;
      const isWanted = index >= page.start && index < page.end && page.replicas.includes(replicaOf(index));
      return isWanted && value !== null ? [`${nameOf(index)}=${value}`] : [];
    });
    if (!page.isForward) expected.reverse();
    assert.deepEqual(await read(engine, page), expected.slice(0, page.limit), `scan at ${page.at}`);
    assert.ok(engine.stats().blockCacheBytes <= blockCacheSizeBytes);
  }
  assert.deepEqual(harness.errors, []);
  await engine.close();
}

test('Rule key-orders-hide-nothing: scans agree with the list of all versions between writes, flushes and compactions', async () => {
  for (let seed = 0; seed < SEEDS; seed++) await runModel(seed);
});

test('Rule key-orders-hide-nothing: scans of one space agree with the list of all versions', async () => {
  for (let seed = 0; seed < SEEDS; seed++) await runModel(seed, ONE_SPACE);
});

for (const [bug, replicaSets] of [
  ['engine-spans-outlive-tables', SEVERAL_SPACES],
  ['engine-spans-outlive-tables', ONE_SPACE],
  ['engine-spans-used-in-the-past', SEVERAL_SPACES],
  ['engine-spans-used-in-the-past', ONE_SPACE],
  ['engine-key-order-lacks-rows', SEVERAL_SPACES],
] as const) {
  test(`the model finds the planted bug ${bug}${replicaSets === ONE_SPACE ? ' in one space' : ''}`, async () => {
    plantMutations([bug]);
    await assert.rejects(async () => {
      for (let seed = 0; seed < 20; seed++) await runModel(seed, replicaSets);
    }, /scan at/);
  });
}

test('a range within one that was read before looks up no block, also after writes', async () => {
  const { engine } = await openHarness(newDisk(), { blockCacheSizeBytes: 1 << 20 });
  const replicas = await engine.replicas.createAll(GROUPS);
  const put = (index: number, revision: Revision): void =>
    write(engine, replicas[index % replicas.length]!, bytesOf(nameOf(index)), revision, putRecord(`v${revision}`));
  for (let index = 0; index < KEYS; index++) put(index, 1);
  await engine.flush();
  const page = { replicas, start: 0, end: KEYS, at: 2, isForward: true, limit: KEYS };
  await read(engine, page);
  put(151, 2);
  const { blockCacheHits, blockCacheMisses } = engine.stats();
  assert.deepEqual(await read(engine, { ...page, start: 150, limit: 2 }), ['0150=v1', '0151=v2']);
  assert.deepEqual(await read(engine, { ...page, end: 153, isForward: false, limit: 2 }), ['0152=v1', '0151=v2']);
  const after = engine.stats();
  assert.deepEqual([after.blockCacheHits, after.blockCacheMisses], [blockCacheHits, blockCacheMisses]);
  await engine.close();
});

test('ranges in each of 64 partitions keep their batches, and those of all partitions', async () => {
  const { engine } = await openHarness(newDisk(), { blockCacheSizeBytes: 16 << 20 });
  const all = await engine.replicas.createAll(Array.from({ length: 64 }, (_, i) => i + 1));
  for (let index = 0; index < KEYS; index++) write(engine, all[index % 64]!, bytesOf(nameOf(index)), 1, putRecord('v'));
  await engine.flush();
  const readEach = async (): Promise<number> => {
    for (const replicas of [all, ...all.map((replicaId) => [replicaId])]) {
      await read(engine, { replicas, start: 0, end: KEYS, at: 1, isForward: true, limit: KEYS });
    }
    return engine.stats().blockCacheHits + engine.stats().blockCacheMisses;
  };
  assert.equal(await readEach(), await readEach());
  await engine.close();
});

test('a range of one space in a store that is larger than the batches gets batches only when it is repeated', async () => {
  const { engine } = await openHarness(newDisk(), { blockCacheSizeBytes: 1 << 20, memtableSizeBytes: 4 << 20 });
  const replicas = await engine.replicas.createAll([1]);
  for (let i = 0; i < 1000; i++) write(engine, replicas[0]!, bytesOf(nameOf(i)), 1, putRecord('x'.repeat(500)));
  await engine.flush();
  const needsBlocks: boolean[] = [];
  while (needsBlocks.length < 10) {
    const before = engine.stats().blockCacheHits + engine.stats().blockCacheMisses;
    await read(engine, { replicas, start: 100, end: 150, at: 1, isForward: true, limit: 50 });
    needsBlocks.push(engine.stats().blockCacheHits + engine.stats().blockCacheMisses > before);
  }
  assert.equal(needsBlocks.indexOf(false), 9);
  await engine.close();
});
