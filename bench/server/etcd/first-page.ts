// The first page of a list has the count of its whole range. Its cost must not grow with that range, although each
// page follows a write that changes the count.
import assert from 'node:assert/strict';
import { VALUE_TEXT } from '../../runner/data-set.ts';
import { EtcdClient } from '../../runner/etcd-client.ts';
import type { Item } from '../../runner/etcd-requests.ts';
import type { Bar, Bench, Figure, Row, Series } from '../../runner/row.ts';
import { interleave, ratioFigure, type Contestant } from '../../runner/statistics.ts';
import { startCairnStore } from './stores.ts';

const SIZES = [1_000_000, 10_000];
const QUICK_SIZES = [2000, 1000];
const LIMITS = [1, 500];
const FILL_KEYS = 100_000;
const MAX_ROUND_SECONDS = 1.5;
const BAR: Bar = { reach: 2, aim: 1.2, better: 'lower' };

const keyOf = (size: number, i: number): string => `/${size}/${String(i).padStart(7, '0')}`;

/** Deletes a key and creates the key again, and reads the first page after each write. */
async function twoPages(client: EtcdClient, size: number, limit: number): Promise<void> {
  const page = { key: Buffer.from(`/${size}/`), rangeEnd: Buffer.from(`/${size}0`), limit };
  const key = Buffer.from(keyOf(size, Math.floor(Math.random() * size)));
  await client.call('DeleteRange', { key });
  assert.equal((await client.call('Range', page)).count, size - 1);
  await client.call('Put', { key, value: Buffer.from(VALUE_TEXT) });
  assert.equal((await client.call('Range', page)).count, size);
}

async function run(bench: Bench): Promise<Figure[]> {
  const sizes = bench.quick ? QUICK_SIZES : SIZES;
  const store = await startCairnStore(bench, 1);
  for (const size of sizes) {
    for (let first = 0; first < size; first += FILL_KEYS) {
      const length = Math.min(FILL_KEYS, size - first);
      await store.fill(Array.from({ length }, (_, i): Item => [keyOf(size, first + i), VALUE_TEXT]));
    }
  }
  const node = await store.leader();
  const client = await EtcdClient.connect(store.endpoints[0]!);
  const contestant = (size: number, limit: number): Contestant => ({
    name: `${size.toLocaleString('en')} keys`,
    async run(seconds) {
      await twoPages(client, size, limit);
      const [beforeMs, endMs] = [node.cpuMs(), performance.now() + seconds * 1000];
      let pages = 0;
      for (; performance.now() < endMs; pages += 2) await twoPages(client, size, limit);
      return ((node.cpuMs() - beforeMs) * 1000) / pages;
    },
  });
  try {
    const figures: Figure[] = [];
    for (const limit of LIMITS) {
      const contestants = sizes.map((size) => contestant(size, limit));
      const costs = await interleave(bench.rounds, Math.min(bench.seconds, MAX_ROUND_SECONDS), contestants, bench.say);
      const series = (i: number): Series => ({ name: contestants[i]!.name, unit: 'µs', rounds: costs[i]! });
      const title = `CPU time of a write and a first page of ${limit}, on ${contestants[0]!.name}`;
      figures.push(ratioFigure(`etcd-first-page-${limit}`, title, BAR, series(0), series(1)));
    }
    return figures;
  } finally {
    client.close();
  }
}

export const etcdFirstPage: Row = { name: 'etcd-first-page', title: 'the first page of a list beside writes', run };
