// Each tenant has a prefix, and all tenants share the indexes. This row compares the planner's choice with a scan of
// the tenant's prefix. Each size has an idle tenant, whose orders are the oldest, and an active tenant, whose orders
// are spread among those of the others.

import { CairnClient } from '../../../src/client/index.ts';
import { startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { compact, preload } from '../../runner/data-set.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { interleave, ratioFigure } from '../../runner/statistics.ts';
import { createIndex, orderOf, PREFIX } from './orders.ts';

const ORDERS = 300_000;
const SIZES = [50, 5000, 100_000];
const OTHER_TENANTS = 200;
const ROUND_SECONDS = 0.04;
const BAR = { reach: 2, aim: 1.5, better: 'lower' } as const;

type Ask = (client: CairnClient, selection: { prefix: string; index?: false }) => Promise<unknown>;

/** `at` is the order's position in time, from 0 to 1. */
export const QUERIES: Readonly<Record<string, Ask>> = {
  'newest 20': (client, selection) => client.queryPage({ ...selection, sort: ['-at'], limit: 20 }),
  'newest 20 open': (client, selection) =>
    client.queryPage({ ...selection, filter: { status: 'open' }, sort: ['-at'], limit: 20 }),
  'first 100 open by key': (client, selection) =>
    client.queryPage({ ...selection, filter: { status: 'open' }, limit: 100 }),
  'any 20 open': (client, selection) => readAll(client.query({ ...selection, filter: { status: 'open' }, limit: 20 })),
  'count of open': (client, selection) => client.aggregate({ ...selection, filter: { status: 'open' } }),
  'count of a short period': (client, selection) => client.aggregate({ ...selection, filter: { at: { $gt: 0.99 } } }),
  'count of a long period': (client, selection) => client.aggregate({ ...selection, filter: { at: { $gt: 0.4 } } }),
};

async function readAll(items: AsyncIterable<unknown>): Promise<unknown[]> {
  const all = [];
  for await (const item of items) all.push(item);
  return all;
}

export async function loadTenants(node: CairnNode, scale: number): Promise<void> {
  const ordersOf = (kind: string): string[] =>
    SIZES.flatMap((size) => Array<string>(Math.ceil(size * scale)).fill(`${kind}${size}`));
  const [idle, active] = [ordersOf('idle'), ordersOf('active')];
  const count = ORDERS * scale;
  // A prime factor permutes the later orders.
  const tenantOf = (n: number): string =>
    idle[n] ?? active[(n * 120_473) % (count - idle.length)] ?? `other${n % OTHER_TENANTS}`;
  await createIndex(node, 'by-time', PREFIX, ['at']);
  await createIndex(node, 'by-status', PREFIX, ['status', 'at']);
  const keyOf = (n: number): string => `${PREFIX}${tenantOf(n)}:${String(n).padStart(6, '0')}`;
  await preload(node, count, keyOf, (n) => ({ ...orderOf(n), at: n / count }));
  await compact(node);
}

async function meanMicroseconds(ask: () => Promise<unknown>, seconds: number): Promise<number> {
  const startMs = performance.now();
  let calls = 0;
  for (; calls === 0 || performance.now() - startMs < 1000 * seconds; calls++) await ask();
  return (1000 * (performance.now() - startMs)) / calls;
}

async function run({ folder, quick, rounds, partitions, say }: Bench): Promise<readonly Figure[]> {
  const node = await startCairn(folder, partitions === undefined ? [] : [`--partitions=${partitions}`]);
  await loadTenants(node, quick ? 0.05 : 1);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`] });
  const compare = async (tenant: string, query: string, ask: Ask): Promise<Figure> => {
    const contestants = [{}, { index: false } as const].map((demand) => ({
      name: query,
      run: (seconds: number) =>
        meanMicroseconds(() => ask(client, { prefix: `${PREFIX}${tenant}:`, ...demand }), seconds),
    }));
    const [planned = [], scan = []] = await interleave(rounds, ROUND_SECONDS, contestants, () => {});
    const ours = { name: `${tenant}, ${query}`, unit: 'µs', rounds: planned };
    const figure = ratioFigure('', '', null, ours, { name: 'the time of a scan', unit: 'µs', rounds: scan });
    say(`${ours.name}: ${figure.value.toFixed(3)} times a scan`);
    return figure;
  };
  const figures: Figure[] = [];
  try {
    for (const size of SIZES) {
      const all: Figure[] = [];
      for (const tenant of [`active${size}`, `idle${size}`]) {
        for (const [query, ask] of Object.entries(QUERIES)) all.push(await compare(tenant, query, ask));
      }
      const worst = all.reduce((a, b) => (b.value > a.value ? b : a));
      const title = `shared index, tenant of ${size.toLocaleString('en')} keys`;
      figures.push(
        { ...worst, name: `shared-index-worst-${size}`, title: `${title}: worst of ${all.length} queries`, bar: BAR },
        { ...all[0]!, name: `shared-index-newest-${size}`, title: `${title}: newest 20 of an active tenant` },
      );
    }
  } finally {
    await client.close();
  }
  return figures;
}

export const sharedIndex: Row = { name: 'shared-index', title: "a tenant's queries by an index of all tenants", run };
