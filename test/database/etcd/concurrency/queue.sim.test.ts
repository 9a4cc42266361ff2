import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../../sim/cluster/host.ts';
import { Prng } from '../../../../sim/prng.ts';
import { campaign, observe, proclaim, resign } from '../../../../src/database/etcd/concurrency/election.ts';
import { lock, unlock } from '../../../../src/database/etcd/concurrency/lock.ts';
import { Waiter } from '../../../../src/database/etcd/concurrency/waiter.ts';
import { bytes, text } from '../kv-world.ts';
import { LeaseWorld } from '../leases/lease-world.ts';

const name = bytes('job');
const CLIENT = { isOpen: true, whenWritable: () => null };
const keyOf = (lease: bigint) => `job/${lease.toString(16)}`;

function waiterOn({ running }: Host): Waiter {
  return new Waiter(running!.node.etcd, null, running!.node.watches.clock, CLIENT);
}

/** Resolves when the call has had time to write its key. */
async function beginLock(world: LeaseWorld, host: Host, lease: bigint) {
  const call = { lease, waiter: waiterOn(host), outcome: 'waiting' };
  lock({ name, lease }, call.waiter).then(
    () => (call.outcome = 'owner'),
    (error: Error) => (call.outcome = error.message),
  );
  await world.pass(300);
  return call;
}

function watchCount({ cluster }: LeaseWorld): number {
  return cluster.hosts.reduce((sum, { running }) => sum + (running?.node.watches.count ?? 0), 0);
}

/** Returns the former leader, which stays cut off. */
async function replaceLeader(world: LeaseWorld): Promise<Host> {
  await world.until('the keyspace has a leader', () => world.cluster.isWhole);
  const former = world.leader;
  world.cutOff(former);
  const leaders = () => world.cluster.hosts.filter((host) => world.groupsOf(host)[0]?.isServing === true);
  await world.until('only another node leads', () => leaders().length === 1 && leaders()[0] !== former);
  return former;
}

test('Rule locks-have-one-owner: waiters get the lock one at a time and in order, while leaders change', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 4, historyWindowMs: 2000 });
  const hosts = world.cluster.hosts.filter(({ running }) => running !== null);
  const prng = new Prng(1);
  const queue: Awaited<ReturnType<typeof beginLock>>[] = [];
  for (let i = 0; i < 12; i++) queue.push(await beginLock(world, hosts[i % hosts.length]!, await world.grant(3600)));
  for (let round = 0; queue.length > 0; round++) {
    await replaceLeader(world);
    const [owner, ...waiting] = queue.map(({ outcome }) => outcome);
    assert.deepEqual([owner, new Set(waiting)], ['owner', new Set(['waiting'])]);
    const leaving = queue.splice(1 + prng.below(waiting.length), 1)[0]!;
    if (round % 2 === 0) leaving.waiter.cancel();
    else await world.run(world.leases().revoke({ ID: leaving.lease }));
    await world.run(unlock({ key: bytes(keyOf(queue.shift()!.lease)) }, world.etcd().kv(null)));
    world.cluster.network.healAll();
    await world.until('the lock has moved', () => leaving.outcome !== 'waiting' && queue[0]?.outcome !== 'waiting');
    assert.match(leaving.outcome, round % 2 === 0 ? /has cancelled the request/ : /session is expired/);
    assert.deepEqual(await world.keys(hosts[0]), queue.map(({ lease }) => keyOf(lease)).sort());
    await world.pass(1000);
  }
  assert.equal(watchCount(world), 0);
});

test('Rule locks-have-one-owner: a cancelled call does not release the lock of another call with its lease', async (t) => {
  const world = await LeaseWorld.start(t);
  const [first, second] = [await world.grant(60), await world.grant(60)];
  await beginLock(world, world.leader, first);
  const abandoned = await beginLock(world, world.leader, second);
  const repeated = await beginLock(world, world.leader, second);
  abandoned.waiter.cancel();
  await world.run(world.leases().revoke({ ID: first }));
  await world.until('the repeated call has the lock', () => repeated.outcome === 'owner');
  const waiter = waiterOn(world.leader);
  const reentrant = lock({ name, lease: second }, waiter);
  waiter.cancel();
  await world.run(assert.rejects(reentrant, /has cancelled the request/));
  assert.deepEqual(await world.keys(), [keyOf(second)]);
});

test('Rule locks-have-one-owner: a lease whose keys are still being deleted does not get the lock', async (t) => {
  const world = await LeaseWorld.start(t);
  const lease = await world.grant(60, ...Array.from({ length: 200 }, (_, i) => `${i}`.padEnd(400, '.')));
  const revoke = { revoke: { ID: lease }, writable: [{ key: bytes(''), rangeEnd: bytes('\0') }] };
  assert.ok((await world.run(world.etcd().kv(null).write(revoke))).isPartial);
  await world.run(assert.rejects(lock({ name, lease }, waiterOn(world.leader)), /session is expired|lease not found/));
});

test('Rule cancelled-waiters-leave: a node that is cut off for long keeps waiters, and deletes keys later', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 3 });
  const join = async () => beginLock(world, world.leader, await world.grant(3600));
  const [owner, cancelled, abandoned, patient] = [await join(), await join(), await join(), await join()];
  const repeated = await beginLock(world, world.leader, abandoned.lease);
  await replaceLeader(world);
  for (const { waiter } of [cancelled, abandoned, repeated]) waiter.cancel();
  assert.equal(watchCount(world), 2);
  await world.pass(15_000);
  world.cluster.network.healAll();
  await world.until('the calls have ended', () => [cancelled, repeated].every(({ outcome }) => outcome !== 'waiting'));
  assert.deepEqual(await world.keys(), [keyOf(owner.lease), keyOf(patient.lease)].sort());
  assert.equal(patient.outcome, 'waiting');
  await world.run(world.leases().revoke({ ID: owner.lease }));
  await world.until('the last waiter has the lock', () => patient.outcome === 'owner');
  assert.equal(watchCount(world), 0);
});

test('an observer gets the values of each leader in order, also across a change of the Raft leader', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 3 });
  const [observer, values] = [waiterOn(world.leader), [] as string[]];
  const observing = observe({ name }, observer, { ...CLIENT, send: ({ kv }) => values.push(text(kv!.value!)) });
  const [first, second] = [await world.grant(3600), await world.grant(3600)];
  const { leader } = await world.run(campaign({ name, lease: first, value: bytes('a') }, waiterOn(world.leader)));
  const successor = campaign({ name, lease: second, value: bytes('d') }, waiterOn(world.leader));
  await world.pass(300);
  await replaceLeader(world);
  const kv = world.etcd().kv(null);
  for (const value of ['b', 'c']) await world.run(proclaim({ leader, value: bytes(value) }, kv, world.leases()));
  await world.run(resign({ leader }, kv));
  world.cluster.network.healAll();
  await world.run(successor);
  await world.until('the observer knows the successor', () => values.includes('d'));
  assert.deepEqual(values, ['a', 'b', 'c', 'd']);
  observer.cancel();
  await world.run(assert.rejects(observing, /has cancelled the request/));
  // A watch that is still opening ends when the leader has responded.
  await world.until('the watches have ended', () => watchCount(world) === 0);
});
