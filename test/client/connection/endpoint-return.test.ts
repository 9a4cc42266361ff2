import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorResponse, ScriptedCluster } from '../scripted-cluster.ts';

/** The ways in which a client comes to leave n1. */
const FAILURES = {
  'a verdict': ({ holding, maps }: ScriptedCluster) => {
    holding.add('n1');
    maps.set('n1', { leaders: [0] });
  },
  silence: ({ hanging }: ScriptedCluster) => void hanging.add('n1'),
  'a refusal': (cluster: ScriptedCluster) => {
    cluster.respond = (_, node) => (node === 'n1' ? errorResponse('shutting_down') : undefined);
  },
  'a lost connection': (cluster: ScriptedCluster) => cluster.disconnect('n1'),
};

async function clientAtN1(): Promise<ScriptedCluster> {
  const cluster = new ScriptedCluster({ routing: false });
  cluster.leaders = [2];
  await cluster.warmUp();
  return cluster;
}

async function nodeOfGet(cluster: ScriptedCluster): Promise<string> {
  await cluster.scheduler.run(cluster.client.get('a'));
  return cluster.lastNode;
}

async function leaveN1(cluster: ScriptedCluster, failure: keyof typeof FAILURES = 'a verdict'): Promise<void> {
  FAILURES[failure](cluster);
  assert.notEqual(await nodeOfGet(cluster), 'n1');
}

function recover(cluster: ScriptedCluster): void {
  for (const faults of [cluster.holding, cluster.hanging, cluster.maps]) faults.clear();
  cluster.respond = () => undefined;
}

for (const failure of Object.keys(FAILURES) as (keyof typeof FAILURES)[]) {
  test(`a client that has left its endpoint after ${failure} returns to it`, async () => {
    const cluster = await clientAtN1();
    await leaveN1(cluster, failure);
    recover(cluster);
    await cluster.scheduler.runFor(6000);
    assert.equal(await nodeOfGet(cluster), 'n1');
  });
}

test('a client returns after an outage of an hour, which costs few connections', async () => {
  const cluster = await clientAtN1();
  await leaveN1(cluster);
  cluster.helloCount = 0;
  await cluster.scheduler.runFor(3_600_000);
  assert.equal(await nodeOfGet(cluster), 'n2');
  assert.ok(cluster.helloCount < 200, `${cluster.helloCount} connections`);
  recover(cluster);
  await cluster.scheduler.runFor(31_000);
  assert.equal(await nodeOfGet(cluster), 'n1');
  assert.deepEqual([...cluster.connections.values()], ['n1']);
});

test('a client that has moved twice returns to its first endpoint', async () => {
  const cluster = await clientAtN1();
  await leaveN1(cluster);
  cluster.leaders = [3];
  cluster.holding.add('n2');
  cluster.maps.set('n2', { leaders: [0] });
  assert.equal(await nodeOfGet(cluster), 'n3');
  recover(cluster);
  await cluster.scheduler.runFor(6000);
  assert.equal(await nodeOfGet(cluster), 'n1');
});

test('a client does not return to a node that is no longer a member', async () => {
  const cluster = await clientAtN1();
  await leaveN1(cluster, 'a lost connection');
  cluster.maps.set('n1', { nodes: [], leaders: [] });
  await cluster.scheduler.runFor(60_000);
  assert.equal(await nodeOfGet(cluster), 'n2');
});

test('a client does not return to a node until its replicas have caught up', async () => {
  const cluster = await clientAtN1();
  await leaveN1(cluster, 'a lost connection');
  cluster.maps.set('n1', { voters: [{ nodes: [] }] });
  await cluster.scheduler.runFor(60_000);
  assert.equal(await nodeOfGet(cluster), 'n2');
  cluster.maps.set('n1', { voters: [{ nodes: [1, 2, 3] }] });
  await cluster.scheduler.runFor(31_000);
  assert.equal(await nodeOfGet(cluster), 'n1');
});

test('a client returns ever more rarely to a node that knows all leaders, but refuses its calls', async () => {
  const cluster = await clientAtN1();
  let refusals = 0;
  cluster.respond = (_, node) => (node === 'n1' ? (refusals++, errorResponse('shutting_down')) : undefined);
  for (let second = 0; second < 600; second++) {
    await nodeOfGet(cluster);
    await cluster.scheduler.runFor(1000);
  }
  assert.ok(refusals > 3 && refusals < 12, `${refusals} refusals`);
});

/** The client has just returned to n1, while n2 has not answered a put yet. A put of another key has been called. */
async function returnedWithWriteAtN2() {
  const cluster = await clientAtN1();
  await leaveN1(cluster);
  recover(cluster);
  cluster.holding.add('n2');
  void cluster.client.put('a', 'old').catch(() => undefined);
  await cluster.scheduler.runFor(10);
  const { id } = cluster.requests.at(-1)!;
  cluster.holding.clear();
  while ((await nodeOfGet(cluster)) !== 'n1') await cluster.scheduler.runFor(50);
  cluster.requests.length = 0;
  return { cluster, id, later: cluster.client.put('b', 'new') };
}

test('after a return, new writes wait for those on the old connection, and reads do not', async () => {
  const { cluster, id, later } = await returnedWithWriteAtN2();
  await cluster.scheduler.runFor(300);
  assert.equal(cluster.requests.length, 0);
  cluster.send('n2', { id, put: { revision: 1 } });
  await cluster.scheduler.runFor(30);
  assert.deepEqual([cluster.requests.length, cluster.lastNode], [1, 'n1']);
  await cluster.scheduler.run(later);
});

test('a write that is stuck on the old connection holds up new writes for a second at most', async () => {
  const { cluster, later } = await returnedWithWriteAtN2();
  await cluster.scheduler.runFor(1100);
  assert.equal(cluster.requests.length, 1);
  await cluster.scheduler.run(later);
});

test('a filter that is still selecting keys on the old connection holds up no new write', async () => {
  const cluster = await clientAtN1();
  await leaveN1(cluster);
  recover(cluster);
  cluster.holding.add('n2');
  void cluster.client.deleteMany({ prefix: 'a', filter: { a: 1 } }).catch(() => undefined);
  await cluster.scheduler.runFor(10);
  cluster.holding.clear();
  while ((await nodeOfGet(cluster)) !== 'n1') await cluster.scheduler.runFor(50);
  await assert.doesNotReject(cluster.scheduler.run(cluster.client.put('b', 1, { deadlineMs: 100 })));
});

test('a client that is away and has lost its connection keeps no timer', async (t) => {
  const cluster = await clientAtN1();
  await leaveN1(cluster);
  await cluster.scheduler.runFor(100_000);
  cluster.disconnect('n2');
  await cluster.scheduler.runFor(1100);
  const setTimer = t.mock.method(cluster.clock, 'setTimer');
  await cluster.scheduler.runFor(100_000);
  assert.equal(setTimer.mock.callCount(), 0);
});
