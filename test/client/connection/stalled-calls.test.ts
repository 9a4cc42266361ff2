// The client's verdicts on a node whose calls stall. sim/cluster/failover/ runs the same code against real nodes.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CALLS_OF } from '../../../src/client/calls.ts';
import type { ClientOptions } from '../../../src/client/options.ts';
import { wire, type ResponseFields } from '../../../src/encoding/codec/client-protocol.ts';
import { errorResponse, ScriptedCluster } from '../scripted-cluster.ts';

/** n1 is the client's node, and holds all its calls. n2 leads. */
async function stalledAtN1(options: Partial<ClientOptions> = {}): Promise<ScriptedCluster> {
  const cluster = new ScriptedCluster({ routing: false, ...options });
  cluster.leaders = [2];
  await cluster.warmUp();
  cluster.holding.add('n1');
  cluster.helloCount = 0;
  return cluster;
}

test('a slow call at a node that knows all leaders costs no connection, and is sent once', async () => {
  // The cluster may have lacked another node for a long time.
  for (const unreachable of [[], [3]]) {
    const cluster = await stalledAtN1();
    cluster.maps.set('n1', { unreachable });
    await assert.rejects(cluster.scheduler.run(cluster.client.put('a', 1)), { code: 'deadline_exceeded' });
    assert.deepEqual([cluster.requests.length, cluster.helloCount], [1, 0]);
  }
});

test('a node that has replaced a silent leader gets its stalled writes once more, but no query', async () => {
  const cluster = await stalledAtN1();
  const calls = Promise.allSettled([cluster.client.put('a', 1), cluster.client.queryPage({ prefix: '' })]);
  await cluster.scheduler.runFor(1000);
  cluster.leaders = [3];
  cluster.maps.set('n1', { unreachable: [2] });
  await cluster.scheduler.run(calls);
  assert.deepEqual(
    cluster.requests.map(({ body }) => body),
    ['put', 'query', 'put'],
  );
  assert.equal(cluster.requests[2]!.session?.repeated, true);
});

test('a silent node keeps its calls while its peers reach it', async () => {
  const cluster = await stalledAtN1({ silenceMs: 60_000 });
  cluster.hanging.add('n1');
  const put = cluster.client.put('a', 1);
  await cluster.scheduler.runFor(10_000);
  assert.deepEqual([cluster.requests.length, cluster.helloCount], [0, 1]);
  cluster.maps.set('n2', { unreachable: [1] });
  await cluster.scheduler.run(put);
});

test('a call with one attempt stays at a cut-off node, and later calls go to another node', async () => {
  const cluster = await stalledAtN1({ maxAttempts: 1 });
  cluster.maps.set('n1', { leaders: [0] });
  const first = assert.rejects(cluster.client.put('a', 1), { code: 'deadline_exceeded' });
  await cluster.scheduler.runFor(1000);
  await cluster.scheduler.run(cluster.client.put('b', 1, { deadlineMs: 10 }));
  await cluster.scheduler.run(first);
  assert.equal(cluster.requests.length, 2);
});

test('writes that wait in the client are never sent to the node that it leaves', async () => {
  const cluster = await stalledAtN1();
  cluster.maps.set('n1', { leaders: [0] });
  await cluster.scheduler.run(Promise.all(Array.from({ length: 1500 }, (_, i) => cluster.client.put('a', i))));
  const repeats = cluster.requests.filter(({ session }) => session?.repeated);
  assert.deepEqual([repeats.length, cluster.requests.length], [1008, 1500 + 1008]);
  const values = cluster.requests.slice(1008).map(({ put }) => Number(Buffer.from(put!.value!).toString()));
  assert.deepEqual(
    values,
    values.toSorted((a, b) => a - b),
  );
});

test('stale reads stay at a cut-off node', async () => {
  const cluster = await stalledAtN1({ consistency: 'stale' });
  cluster.holding.clear();
  cluster.maps.set('n1', { leaders: [0] });
  for (let i = 0; i < 50; i++) {
    await cluster.scheduler.run(cluster.client.get('a'));
    await cluster.scheduler.runFor(100);
  }
  assert.equal(cluster.helloCount, 0);
});

test('writes with one attempt that wait in the client do not fail when it leaves their node', async () => {
  const cluster = await stalledAtN1({ maxAttempts: 1 });
  cluster.maps.set('n1', { leaders: [0] });
  let failures = 0;
  for (let i = 0; i < 1500; i++) cluster.client.put('a', i).catch(() => failures++);
  await cluster.scheduler.runFor(2000);
  assert.deepEqual([cluster.helloCount, failures], [1, 0]);
});

test('a long outage causes few searches for another node', async () => {
  let searches = -1;
  const token = (): string => {
    if (++searches > 0) throw new Error('no token');
    return 'token';
  };
  const cluster = await stalledAtN1({ token });
  const before = searches;
  cluster.maps.set('n1', { leaders: [0] });
  await assert.rejects(cluster.scheduler.run(cluster.client.get('a', { deadlineMs: 120_000 })));
  assert.ok(searches - before > 5 && searches - before < 15, `${searches - before} searches`);

  await cluster.scheduler.runFor(60_000);
  const afterOutage = searches;
  await assert.rejects(cluster.scheduler.run(cluster.client.get('a', { deadlineMs: 3000 })));
  assert.ok(searches - afterOutage >= 3, 'a later failure begins with short pauses again');
});

test('with routing, calls avoid a node that the client has left, although a map still names it as a leader', async () => {
  const cluster = new ScriptedCluster({ endpoints: ['n2:9090'] });
  await cluster.warmUp();
  cluster.holding.add('n1');
  cluster.maps.set('n1', { leaders: [0] }).set('n2', { leaders: [2] });
  await cluster.scheduler.run(cluster.client.put('a', 1));
  cluster.maps.delete('n2');
  for (let i = 0; i < 20; i++) {
    await cluster.scheduler.runFor(500);
    await cluster.scheduler.run(cluster.client.put('a', 1, { deadlineMs: 100 }));
  }
});

test('a range whose reader pauses does not count as a stalled call', async () => {
  const cluster = await stalledAtN1({ consistency: 'stale' });
  cluster.holding.clear();
  cluster.maps.set('n1', { leaders: [0] });
  cluster.respond = () => ({ rangePage: { revision: 1, items: [{ key: Buffer.from('a'), value: Buffer.from('1') }] } });
  await cluster.scheduler.run(cluster.client.range({ prefix: '' }).next());
  await cluster.scheduler.runFor(2500);
  assert.equal(cluster.helloCount, 0);
});

test('repeated writes give their room in the window to the next writes', async () => {
  const cluster = await stalledAtN1();
  const first = Promise.allSettled(Array.from({ length: 1000 }, () => cluster.client.put('a', 1)));
  await cluster.scheduler.runFor(1000);
  cluster.leaders = [3];
  cluster.maps.set('n1', { unreachable: [2] });
  await cluster.scheduler.runFor(1000);
  assert.equal(cluster.requests.length, 2000);
  await cluster.scheduler.run(first);
});

test('a connection may break with waiting writes at any moment before the client leaves its node', async () => {
  for (let breakMs = 300; breakMs < 800; breakMs += 40) {
    const cluster = new ScriptedCluster({ endpoints: ['n2:9090'] });
    await cluster.warmUp();
    cluster.holding.add('n1');
    cluster.maps.set('n1', { leaders: [0] }).set('n2', { leaders: [2] });
    const puts = Promise.all(Array.from({ length: 1100 }, () => cluster.client.put('a', 1)));
    await cluster.scheduler.runFor(breakMs);
    cluster.hanging.add('n1');
    cluster.disconnect('n1');
    await cluster.scheduler.run(puts);
    await cluster.scheduler.runFor(1000);
  }
});

const itemOf = (key: string) => ({ key: Buffer.from(key), value: Buffer.from('1'), revision: 1 });

/** n1 freezes after the first page of a range. The other nodes give `elsewhere` as their response. */
async function rangeAtFrozenN1(elsewhere: ResponseFields, options: Partial<ClientOptions> = {}) {
  const cluster = await stalledAtN1(options);
  cluster.holding.clear();
  cluster.respond = (_, node) => (node === 'n1' ? { rangePage: { revision: 1, items: [itemOf('a')] } } : elsewhere);
  const range = cluster.client.range({ prefix: '' });
  await cluster.scheduler.run(range.next());
  cluster.hanging.add('n1');
  cluster.maps.set('n2', { unreachable: [1] });
  const second = range.next().then(({ value }) => value?.key);
  const recover = (): void =>
    cluster.send('n1', { id: cluster.requests[0]!.id, rangePage: { revision: 1, items: [itemOf('b')], done: true } });
  return { cluster, second, recover };
}

test('a range leaves a stalled node as soon as other calls do', async () => {
  const { cluster, second } = await rangeAtFrozenN1({ rangePage: { revision: 1, items: [itemOf('c')] } });
  await cluster.scheduler.runFor(1000);
  assert.equal(cluster.lastNode, 'n2');
  assert.equal(await cluster.scheduler.run(second), 'c');
});

test('a range returns to a stalled node that has sent its last page before another node reports history_gone', async () => {
  const { cluster, second, recover } = await rangeAtFrozenN1(errorResponse('history_gone'));
  cluster.holding.add('n2');
  while (cluster.requests.length < 2) await cluster.scheduler.runFor(10);
  recover();
  await cluster.scheduler.runFor(10);
  cluster.send('n2', { id: cluster.requests[1]!.id, ...errorResponse('history_gone') });
  assert.equal(await cluster.scheduler.run(second), 'b');
});

test('a range asks only once for a snapshot that only its stalled node has', async () => {
  const { cluster, second, recover } = await rangeAtFrozenN1(errorResponse('history_gone'));
  await cluster.scheduler.runFor(2500);
  recover();
  assert.deepEqual([await cluster.scheduler.run(second), cluster.requests.length], ['b', 2]);
});

test('a range leaves a node that stays silent, and closes that connection', async () => {
  const { cluster, second } = await rangeAtFrozenN1({ rangePage: { revision: 1, items: [itemOf('c')] } });
  assert.equal(await cluster.scheduler.run(second), 'c');
  await cluster.scheduler.runFor(100);
  assert.deepEqual([...cluster.connections.values()], ['n2']);
});

test('a range waits for a silent node if no other node has its snapshot, but only until its deadline', async () => {
  // The `cairn` command has so few attempts.
  const waiting = await rangeAtFrozenN1(errorResponse('history_gone'), { maxAttempts: 3 });
  await waiting.cluster.scheduler.runFor(10_000);
  waiting.recover();
  assert.equal(await waiting.cluster.scheduler.run(waiting.second), 'b');

  const { cluster, second } = await rangeAtFrozenN1(errorResponse('history_gone'));
  await assert.rejects(cluster.scheduler.run(second), { code: 'unavailable' });
});

test('a filtered watch stays at a cut-off node while it reads its initial state, and moves afterwards', async () => {
  const cluster = await stalledAtN1();
  cluster.holding.clear();
  const state = { ...itemOf('a'), kind: wire.WatchKind.STATE };
  cluster.respond = ({ watch }) => (watch ? { watch: { revision: 1, events: [state] } } : undefined);
  const watch = cluster.client.watch({ prefix: '', initial: true, filter: { a: 1 } });
  await cluster.scheduler.run(watch.next());
  cluster.maps.set('n1', { leaders: [0] });
  const live = watch.next();
  await cluster.scheduler.runFor(2000);
  assert.equal(cluster.requests.length, 1);
  cluster.send('n1', { id: cluster.requests[0]!.id, watch: { revision: 1, live: true } });
  await cluster.scheduler.run(live);
  void watch.next();
  await cluster.scheduler.runFor(2000);
  assert.deepEqual([cluster.requests.length, cluster.lastNode], [2, 'n2']);
});

/** n1 freezes, and its peers notice that at once. A write stays there. Returns the time until n2 gets a call. */
async function timeToLeaveFrozenN1(options: Partial<ClientOptions>, isAborted: boolean): Promise<number> {
  const cluster = new ScriptedCluster(options);
  await cluster.warmUp();
  const { client, scheduler, clock } = cluster;
  const frozenMs = clock.monotonicMs();
  cluster.hanging.add('n1');
  cluster.leaders = [2];
  cluster.maps.set('n2', { unreachable: [1] });
  const first = new AbortController();
  client.put('a', 'old', { signal: first.signal }).catch(() => undefined);
  if (isAborted) first.abort();
  while (cluster.requests.length === 0) {
    client.get('a').catch(() => undefined);
    await scheduler.runFor(100);
  }
  return clock.monotonicMs() - frozenMs;
}

test('new calls do not leave a stalled node early while it has a write that nobody repeats', async () => {
  for (const routing of [false, true]) {
    assert.ok((await timeToLeaveFrozenN1({ routing }, false)) < 1000);
    for (const leftMs of [
      await timeToLeaveFrozenN1({ routing }, true),
      await timeToLeaveFrozenN1({ routing, maxAttempts: 1 }, false),
    ])
      assert.ok(leftMs > 2900 && leftMs < 4500, `${leftMs} ms, routing: ${routing}`);
  }
});

test('a node that wakes with an aborted write gets time to find its leader, before later writes leave it', async () => {
  const cluster = await stalledAtN1();
  const { client, scheduler } = cluster;
  cluster.hanging.add('n1');
  cluster.maps.set('n1', { leaders: [0] });
  const old = new AbortController();
  client.put('a', 'old', { signal: old.signal }).catch(() => undefined);
  old.abort();
  const later = client.put('a', 'new');
  await scheduler.runFor(2500);
  cluster.wake();
  await scheduler.runFor(1500);
  assert.equal(cluster.lastNode, 'n1');
  await scheduler.run(later);
  assert.equal(cluster.lastNode, 'n2');
});

test('a slow hello does not count as the round trip once a call was answered faster', async () => {
  const cluster = new ScriptedCluster({ endpoints: ['n1:9090'], routing: false });
  const { client, scheduler } = cluster;
  cluster.hanging.add('n1');
  const connected = client.connect();
  await scheduler.runFor(900);
  cluster.wake();
  await scheduler.run(connected);
  const channel = CALLS_OF.get(client)!.pool.ready!;
  assert.ok(channel.roundTripMs > 800);
  await scheduler.run(client.put('a', 1));
  assert.ok(channel.roundTripMs < 5, `${channel.roundTripMs} ms`);
});
