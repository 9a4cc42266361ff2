// The row `short-prefix`: the ten items of a random order, in a store that is six times its cache.
// The store has many partitions, because one partition leaves a prefix filter nothing to skip.
import { Prng } from '../../../sim/prng.ts';
import { compiled } from '../../runner/c-program.ts';
import { MANY_PARTITIONS } from '../../runner/cairn-cluster.ts';
import { settle, startCairn } from '../../runner/cairn-node.ts';
import { withFilesCached } from '../../runner/data-files.ts';
import { RequestSequence, type Replayed, type Request } from '../../runner/replay.ts';
import type { Bench, Figure, Row, Series } from '../../runner/row.ts';
import { plainFigure, ratioFigure } from '../../runner/statistics.ts';
import { shuffledIds, VALUE_BYTES, type Document } from './documents.ts';
import { CACHE_FLAGS, cairnStore, LARGE_BATCHES, load, type Store } from './stores.ts';

const ITEMS_PER_ORDER = 10;
const CONNECTIONS = 8;
const WARM_UP_ROUNDS = 2;

/** All numbers have the same length, so this prefix selects the same keys with and without a final colon. */
function orderPrefix(order: number): string {
  return `order:${String(order).padStart(8, '0')}`;
}

function asOrderItem({ value }: Document): Document {
  return { key: `${orderPrefix(Math.floor(value.id / ITEMS_PER_ORDER))}:${value.id % ITEMS_PER_ORDER}`, value };
}

function readsOfOrders({ target }: Store, keys: number, ending: string): RequestSequence {
  const prng = new Prng(ending.length);
  const next = (): Request => {
    const prefix = orderPrefix(prng.below(Math.floor(keys / ITEMS_PER_ORDER))) + ending;
    const bytes = Buffer.from(`GET /api/v1/kv/range?prefix=${prefix} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`);
    return { bytes, minResponseBytes: ITEMS_PER_ORDER * VALUE_BYTES };
  };
  return new RequestSequence(target, next, CONNECTIONS);
}

function cpuSeries(name: string, results: readonly Replayed[]): Series {
  return { name, unit: 'µs', rounds: results.map(({ serverUs }) => serverUs) };
}

async function run(bench: Bench): Promise<Figure[]> {
  compiled('replay');
  const keys = bench.keys ?? (bench.quick ? 20_000 : 3_000_000);
  const node = await startCairn(bench.folder, [...CACHE_FLAGS, `--partitions=${bench.partitions ?? MANY_PARTITIONS}`]);
  const store = cairnStore(node);
  const orders: Store = { ...store, insertMany: (documents) => store.insertMany(documents.map(asOrderItem)) };
  await load(orders, shuffledIds(keys), LARGE_BATCHES);
  await settle(node);
  const [withColon, withoutColon] = [readsOfOrders(store, keys, ':'), readsOfOrders(store, keys, '')];
  const filtered: Replayed[] = [];
  const unfiltered: Replayed[] = [];
  await withFilesCached(bench, async () => {
    for (let round = bench.quick ? 0 : -WARM_UP_ROUNDS; round < bench.rounds; round++) {
      const results = [await withColon.round(bench.seconds), await withoutColon.round(bench.seconds)] as const;
      if (round < 0) continue;
      filtered.push(results[0]);
      unfiltered.push(results[1]);
    }
  });
  const title = `${keys.toLocaleString('en')} keys: a random prefix with ten keys`;
  const rates = filtered.map(({ perSecond }) => perSecond);
  const [ours, reference] = [cpuSeries('ending with ":"', filtered), cpuSeries('without the ":"', unfiltered)];
  return [
    plainFigure('short-prefix-rate', `${title}, ${CONNECTIONS} connections`, '/s', rates),
    ratioFigure('short-prefix-cpu', `${title}, CPU time`, { reach: 0.5, aim: 0.2, better: 'lower' }, ours, reference),
  ];
}

export const shortPrefix: Row = { name: 'short-prefix', title: 'ranges over a short prefix in a large store', run };
