import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ServingCluster } from '../../../sim/cluster/failover/serving-cluster.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { putOf, putOperation, write } from '../../../sim/writing.ts';
import { CALLS_OF } from '../../../src/client/calls.ts';
import { BatchError } from '../../../src/client/errors.ts';
import type { Command } from '../../../src/database/commands/command.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';

const PARTITIONS = 4;
const OLDER = '"older"';

async function inWorld<T>(partitions: number, play: (world: ServingCluster) => Promise<T>): Promise<T> {
  const world = new ServingCluster(1, partitions, 20_000);
  try {
    await world.startServing();
    return await play(world);
  } finally {
    world.cluster.stopAll();
  }
}

/** Writes newer values through another node while `victim` is cut off. Returns the values after it is back. */
async function valuesAfterOverwriting(
  world: ServingCluster,
  victim: Host,
  keys: readonly string[],
): Promise<unknown[]> {
  const other = world.cluster.hosts.find((host) => host !== victim)!;
  await world.scheduler.runFor(2500);
  for (const key of keys) assert.equal(await world.run(world.put(other, key, 'newer')), 'ok');
  world.cluster.network.healAll();
  await world.scheduler.runFor(3000);
  return world.run(Promise.all(keys.map((key) => world.get(other, key))));
}

/** After `delayMs` the cut-off node has stepped down, so the writes wait for a leader instead of being discarded. */
async function abandonEachKind(world: ServingCluster, delayMs: number): Promise<void> {
  const victim = world.cluster.leaderOf(0)!;
  const { service } = victim.running!.node;
  const [put, reserved, batched, shared, alsoShared, first] = world.keysOf(0, 6) as [string, ...string[]];
  const second = world.keysOf(1, 1)[0]!;
  const caller = { isOpen: true };
  const batchOf = (key: string, mayShare: boolean): Command => {
    return { kind: 'batch', operations: [putOperation(PARTITIONS, key, OLDER)], caller, ...(mayShare && { mayShare }) };
  };
  const success = [first!, second].map((key) => ({ ...putOf(PARTITIONS, key, OLDER), condition: null }));
  world.cutOff(victim);
  await world.scheduler.runFor(delayMs);
  void write(service, { ...putOf(PARTITIONS, put, OLDER), caller });
  void write(service, { ...withRetry(putOf(PARTITIONS, reserved!, OLDER), 'once'), caller });
  void write(service, batchOf(batched!, false));
  for (const key of [shared!, alsoShared!]) void write(service, batchOf(key, true));
  void write(service, { kind: 'txn', compares: [], success, failure: [], caller });
  await world.scheduler.runFor(300);
  caller.isOpen = false;
  const keys = [put, reserved!, batched!, shared!, alsoShared!, first!, second];
  assert.deepEqual(await valuesAfterOverwriting(world, victim, keys), Array(keys.length).fill('newer'));
}

for (const [state, delayMs] of [
  ['discarded', 0],
  ['waiting', 4000],
] as const) {
  test(`rule abandoned-writes-are-dropped: ${state} writes of each kind end with their caller`, () =>
    holdsUnlike(
      'routing-abandoned-repeated',
      () => inWorld(PARTITIONS, (world) => abandonEachKind(world, delayMs)),
      /older/,
    ));
}

for (const end of ['deadline', 'close'] as const) {
  test(`rule abandoned-writes-are-dropped: a client's write is not repeated after its ${end}`, () => {
    const play = async (world: ServingCluster): Promise<void> => {
      const victim = world.cluster.leaderOf(0)!;
      const client = world.program('program', [victim.name], false).connect();
      await world.run(client.put('key', 'first'));
      world.cutOff(victim);
      const writing = assert.rejects(client.put('key', 'older', { deadlineMs: 300 }), { outcome: 'unknown' });
      await world.scheduler.runFor(100);
      if (end === 'close') CALLS_OF.get(client)!.pool.close();
      await world.run(writing);
      assert.deepEqual(await valuesAfterOverwriting(world, victim, ['key']), ['newer']);
      await world.run(client.close());
    };
    return holdsUnlike('routing-abandoned-repeated', () => inWorld(1, play), /older/);
  });
}

/**
 * A batch deletes an absent key at its node, and its put is lost with another node. Returns the result of the deletion
 * at the deadline, before which the first node reads no retry.
 */
async function deletionBesideLostPut(world: ServingCluster): Promise<unknown> {
  const { cluster } = world;
  const near = cluster.leaderOf(0)!;
  const partition = [1, 2, 3].find((each) => cluster.leaderOf(each) !== near)!;
  const far = cluster.leaderOf(partition)!;
  const client = world.program('program', [near.name], false).connect();
  await world.run(client.connect());
  // The partition of the put stays without a leader until the deadline.
  for (const other of cluster.hosts) if (other !== far) cluster.network.cut(far.name, other.name);
  const operations = [{ delete: world.keysOf(0, 1)[0]! }, { put: world.keysOf(partition, 1)[0]!, value: 1 }];
  const failure = client.batch(operations, { deadlineMs: 400 }).catch((error: unknown) => error);
  await world.scheduler.runFor(50);
  cluster.network.cut('program', near.name);
  cluster.network.streams.breakConnections(near.name, far.name);
  const error = await world.run(failure);
  assert.ok(error instanceof BatchError);
  await world.run(client.close());
  const [result] = error.results;
  return result!.error?.outcome ?? result;
}

test('rule returned-call-changes-nothing: the deletion of an absent key is unknown while its retry is on its way', async () => {
  assert.equal(await inWorld(PARTITIONS, deletionBesideLostPut), 'unknown');
});
