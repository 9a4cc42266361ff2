import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AvailabilityChecker } from '../../../../sim/checkers/availability.ts';
import { askTransaction } from '../../../../sim/cluster/client-transaction.ts';
import { spansOf } from '../../../../sim/cluster/shared-target.ts';
import { INLINE_COMPRESSOR } from '../../../../sim/ports/inline-compressor.ts';
import { MemoryTarget } from '../../../../sim/ports/memory-target.ts';
import { batch, putOf, write, written } from '../../../../sim/writing.ts';
import { etcdPartition } from '../../../../src/base/etcd-keys.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { parseQuery } from '../../../../src/encoding/json/query/parse-request.ts';
import type { Node } from '../../../../src/server/node/node.ts';
import { bytes, EVERYTHING, message, text } from '../../../database/etcd/kv-world.ts';
import { DamagedWorld, PARTITIONS, textOf } from './damaged-world.ts';

const ALL = { startKey: bytes('k'), endKey: bytes('l') };
const PARTITION = 1;

/** Reads the damaged `key`, among others, and checks the response. */
type Request = (node: Node, key: string, world: DamagedWorld, since: number) => Promise<void>;

async function count({ service }: Node, countOnly: boolean): Promise<number> {
  const scan = await service.openScan({
    ...ALL,
    reverse: false,
    keysOnly: countOnly,
    at: 0,
    ...(countOnly && { countOnly }),
  });
  let total = 0;
  while (!scan.done) await scan.read(7, 1 << 20, (item) => void (total += countOnly ? (item.count ?? 1) : 1));
  scan.close();
  return total;
}

const SCANS = {
  'a range': async (node, _key, { keys }) => assert.equal(await count(node, false), keys.length),
  'a count': async (node, _key, { keys }) => assert.equal(await count(node, true), keys.length),
  async 'a get of many keys'({ service }, _key, { keys }) {
    const { versions } = await service.multiGet(keys.map(bytes), { at: 0 });
    assert.deepEqual(
      versions.map((version) => JSON.parse(text(version!.value)) as unknown),
      keys.map(textOf),
    );
  },
  async 'a query'({ service }, _key, { keys }) {
    const response = await service.query(parseQuery(bytes('{"prefix":"k","limit":100}')), {});
    assert.equal((JSON.parse(text(response)) as { items: unknown[] }).items.length, keys.length);
  },
  async 'a watch of the past'({ service }, _key, { keys }, since) {
    const watch = await service.openWatch({ ranges: [ALL], since, withState: false, withPrevious: true });
    let total = 0;
    while (total < keys.length - 1) {
      const event = await watch.next();
      assert.ok(event !== null);
      if (event.kind === 'changes') total += event.changes.length;
    }
    watch.close();
    assert.equal(total, keys.length - 1);
  },
} satisfies Record<string, Request>;

const REQUESTS: Record<string, Request> = {
  ...SCANS,
  async 'a get'({ service }, key) {
    const version = await service.get(hashKey(bytes(key), PARTITIONS), { at: 0 });
    assert.equal(JSON.parse(text(version!.value)), textOf(key));
  },
  async 'a stale get'({ service }, key) {
    const version = await service.get(hashKey(bytes(key), PARTITIONS), { at: 0, consistency: 'stale' });
    assert.equal(JSON.parse(text(version!.value)), textOf(key));
  },
};

const WRITES: Record<string, Request> = {
  async 'a conditional put'({ service }, key) {
    assert.equal(
      written(await write(service, putOf(PARTITIONS, key, '1', { condition: { exists: true } }))).error,
      null,
    );
  },
  async 'a batch'({ service }, key, world) {
    const deletions = [key, world.keyOf(0), world.keyOf(2)].map(
      (name) => ({ kind: 'delete', key: hashKey(bytes(name), PARTITIONS), condition: null }) as const,
    );
    assert.deepEqual(
      (await batch(service, deletions)).map(({ deleted }) => deleted),
      [true, true, true],
    );
  },
  async 'a transaction'({ service }, key, world) {
    const writes = [key, world.keyOf(0)].map((name) => ({ key: name, value: 'v' }));
    assert.equal((await askTransaction(service, { compares: [], reads: [key], writes })).kind, 'committed');
  },
};

async function firstRevision(world: DamagedWorld): Promise<number> {
  const { service } = world.host('n1').running!.node;
  return (await world.run(service.get(hashKey(bytes(world.keys[0]!), PARTITIONS), { at: 0 })))!.revision;
}

for (const [name, request] of Object.entries(REQUESTS)) {
  test(`Rule damage-is-routed-around: ${name} succeeds at a damaged leader, and at a damaged follower`, async () => {
    for (const role of [0, 1] as const) {
      const world = await new DamagedWorld().fill();
      const host = world.byRole(PARTITION)[role];
      world.damage(host, world.keyOf(PARTITION));
      await world.run(request(host.running!.node, world.keyOf(PARTITION), world, await firstRevision(world)));
      await world.untilRepaired(host);
      assert.equal(host.running!.node.host.tableRepairs.repairedCount, 1, 'only the damaged replica is repaired');
      await world.finish();
    }
  });
}

for (const [name, request] of Object.entries(WRITES)) {
  test(`Rule damage-is-routed-around: ${name} that reads a damaged row is executed once`, async () => {
    for (const via of [0, 1] as const) {
      const world = await new DamagedWorld().fill();
      const hosts = world.byRole(PARTITION);
      const key = world.keyOf(PARTITION);
      const { node } = hosts[via].running!;
      world.damage(hosts[0], key);
      await world.run(request(node, key, world, 0));
      const { versions } = await world.run(
        node.service.versions(hashKey(bytes(key), PARTITIONS), { before: 0, limit: 9 }),
      );
      assert.equal(versions.length, 2);
      await world.untilRepaired(hosts[0]);
      await world.finish();
    }
  });
}

for (const [name, request] of Object.entries<Request>(SCANS)) {
  test(`${name} succeeds if each partition has only one intact replica, each on another node`, async () => {
    const world = await new DamagedWorld().fill();
    for (let partition = 0; partition < PARTITIONS; partition++) {
      for (const host of world.cluster.hosts)
        if (host.name !== `n${partition + 1}`) world.damage(host, world.keyOf(partition));
    }
    const since = await firstRevision(world);
    await world.run(Promise.all(world.cluster.hosts.map(({ running }) => request(running!.node, '', world, since))));
    await world.untilRepaired(...world.cluster.hosts);
    await world.finish();
  });
}

for (const [name, request] of Object.entries({ ...REQUESTS, ...WRITES })) {
  test(`Rule holes-are-repaired: ${name} succeeds if all replicas have lost different keys, and all replicas heal`, async () => {
    const world = await new DamagedWorld().fill();
    const since = await firstRevision(world);
    const hosts = world.byRole(PARTITION);
    const keys = hosts.map((_, i) => world.keyOf(PARTITION, 3 + 5 * i));
    for (const [i, host] of hosts.entries()) {
      world.damage(host, keys[i]!);
      world.delayRepairs(host, 300);
    }
    for (const host of hosts) await world.findDamage(host);
    const asked = name in WRITES ? hosts.slice(0, 1) : hosts;
    await world.run(Promise.all(asked.map(({ running }, i) => request(running!.node, keys[i]!, world, since))));
    await world.untilRepaired(...hosts);
    await world.finish();
  });
}

test('the etcd API serves a key, a range and a put that meet damage', async () => {
  const names = Array.from({ length: 16 }, (_, i) => `/pods/${10 + i}`);
  const name = names[8]!;
  const key = bytes(name);
  const calls: readonly ((kv: ReturnType<Node['etcd']['kv']>) => Promise<Uint8Array>)[] = [
    async (kv) => (await kv.range(message('RangeRequest', { key }))).kvs[0]!.value,
    async (kv) => (await kv.range(message('RangeRequest', { ...EVERYTHING, serializable: true }))).kvs[8]!.value,
    async (kv) => (await kv.put(message('PutRequest', { key, prevKv: true }))).prevKv!.value,
  ];
  for (const call of calls) {
    const world = new DamagedWorld();
    await world.fill(async () => {
      const { etcd } = world.host('n1').running!.node;
      await etcd.keyspace.enable();
      for (const each of names)
        await etcd.kv(null).put(message('PutRequest', { key: bytes(each), value: bytes(textOf(each)) }));
    });
    const [leader] = world.byRole(etcdPartition(PARTITIONS));
    world.damage(leader, name);
    assert.equal(text(await world.run(call(leader.running!.node.etcd.kv(null)))), textOf(name));
    await world.untilRepaired(leader);
    await world.finish();
  }
});

test('a node with unreadable tables lists an index and answers a query by that index before its repair', async () => {
  const world = new DamagedWorld();
  await world.fill(async () => {
    const { indexes, service } = world.host('n1').running!.node;
    for (let n = 0; n < 9; n++) await write(service, putOf(PARTITIONS, `doc${n}`, JSON.stringify({ n })));
    await indexes.create('by-n', { prefix: 'doc', fields: ['n'] });
    while ((await indexes.get('by-n')).state !== 'ready') await world.cluster.sleep(50);
  });
  const host = world.host('n2');
  world.delayRepairs(host, 2000);
  world.damageAll(host);
  await world.findDamage(host);
  const { indexes, service, host: groupHost } = host.running!.node;
  assert.equal((await world.run(indexes.get('by-n'))).state, 'ready');
  const query = parseQuery(bytes('{"prefix":"doc","filter":{"n":{"$gte":4}},"index":"by-n"}'));
  assert.equal((JSON.parse(text(await world.run(service.query(query, {})))) as { items: unknown[] }).items.length, 5);
  assert.ok(groupHost.tableRepairs.repairing.length > 0);
  await world.untilRepaired(host);
  await world.finish();
});

test('a full backup has all keys although the tables of its node are unreadable', async () => {
  const world = new DamagedWorld();
  const files = new Map<string, Uint8Array>();
  world.cluster.backups = ({ clock }) => ({
    openTarget: () => new MemoryTarget({ files, clock }),
    compressor: INLINE_COMPRESSOR,
  });
  await world.fill();
  const owner = world.metaLeader()!;
  world.damageAll(owner);
  await world.run(
    owner.running!.node.backups!.set({ address: '/backup', settings: {}, keep: '7d', baseEveryMs: 86_400_000 }),
  );
  await world.until('the backup is complete', () => spansOf(files).length > 0);
  const summary = [...files.values()].map(text).find((content) => content.includes('"finishedAt"'))!;
  assert.equal((JSON.parse(summary) as { count: number }).count, world.keys.length);
  await world.untilRepaired(owner);
  await world.finish();
});

test('a range that began before a repair continues when its cursor reaches the damage afterwards', async () => {
  const world = await new DamagedWorld().fill();
  const [, host] = world.byRole(PARTITION);
  world.damage(host, world.keyOf(PARTITION, 12));
  const scan = await world.run(host.running!.node.service.openScan({ ...ALL, reverse: false, keysOnly: false, at: 0 }));
  let total = 0;
  await world.run(scan.read(1, 1, () => void total++));
  await world.findDamage(host);
  await world.untilRepaired(host);
  while (!scan.done) await world.run(scan.read(10, 1 << 20, () => void total++));
  scan.close();
  assert.equal(total, world.keys.length);
  await world.finish();
});

test('Rule healthy-majority-serves: every node serves every kind of request while all replicas of a node wait for a slow repair', async () => {
  const world = await new DamagedWorld().fill();
  const checker = await AvailabilityChecker.open(world);
  const host = world.host('n1');
  world.delayRepairs(host, 1200);
  for (let partition = 0; partition < PARTITIONS; partition++) world.damage(host, world.keyOf(partition));
  await world.findDamage(host);
  await checker.check({ hosts: world.cluster.hosts, durationMs: 3000, intervalMs: 110 });
  await world.untilRepaired(host);
  await world.finish();
});
