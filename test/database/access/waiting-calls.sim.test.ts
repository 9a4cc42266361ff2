// Rule rights-have-bounded-staleness, for each place at which a call waits below the ports.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { batch, put, putOperation, write, written } from '../../../sim/writing.ts';
import type { Txn } from '../../../src/database/commands/command.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { plainPut } from '../../../src/database/commands/put.ts';
import { bytes, KvWorld, message } from '../etcd/kv-world.ts';
import { peopledAccess } from './memory-access.ts';
import { rightsOf, WITHDRAWALS, type Withdrawal } from './withdrawals.ts';

const PARTITIONS = 2;

function testWithdrawals(
  what: string,
  nodes: number,
  run: (world: StagedCluster, withdrawal: Withdrawal) => Promise<void>,
): void {
  test(`${what} is rejected if its client loses its rights meanwhile`, async (all) => {
    for (const [way, create] of Object.entries(WITHDRAWALS)) {
      await all.test(way, async (t) => {
        const world = new StagedCluster(1, { nodes, groups: PARTITIONS });
        t.after(() => world.cluster.stopAll());
        await world.start();
        await run(world, create());
      });
    }
  });
}

function txnOn(...keys: string[]): Txn {
  return {
    kind: 'txn',
    compares: [],
    success: keys.map((key) => plainPut(hashKey(bytes(key), PARTITIONS), bytes('"txn"'))),
    failure: [],
  };
}

testWithdrawals('a write that waits for a leader', 3, async (world, withdrawal) => {
  const { hosts } = world.cluster;
  const leader = hosts.find((host) => world.group(host, 0).isServing)!;
  const other = hosts.find((host) => host !== leader)!;
  const [first, second] = world.keysOf(0, 2) as [string, string];
  world.cluster.kill(leader, 'exit');
  await world.until('the leader is missed', () => !other.running!.node.peers.stats().peers.every(({ up }) => up));
  const service = rightsOf(withdrawal).over(other.running!.node.service);
  const writing = Promise.all([put(service, first, '1'), batch(service, [putOperation(PARTITIONS, second, '1')])]);
  withdrawal.withdraw();
  const [single, [part]] = await world.run(writing);
  assert.deepEqual([single.code, part!.code], [withdrawal.code, withdrawal.code]);
});

testWithdrawals('a write that waits for a locked key', 1, async (world, withdrawal) => {
  const host = world.cluster.hosts[0]!;
  const { service, transactions } = host.running!.node;
  const keys = [world.keysOf(0, 1)[0]!, world.keysOf(1, 1)[0]!];
  const locking = write(service, txnOn(...keys));
  const lockedKey = () => keys.find((key, partition) => transactions.records.holderOf(partition, bytes(key)) !== null);
  await world.until('a key is locked', () => lockedKey() !== undefined);
  const writing = put(rightsOf(withdrawal).over(service), lockedKey()!, '"put"');
  withdrawal.withdraw();
  assert.equal((await world.run(writing)).code, withdrawal.code);
  await world.run(locking);
  for (const key of keys) assert.equal(await world.run(world.get(host, key)), 'txn');
});

testWithdrawals('a transaction that waits behind another transaction', 1, async (world, withdrawal) => {
  const { service } = world.cluster.hosts[0]!.running!.node;
  const txn = txnOn(world.keysOf(0, 1)[0]!, world.keysOf(1, 1)[0]!);
  const writing = Promise.all([write(service, txn), write(rightsOf(withdrawal).over(service), txn)]);
  withdrawal.withdraw();
  const outcomes = await world.run(writing);
  assert.deepEqual(
    outcomes.map((outcome) => written(outcome).code),
    ['ok', withdrawal.code],
  );
});

testWithdrawals('a get that waits for other nodes', 3, async (world, withdrawal) => {
  const service = rightsOf(withdrawal).over(world.cluster.hosts[0]!.running!.node.service);
  const reading = service.get(hashKey(bytes('key'), PARTITIONS), { at: 0 });
  withdrawal.withdraw();
  await assert.rejects(world.run(reading), { code: withdrawal.code });
});

testWithdrawals('an open range or watch', 1, async (world, withdrawal) => {
  const service = rightsOf(withdrawal).over(world.cluster.hosts[0]!.running!.node.service);
  const range = { startKey: bytes('a'), endKey: bytes('b') };
  const scan = await world.run(service.openScan({ ...range, at: 0, reverse: false, keysOnly: false }));
  const watch = await world.run(
    service.openWatch({ ranges: [range], since: 0, withState: false, withPrevious: false }),
  );
  assert.equal(watch.isClosed, false);
  withdrawal.withdraw();
  assert.equal(watch.isClosed, true);
  await assert.rejects(world.run(scan.read(1, 1, () => {})), { code: withdrawal.code });
  scan.close();
});

test('a call of the etcd API that waits for other nodes is rejected if its client loses its rights meanwhile', async () => {
  for (const [way, create] of Object.entries(WITHDRAWALS)) {
    await KvWorld.play(3, async (world) => {
      await world.enable();
      const { access, token, code, withdraw } = create();
      const { etcd } = world.node;
      // The node's own users are not involved, so that their change needs no simulated time.
      Object.assign(world.node.access.known, { stranger: access.known.stranger });
      const identity = token === '' ? null : access.known.identify(token);
      const calls = [
        etcd.kv(identity).range(message('RangeRequest', { key: bytes('a') })),
        etcd.leases(identity).list(),
      ];
      withdraw();
      await Promise.all(calls.map((call) => assert.rejects(call, { code }, way)));
    });
  }
});

test('an anonymous transaction that another node has forwarded is rejected if authentication is turned on meanwhile', async (t) => {
  const world = new StagedCluster(1, { nodes: 3, groups: PARTITIONS });
  t.after(() => world.cluster.stopAll());
  await world.start();
  const { hosts } = world.cluster;
  const leader = hosts.find((host) => world.group(host, 0).isServing)!;
  const { access, transactions } = leader.running!.node;
  const { service } = hosts.find((host) => host !== leader)!.running!.node;
  const txn = txnOn(world.keysOf(0, 1)[0]!, world.keysOf(1, 1)[0]!);
  const writing = Promise.all([write(service, txn), write(service, txn)]);
  await world.until('the second transaction waits', () => transactions.coordinator.queue.length === 1, 1000);
  // Only the leader learns of the change.
  access.known.confirmed(Infinity);
  access.known.changed(peopledAccess().known.set!);
  const outcomes = await world.run(writing);
  assert.equal(written(outcomes[1]).code, 'unauthenticated');
});
