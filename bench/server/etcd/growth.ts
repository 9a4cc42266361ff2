// Lists, watches and leases at two sizes. A rate that stays level shows that the work is linear.
import assert from 'node:assert/strict';
import { EtcdClient } from '../../runner/etcd-client.ts';
import { VALUE_TEXT } from '../../runner/data-set.ts';
import type { Item } from '../../runner/etcd-requests.ts';
import { putAll } from '../../runner/etcd.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { againstEtcd, forEachNumber, perSecond, startStores, type EtcdStore } from './stores.ts';

const SIZES = [10_000, 100_000];
const QUICK_SIZES = [100, 1000];
const PAGE_KEYS = 500;
const IN_FLIGHT = 64;
const LEASE_SECONDS = 600;

type Task = (client: EtcdClient, items: readonly Item[], store: EtcdStore) => Promise<void>;

function itemsOf(size: number): Item[] {
  return Array.from({ length: size }, (_, i) => [`/${size}/${String(i).padStart(6, '0')}`, VALUE_TEXT]);
}

const list: Task = async (client, items) => {
  const rangeEnd = Buffer.from(`${items.at(-1)![0]}\0`);
  let revision = 0;
  for (let first = 0; first < items.length; first += PAGE_KEYS) {
    const page = await client.call('Range', {
      key: Buffer.from(items[first]![0]),
      rangeEnd,
      limit: PAGE_KEYS,
      revision,
    });
    assert.equal(page.count, items.length - first);
    revision ||= page.header.revision;
  }
};

const watch: Task = async (client, items, store) => {
  const stream = client.stream('Watch');
  await forEachNumber(items.length, IN_FLIGHT, async (i) => {
    stream.send({ createRequest: { key: Buffer.from(items[i]![0]) } });
    assert.equal((await stream.next()).canceled, false);
  });
  const leader = await store.leader();
  const events = forEachNumber(items.length, 1, async () => assert.equal((await stream.next()).events.length, 1));
  await Promise.all([putAll(leader, items), events]);
  await forEachNumber(items.length, IN_FLIGHT, async (watchId) => {
    stream.send({ cancelRequest: { watchId } });
    assert.equal((await stream.next()).canceled, true);
  });
  stream.close();
};

const lease: Task = async (client, { length }) => {
  const forEachLease = (call: (ID: bigint) => Promise<unknown>): Promise<void> =>
    forEachNumber(length, IN_FLIGHT, (i) => call(BigInt(length + i)));
  await forEachLease((ID) => client.call('LeaseGrant', { ID, TTL: LEASE_SECONDS }));
  const stream = client.stream('LeaseKeepAlive');
  await forEachLease(async (ID) => {
    stream.send({ ID });
    assert.equal((await stream.next()).TTL, LEASE_SECONDS);
  });
  stream.close();
  await forEachLease((ID) => client.call('LeaseRevoke', { ID }));
};

const TASKS: readonly (readonly [name: string, title: string, task: Task])[] = [
  ['list', `keys, listed in pages of ${PAGE_KEYS} with counts`, list],
  ['watch', 'watches, each created, notified and cancelled', watch],
  ['lease', 'leases, each granted, renewed and revoked', lease],
];

async function run(bench: Bench): Promise<Figure[]> {
  const sizes = bench.quick ? QUICK_SIZES : SIZES;
  const stores = await startStores(bench, 1);
  for (const store of stores) await store.fill(sizes.flatMap(itemsOf));
  const figures: Figure[] = [];
  for (const [name, title, task] of TASKS) {
    for (const size of sizes) {
      const items = itemsOf(size);
      const rates: number[][] = [];
      for (const store of stores) {
        const client = await EtcdClient.connect(store.endpoints[0]!);
        try {
          if (size === sizes[0]) await task(client, items, store);
          rates.push([await perSecond(size, () => task(client, items, store))]);
        } finally {
          client.close();
        }
        bench.say(`${store.name} ${name}, ${size}: ${Math.round(rates.at(-1)![0]!)} /s`);
      }
      figures.push(againstEtcd(`etcd-${name}-${size}`, `${size.toLocaleString('en')} ${title}`, null, rates));
    }
  }
  return figures;
}

export const etcdGrowth: Row = { name: 'etcd-growth', title: 'lists, watches and leases at two sizes', run };
