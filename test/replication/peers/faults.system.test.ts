import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { CairnError } from '../../../src/base/errors.ts';
import type { PeerAddress } from '../../../src/replication/peers/handshake.ts';
import { TraceHash } from '../../../sim/ports/trace-hash.ts';
import { append, heartbeat } from './messages.ts';
import { ECHO, PEER_PORT, SMALL_QUEUES, SimPeers, allUp, at, type TestNode } from './peer-world.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 12);

async function pair(world: SimPeers, options = {}): Promise<{ a: TestNode; b: TestNode }> {
  const a = await world.start('a', options);
  const b = await world.start('b', options);
  await allUp(world, a, b);
  return { a, b };
}

test('a node that starts late is called again and again, and connected as soon as it calls itself', async () => {
  const world = new SimPeers(1);
  const a = await world.start('a');
  const b = world.make('b');
  await world.scheduler.runFor(30_000);
  assert.ok(!a.transport.isUp('b'));
  await world.settle(b.transport.listen(b.listeners));
  const tookMs = await world.within(1000, () => a.transport.isUp('b') && b.transport.isUp('a'));
  assert.ok(tookMs < 100, `b called, so a did not wait for its back-off: ${tookMs}`);
  assert.equal(a.warnings.length, 0);
});

test('three nodes that start in any order are all connected', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const world = new SimPeers(seed);
    const nodes = ['a', 'b', 'c'].map((name) => world.make(name));
    for (const node of nodes) {
      world.scheduler.schedule(world.prng.below(3000), () => void node.transport.listen(node.listeners));
    }
    await world.within(6000, () =>
      nodes.every(({ transport }) => transport.stats().peers.filter(({ up }) => up).length === 2),
    );
    for (const node of nodes) assert.equal(node.transport.stats().incomingConnections, 2);
  }
});

test('a node that was killed and is back is connected in both directions', async () => {
  const world = new SimPeers(2);
  const { a } = await pair(world);
  world.crash('b');
  await world.within(100, () => !a.transport.isUp('b'));
  await world.scheduler.runFor(10_000);
  const b = await world.restart('b');
  await world.within(1000, () => a.transport.isUp('b') && b.transport.isUp('a'));
  assert.deepEqual(a.changes, ['+b', '-b', '+b']);
  a.transport.send(at('b'), append(1));
  b.transport.send(at('a'), append(2));
  await world.within(100, () => a.messages.length === 1 && b.messages.length === 1);
});

test('what was not handed to the network when the connection ended was certainly not executed, and is not sent later', async () => {
  const world = new SimPeers(20);
  const { a, b } = await pair(world);
  // A ping is under way too.
  world.network.pauseHost('b');
  await world.scheduler.runFor(600);
  // The connection ends before the loop turn does.
  world.clocks.get('a')!.stop();
  a.transport.send(at('b'), append(1));
  a.transport.send(at('b'), heartbeat(1));
  const request = a.transport.call(ECHO, 'b', Buffer.from('x'), 1000);
  request.catch(() => {});
  world.network.breakConnections('a', 'b');
  world.network.resumeHost('b');
  await world.within(100, () => !a.transport.isUp('b'));
  world.clocks.get('a')!.goOn();
  await assert.rejects(world.settle(request), { code: 'unavailable' });
  await world.within(1000, () => a.transport.isUp('b'));
  a.transport.send(at('b'), append(2));
  await world.within(1000, () => b.messages.length > 0);
  assert.deepEqual(b.messages, [{ from: 'a', message: append(2) }]);
  assert.equal(b.transport.stats().receivedRequests, 0);
  await world.within(1000, () => a.transport.roundTripMs('b') !== null);
  assert.ok(a.transport.roundTripMs('b')! < 50, 'of the new connection');
});

test('a connection that comes when nobody waits for it any more is closed', async () => {
  const world = new SimPeers(21, { connectTimeoutMs: 60_000 });
  world.network.partition('a', 'b');
  const a = await world.start('a');
  const b = await world.start('b');
  await world.scheduler.runFor(10_000);
  world.network.heal();
  await world.scheduler.runFor(60_000);
  assert.ok(a.transport.isUp('b') && b.transport.isUp('a'));
  assert.equal(a.transport.stats().refusedConnections + b.transport.stats().refusedConnections, 0);
  assert.equal(a.warnings.length + b.warnings.length, 0);
});

test('a host that lost power is noticed by its silence, and connected when it is back', async () => {
  const world = new SimPeers(3);
  const { a } = await pair(world);
  world.crash('b', 'hang');
  const tookMs = await world.within(4000, () => !a.transport.isUp('b'));
  assert.ok(tookMs >= 2500, String(tookMs));
  await world.scheduler.runFor(20_000);
  const b = await world.restart('b');
  await world.within(4500, () => a.transport.isUp('b') && b.transport.isUp('a'));
});

test('a cut in one direction is noticed by both ends; they are connected soon after it heals', async () => {
  for (const [from, to] of [
    ['a', 'b'],
    ['b', 'a'],
  ] as const) {
    const world = new SimPeers(4);
    const { a, b } = await pair(world);
    world.network.cutLink(from, to);
    await world.within(4000, () => !a.transport.isUp('b') && !b.transport.isUp('a'));
    await world.scheduler.runFor(20_000);
    world.network.heal();
    await world.within(5000, () => a.transport.isUp('b') && b.transport.isUp('a'));
  }
});

test('a short cut costs no connection', async () => {
  const world = new SimPeers(5);
  const { a, b } = await pair(world);
  world.network.partition('a', 'b');
  a.transport.send(at('b'), append(1));
  await world.scheduler.runFor(1000);
  world.network.heal();
  await world.within(3000, () => b.messages.length === 1);
  assert.deepEqual(a.changes, ['+b']);
});

test('a half-open connection is replaced by the end that still has it', async () => {
  for (const side of ['a', 'b'] as const) {
    const world = new SimPeers(6);
    const { a, b } = await pair(world);
    // That side knows of no connection any more, the other still does.
    world.network.forgetConnections(side, side === 'a' ? 'b' : 'a');
    await world.scheduler.runFor(5000);
    await world.within(1000, () => a.transport.isUp('b') && b.transport.isUp('a'));
    a.transport.send(at('b'), append(1));
    b.transport.send(at('a'), append(2));
    await world.within(100, () => a.messages.length === 1 && b.messages.length === 1);
    assert.equal(a.transport.stats().incomingConnections, 1);
    assert.equal(b.transport.stats().incomingConnections, 1);
  }
});

test('memory is bounded when a peer stands still: messages are dropped, requests are refused, small ones pass longer', async () => {
  const world = new SimPeers(7, { windowBytes: 10_000 });
  const { a, b } = await pair(world, { limits: { ...SMALL_QUEUES, silentMs: 60_000 } });
  world.network.pauseHost('b');
  let most = 0;
  for (let i = 1; i <= 500; i++) {
    a.transport.send(at('b'), append(i, 1000));
    if (i % 10 === 0) await world.scheduler.runFor(5);
    most = Math.max(most, a.transport.stats().peers[0]!.queuedBytes);
  }
  assert.ok(most <= 64 << 10, String(most));
  const dropped = a.transport.stats().overflowedMessages;
  assert.ok(dropped > 400, String(dropped));
  await assert.rejects(world.settle(a.transport.call(ECHO, 'b', Buffer.alloc(3000), 1000)), { code: 'unavailable' });
  for (let group = 0; group < 64; group++) a.transport.send(at('b'), heartbeat(group));
  assert.equal(a.transport.stats().overflowedMessages, dropped, 'heartbeats find room');
  assert.deepEqual(a.warnings.length, 1);
  world.network.resumeHost('b');
  await world.within(1000, () => b.messages.length === 500 - dropped + 64);
  a.transport.send(at('b'), append(1000, 1000));
  await world.within(1000, () => b.indexesFrom('a').at(-1) === 1000);
});

test('a request that exceeds the empty queue is too large, so that its sender does not repeat it', async () => {
  const world = new SimPeers(1);
  const { a } = await pair(world, { limits: SMALL_QUEUES });
  const echo = (bytes: number) => world.settle(a.transport.call(ECHO, 'b', Buffer.alloc(bytes), 5000));
  await assert.rejects(echo(60 << 10), { code: 'too_large' });
  assert.equal((await echo(50 << 10)).length, 50 << 10);
});

test('messages to a peer that stands still for good are dropped for ever, and none is queued', async () => {
  const world = new SimPeers(8);
  const { a } = await pair(world, { limits: SMALL_QUEUES });
  world.network.pauseHost('b');
  for (let i = 1; i <= 2000; i++) {
    a.transport.send(at('b'), append(i, 1000));
    if (i % 10 === 0) await world.scheduler.runFor(100);
    assert.ok(a.transport.stats().peers[0]!.queuedBytes <= 64 << 10);
  }
  assert.ok(!a.transport.isUp('b'));
});

test('a peer that takes a long backlog slowly is not cut off', async () => {
  const world = new SimPeers(9, { windowBytes: 20_000 });
  const { a, b } = await pair(world);
  world.network.setLink('a', 'b', { bytesPerMs: 100 });
  for (let i = 1; i <= 200; i++) a.transport.send(at('b'), append(i, 10_000));
  await world.within(25_000, () => b.messages.length === 200);
  assert.ok(world.scheduler.nowMs > 15_000);
  assert.deepEqual(a.changes, ['+b']);
});

test('answers that would not fit are lost, which the asker hears; requests beyond the room are refused', async () => {
  const world = new SimPeers(10, { windowBytes: 1000 });
  const { a, b } = await pair(world, { limits: { ...SMALL_QUEUES, silentMs: 60_000 } });
  b.onRequest = (_from, _body, answer) => answer(new Uint8Array(30_000));
  const outcomes: string[] = [];
  const requests = Array.from({ length: 10 }, () =>
    a.transport.call(ECHO, 'b', new Uint8Array(10), 60_000).then(
      (body) => outcomes.push(`${body.length}`),
      (error: unknown) => outcomes.push((error as CairnError).code),
    ),
  );
  await world.settle(Promise.all(requests));
  const count = (outcome: string): number => outcomes.filter((each) => each === outcome).length;
  assert.ok(count('30000') >= 1 && count('deadline_exceeded') >= 1, outcomes.join());
  assert.equal(b.transport.stats().lostAnswers, count('deadline_exceeded'));
  assert.equal(outcomes.length, 10);
});

test('Rule sockets-before-timers: a node that stood still reads its sockets before it gives up on its peers', async () => {
  const world = new SimPeers(11);
  const a = await world.start('a', { limits: { silentMs: 500, pingIntervalMs: 100 } });
  const b = await world.start('b', { limits: { silentMs: 60_000 } });
  await allUp(world, a, b);
  const request = a.transport.call(ECHO, 'b', Buffer.from('x'), 1000);
  a.transport.flush();
  for (let i = 0; i < 5; i++) {
    await world.scheduler.runFor(1);
    world.network.pauseHost('a');
    world.clocks.get('a')!.stop();
    b.transport.send(at('a'), append(i + 1));
    await world.scheduler.runFor(20_000);
    world.network.resumeHost('a');
    world.clocks.get('a')!.goOn();
    await world.scheduler.runFor(100);
  }
  assert.equal(Buffer.from(await world.settle(request)).toString(), 'x', 'its answer lay in the socket');
  assert.deepEqual(a.changes, ['+b']);
  assert.deepEqual(a.indexesFrom('b'), [1, 2, 3, 4, 5]);
});

test('Rule sockets-before-timers: all messages of a chunk are handed over at once', async () => {
  const world = new SimPeers(12);
  const { a, b } = await pair(world);
  world.network.pauseHost('b');
  for (let i = 1; i <= 5; i++) {
    a.transport.send(at('b'), append(i));
    a.transport.flush();
  }
  await world.scheduler.runFor(0);
  const { sentFrames } = a.transport.stats();
  assert.ok(sentFrames >= 5);
  world.network.resumeHost('b');
  await world.within(1000, () => b.messages.length === 5);
  // The network cuts a stream at random, here once at most.
  assert.ok(b.batches.length <= 2, b.batches.join());
});

test('a node that has moved is called at its new address, one that is removed is hung up on', async () => {
  const world = new SimPeers(13);
  const { a, b } = await pair(world);
  world.crash('b');
  world.network.startHost('b2');
  const moved = world.make('b2', { nodeId: 'b', incarnation: 'disk of b' });
  world.addresses.delete('b2');
  world.addresses.set('b', { host: 'b2', port: PEER_PORT });
  await world.settle(moved.transport.listen(moved.listeners));
  await world.within(1000, () => a.transport.isUp('b') && moved.transport.isUp('a'));
  world.addresses.delete('b');
  await world.within(200, () => !a.transport.isUp('b') && a.transport.stats().incomingConnections === 0);
  await world.within(1000, () => !moved.transport.isUp('a'));
  await world.scheduler.runFor(10_000);
  assert.ok(a.warned('not_admitted'));
  assert.equal(a.transport.stats().peers.length, 0);
  assert.ok(b.changes.length > 0);
});

test('a node that has moved is called where it says that it is, and no other node there is taken for it', async () => {
  const world = new SimPeers(19);
  const { a } = await pair(world);
  const c = await world.start('c');
  await world.within(1000, () => a.transport.isUp('c'));
  world.crash('b');
  await world.within(5000, () => !a.transport.isUp('b'));
  world.network.startHost('b2');
  const b = { nodeId: 'b', incarnation: 'disk of b' };
  let advertised = { host: 'c', port: PEER_PORT };
  const moved = world.make('b2', { ...b, advertised: () => advertised });
  world.addresses.delete('b2');
  await world.settle(moved.transport.listen(moved.listeners));
  await world.within(1000, () => moved.transport.isUp('a'));
  await world.scheduler.runFor(10_000);
  assert.ok(a.warned('wrong_node'));
  assert.ok(a.transport.isUp('b'), 'the node is reached at the address from which it has connected');
  assert.ok(a.transport.isUp('c') && c.transport.isUp('a'));

  advertised = { host: 'b2', port: PEER_PORT };
  world.network.breakConnections('b2', 'a');
  await world.within(5000, () => a.transport.isUp('b') && moved.transport.isUp('a'));
  const stream = world.settle(a.transport.openBulk(at('b'), Buffer.from('header')));
  await assert.rejects(stream, /does not accept snapshot transfers/);
});

test('nodes that have all moved find each other at the other addresses that they were told', async () => {
  const world = new SimPeers(20);
  const otherAddresses = (nodeId: string): PeerAddress[] => [{ host: `${nodeId}2`, port: PEER_PORT }];
  const nodes = ['a', 'b'].map((nodeId) => {
    const node = world.make(`${nodeId}2`, { nodeId, incarnation: `disk of ${nodeId}`, otherAddresses });
    world.addresses.delete(`${nodeId}2`);
    world.addresses.set(nodeId, { host: nodeId, port: PEER_PORT });
    return node;
  });
  const [a, b] = nodes as [TestNode, TestNode];
  await world.settle(Promise.all(nodes.map((node) => node.transport.listen(node.listeners))));
  await world.within(10_000, () => a.transport.isUp('b') && b.transport.isUp('a'));
});

test('a bulk stream is held up by a reader that does not read, and goes on with it', async () => {
  const world = new SimPeers(14, { windowBytes: 20_000 });
  let read = (): void => {};
  const received: Uint8Array[] = [];
  const sent = Array.from({ length: 100 }, (_, i) => new Uint8Array(10_000).fill(i));
  const limits = { maxBulkBufferedBytes: 50_000 };
  const a = await world.start('a', { limits });
  const b = await world.start('b', {
    limits,
    onBulk: (_from, _header, stream) => {
      read = () => {
        void (async () => {
          for (let chunk = await stream.next(); chunk !== null; chunk = await stream.next()) received.push(chunk);
          stream.finish(Buffer.from('done'));
        })();
      };
    },
  });
  await allUp(world, a, b);
  let writtenBytes = 0;
  const sending = (async () => {
    const sender = await a.transport.openBulk(at('b'), new Uint8Array(0));
    for (const chunk of sent) {
      await sender.write(chunk);
      writtenBytes += chunk.length;
    }
    return sender.end();
  })();
  await world.scheduler.runFor(30_000);
  assert.ok(writtenBytes < 200_000, String(writtenBytes));
  assert.ok(b.transport.stats().bulkReceivedBytes < 100_000);
  read();
  assert.equal(Buffer.from(await world.settle(sending)).toString(), 'done');
  assert.ok(Buffer.concat(received).equals(Buffer.concat(sent)));
  assert.deepEqual(a.changes, ['+b']);
});

test('bulk streams share their bandwidth', async () => {
  const world = new SimPeers(15);
  const a = await world.start('a', { limits: { bulkBytesPerSecond: 1_000_000 } });
  const b = await world.start('b', {
    onBulk: (_from, _header, stream) =>
      void (async () => {
        while ((await stream.next()) !== null);
        stream.finish(new Uint8Array(0));
      })(),
  });
  await allUp(world, a, b);
  const beganMs = world.scheduler.nowMs;
  const send = async (): Promise<void> => {
    const sender = await a.transport.openBulk(at('b'), new Uint8Array(0));
    for (let i = 0; i < 10; i++) await sender.write(new Uint8Array(250_000));
    await sender.end();
  };
  await world.settle(Promise.all([send(), send()]));
  const tookMs = world.scheduler.nowMs - beganMs;
  assert.ok(tookMs > 4500 && tookMs < 5200, String(tookMs));
});

test('a bulk stream ends on both sides when the other host is gone, is silent, or does not move', async () => {
  for (const fault of ['kill', 'cut', 'stall', 'quiet'] as const) {
    const world = new SimPeers(16, { windowBytes: 10_000 });
    const limits = { bulkStallMs: 10_000, maxBulkBufferedBytes: 20_000 };
    let ended = '';
    const a = await world.start('a', { limits });
    const b = await world.start('b', {
      limits,
      onBulk: (_from, _header, stream) => {
        if (fault === 'stall') return;
        void (async () => {
          while ((await stream.next()) !== null);
        })().catch((error: unknown) => (ended = (error as CairnError).code));
      },
    });
    await allUp(world, a, b);
    const sending = (async () => {
      const sender = await a.transport.openBulk(at('b'), new Uint8Array(0));
      if (fault === 'quiet') {
        // Alive, and silent as to its bytes.
        await new Promise(() => {});
      }
      for (;;) await sender.write(new Uint8Array(5000));
    })();
    sending.catch(() => {});
    await world.scheduler.runFor(200);
    if (fault === 'kill') world.crash('a');
    if (fault === 'cut') world.network.partition('a', 'b');
    if (fault === 'stall') {
      await assert.rejects(world.settle(sending), { code: 'deadline_exceeded' });
    } else {
      await world.within(15_000, () => ended !== '');
      assert.equal(ended, fault === 'quiet' ? 'deadline_exceeded' : 'unavailable');
    }
    if (fault === 'cut') await assert.rejects(world.settle(sending), { code: 'unavailable' });
    await world.within(15_000, () => b.transport.stats().bulkStreams === 0);
  }
});

interface StormResult {
  readonly digest: string;
  readonly reached: ReadonlySet<string>;
}

/**
 * Three nodes that send and ask while everything happens to the network. Whatever arrives was sent,
 * in order and once; what is called not executed was not; and when all heals everybody is connected
 * within five seconds.
 */
async function storm(seed: number): Promise<StormResult> {
  const trace = new TraceHash();
  const world = new SimPeers(seed, { trace, windowBytes: 3000, stallTimeoutMs: 5000 });
  const prng = new Prng(seed);
  const names = ['a', 'b', 'c'];
  const limits = { maxQueuedBytes: 6000, frameTargetBytes: 1000 };
  const nodes = new Map<string, TestNode>();
  const executed = new Map<string, number>();
  const reached = new Set<string>();
  let lastRequest = 0;
  const outcomes: { readonly id: string; readonly code: string }[] = [];
  const start = async (name: string): Promise<void> => {
    const node = await world.restart(name, { limits });
    node.onMessages = (from, messages) => trace.event(world.scheduler.nowMs, name, from, messages.length);
    node.onRequest = (_from, body, answer) => {
      const id = Buffer.from(body).toString();
      executed.set(id, (executed.get(id) ?? 0) + 1);
      if (prng.chance(0.8)) answer(body);
    };
    nodes.set(name, node);
  };
  for (const name of names) await start(name);
  let index = 0;
  const speak = (): void => {
    const from = nodes.get(prng.pick(names));
    if (from === undefined) return;
    for (let i = prng.between(1, 10); i > 0; i--) {
      const to = prng.pick(names.filter((name) => name !== from.name));
      from.transport.send(at(to), append(++index, prng.below(500)));
      if (prng.chance(0.3)) from.transport.send(at(to), heartbeat(prng.below(5)));
      if (!prng.chance(0.2)) continue;
      const id = `${++lastRequest}`;
      void from.transport.call(ECHO, to, Buffer.from(id), 2000).then(
        (body) => {
          assert.equal(Buffer.from(body).toString(), id);
          outcomes.push({ id, code: 'ok' });
        },
        (error: unknown) => outcomes.push({ id, code: (error as CairnError).code }),
      );
    }
  };
  for (let step = 0; step < 80; step++) {
    const [one, other] = [prng.pick(names), prng.pick(names)];
    switch (prng.below(16)) {
      case 0:
        world.network.cutLink(one, other);
        reached.add('cut');
        break;
      case 1:
        world.network.split(
          [one],
          names.filter((name) => name !== one),
        );
        reached.add('split');
        break;
      case 2:
      case 3:
        world.network.heal();
        world.network.restoreLinks();
        break;
      case 4:
        world.network.breakConnections(one, other);
        break;
      case 5:
        world.network.forgetConnections(one, other);
        break;
      case 6:
        world.network.pauseHost(one);
        break;
      case 7:
        for (const name of names) world.network.resumeHost(name);
        break;
      case 8:
        world.network.setLink(one, other, { corruptionProbability: 0.02 });
        break;
      case 9:
        if (!nodes.has(one)) break;
        world.crash(one, prng.chance(0.5) ? 'reset' : 'hang');
        nodes.delete(one);
        reached.add('crash');
        break;
      case 10:
        for (const name of names) if (!nodes.has(name)) await start(name);
        break;
      default:
        for (let i = 0; i < 5; i++) speak();
    }
    await world.scheduler.runFor(prng.below(prng.chance(0.2) ? 4000 : 200));
    for (const node of nodes.values()) {
      check(node);
      for (const { queuedBytes } of node.transport.stats().peers) assert.ok(queuedBytes <= 7000, String(queuedBytes));
    }
  }
  for (const name of names) {
    world.network.resumeHost(name);
    if (!nodes.has(name)) await start(name);
  }
  world.network.heal();
  world.network.restoreLinks();
  const isWhole = (): boolean =>
    [...nodes.values()].every(({ transport }) => transport.stats().peers.every(({ up }) => up));
  await world.scheduler.runFor(3000);
  await world.within(5000, isWhole);
  for (const node of nodes.values()) {
    if (node.transport.stats().overflowedMessages > 0) reached.add('overflow');
    if (node.changes.includes('-a') || node.changes.includes('-b')) reached.add('lost');
    if (node.warned('corruption')) reached.add('corruption');
  }
  const before = new Map([...nodes].map(([name, node]) => [name, node.messages.length]));
  for (const from of nodes.values()) {
    for (const to of names) if (to !== from.name) from.transport.send(at(to), append(++index));
  }
  await world.within(3000, () => [...nodes].every(([name, node]) => node.messages.length >= before.get(name)! + 2));
  for (const node of nodes.values()) check(node);
  await world.scheduler.runFor(5000);
  for (const { id, code } of outcomes) {
    const times = executed.get(id) ?? 0;
    assert.ok(times <= 1, `request ${id} ran ${times} times`);
    if (code === 'ok') assert.equal(times, 1);
    else if (code === 'unavailable') assert.equal(times, 0, `request ${id} was said not to have run`);
    else assert.equal(code, 'deadline_exceeded');
    reached.add(code);
  }
  return { digest: trace.digest, reached };

  function check(node: TestNode): void {
    for (const from of names) {
      const indexes = node.indexesFrom(from);
      for (let i = 1; i < indexes.length; i++) assert.ok(indexes[i]! > indexes[i - 1]!, `${from} to ${node.name}`);
    }
    for (const { message } of node.messages) {
      if (message.type !== 'append') continue;
      for (const { data, index: at } of message.entries) assert.ok(data.every((byte) => byte === at % 256));
    }
  }
}

test('whatever happens, messages arrive in order, once and undamaged, requests end truthfully, and all heals', async () => {
  const reached = new Set<string>();
  for (let seed = 1; seed <= SEEDS; seed++) {
    try {
      for (const each of (await storm(seed)).reached) reached.add(each);
    } catch (error) {
      throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error });
    }
  }
  const expected = [
    'corruption',
    'crash',
    'cut',
    'deadline_exceeded',
    'lost',
    'ok',
    'overflow',
    'split',
    'unavailable',
  ];
  assert.deepEqual([...reached].sort(), expected);
});

test('one seed gives one run', async () => {
  const first = await storm(99);
  assert.equal((await storm(99)).digest, first.digest);
  assert.notEqual((await storm(98)).digest, first.digest);
});
