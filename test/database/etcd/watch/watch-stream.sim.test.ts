import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plantMutations, type Mutation } from '../../../../src/base/mutations.ts';
import { Grants } from '../../../../src/database/access/grants.ts';
import type { FollowedWatch } from '../../../../src/database/access/guarded-service.ts';
import { Identity } from '../../../../src/database/access/identity.ts';
import { ALL, nodeOf, put, remove, span, WatchWorld } from './watch-world.ts';

const numbers = (count: number) => Array.from({ length: count }, (_, i) => i);

async function withBug(bug: Mutation, scenario: () => Promise<void>): Promise<void> {
  plantMutations([bug]);
  await scenario().finally(() => plantMutations([]));
}

test('ids, rejections and cancellations are those of etcd', () =>
  WatchWorld.play(1, {}, async (world) => {
    const client = world.connect();
    const revision = await world.write(put('a'));
    for (const [watchId, expected] of [
      [1, 1],
      [0, 0],
      [0, 2],
    ] as const) {
      const created = await client.create({ ...span('a'), watchId });
      assert.deepEqual([created.watchId, created.header.revision], [expected, revision]);
    }
    for (const [request, reason] of [
      [{ ...span('a'), watchId: 2 }, /^mvcc: duplicate watch ID/],
      [span('b', 'b'), /^mvcc: watcher range is empty$/],
      [{ ...span('a'), watchId: -1 }, /^invalid watch ID/],
    ] as const) {
      const { watchId, canceled, cancelReason } = await client.create(request);
      assert.deepEqual([watchId, canceled], [-1, true]);
      assert.match(cancelReason, reason);
    }
    assert.equal((await client.create(span('x'.repeat(5000)))).watchId, 3);
    assert.equal((await client.request({ cancelRequest: { watchId: 0 } }))[0]!.canceled, true);
    assert.deepEqual(await client.request({ cancelRequest: { watchId: 0 } }), []);
    assert.deepEqual(await client.request({}), []);
    await world.write(put('a', '2'));
    await client.progress();
    assert.deepEqual([client.story(0), client.story(1)], [[], ['a=2']]);
    const creating = client.create(ALL);
    client.end(null);
    await creating;
    assert.equal(nodeOf(world.leader).watches.count, 0);
  }));

test('each watcher of a stream gets the events of its keys, start revision and filters', () =>
  WatchWorld.play(1, {}, async (world) => {
    const client = world.connect();
    await world.write(put('a', '0'));
    const startRevision = await world.write(put('a'));
    await client.create({ ...span('a'), startRevision });
    await client.create({ ...span('a', 'c'), filters: [0] });
    await client.create({ ...span('b', '\0'), filters: [1] });
    await world.write(put('c'), put('b'));
    await world.put(world.leader, '{etcd}d', 'rest');
    await world.put(world.leader, '~outside', 'rest');
    await world.write(remove('a', 'z'));
    await client.progress();
    assert.deepEqual(
      numbers(3).map((id) => client.story(id)),
      [
        ['a=1', '-a'],
        ['-a', '-b'],
        ['c=1', 'b=1', 'd="rest"'],
      ],
    );
  }));

const watchTransaction = (source: 'memory' | 'tables') =>
  WatchWorld.play(4, {}, async (world) => {
    const lease = 2n ** 62n + 1n;
    if (source === 'memory') await world.connect().create(ALL);
    await world.etcd.kv(null).write({ grant: { ID: lease, TTL: 600 } });
    const created = await world.write(put('b'), put('a'), put('m'));
    const changed = await world.write(put('m', 'old', lease));
    const startRevision = await world.write(put('z'), remove('m'), put('k'), remove('a', 'c'));
    if (source === 'tables') await world.compactTables();
    for (const host of [world.leader, world.withoutReplica]) {
      const client = world.connect(host);
      await client.create({ ...ALL, startRevision, prevKv: true });
      await client.progress();
      assert.deepEqual(client.story(), ['z=1', '-m', 'k=1', '-a', '-b']);
      assert.equal(client.events()[0]!.prevKv, null);
      const { kv, prevKv } = client.events()[1]!;
      assert.deepEqual(
        [kv, prevKv!].map((each) => [
          each.createRevision,
          each.modRevision,
          each.version,
          each.lease,
          each.value.length,
        ]),
        [
          [0, startRevision, 0, 0n, 0],
          [created, changed, 2, lease, 3],
        ],
      );
    }
  });

for (const source of ['memory', 'tables'] as const) {
  test(`events from ${source} have the order of their Txn and whole previous versions, on any node`, () =>
    watchTransaction(source));
}

const requestProgressUnderLoad = () =>
  WatchWorld.play(4, {}, async (world) => {
    const startRevision = await world.write(put('k0'));
    const written = new Set([startRevision]);
    const write = async (key: number) => {
      for (let i = 0; i < 20; i++) written.add(await world.write(put(`k${key}`)));
    };
    const writing = Promise.all(numbers(3).map(write));
    const watching = world.cluster.hosts.map(async (host) => {
      const client = world.connect(host);
      for (let i = 0; i < 12; i++) {
        await client.create({ ...span(`k${i % 3}`), startRevision, prevKv: i % 2 === 0 });
        const acknowledged = Math.max(...written);
        assert.ok((await client.progress())! >= acknowledged);
      }
      await writing;
      await client.progress();
      for (const id of numbers(12)) assert.equal(client.events(id).length, id % 3 === 0 ? 21 : 20);
      assert.ok(client.responses.every(({ header }) => written.has(header.revision)));
    });
    await Promise.all(watching);
  });

test('each progress request gets an applied revision between the sent and the unsent events', requestProgressUnderLoad);

test('the planted bugs of order and progress are found', async () => {
  const failure = { code: 'ERR_ASSERTION' };
  await assert.rejects(
    withBug('etcd-watch-position-ignored', () => watchTransaction('memory')),
    failure,
  );
  await assert.rejects(withBug('etcd-watch-progress-ahead', requestProgressUnderLoad), failure);
});

test('a replica delivers events and progress without rounds', () =>
  WatchWorld.play(3, {}, async (world) => {
    const client = world.connect(world.follower);
    nodeOf(world.follower).watches.feed.close();
    await client.create(ALL);
    const revision = await world.write(put('a'));
    await world.cluster.sleep(500);
    assert.deepEqual(client.story(), ['a=1']);
    assert.equal(await client.progress(), revision);
  }));

test('progress_notify reports the applied revision to the watchers that had no event', () =>
  WatchWorld.play(1, {}, async (world) => {
    const client = world.connect();
    for (const key of 'abc') await client.create({ ...span(key), progressNotify: key !== 'c' });
    const revision = await world.write(put('a'));
    await world.cluster.sleep(11_000);
    assert.deepEqual(
      numbers(3).map((id) => client.of(id).map(({ events }) => events.length)),
      [[1, 0], [0, 0], []],
    );
    assert.equal(client.responses.at(-1)!.header.revision, revision);
  }));

test('a watcher that starts in the future gets no earlier event or progress', () =>
  WatchWorld.play(1, {}, async (world) => {
    const client = world.connect();
    await client.create({ ...ALL, startRevision: (await world.write(put('a'))) + 8_000_000, progressNotify: true });
    await world.write(put('early'));
    assert.equal(await client.progress(), undefined);
    await world.cluster.sleep(6000);
    assert.equal(client.responses.length, 1);
    const revision = await world.write(put('late'));
    await world.cluster.sleep(6000);
    assert.deepEqual(client.story(), ['late=1']);
    assert.deepEqual(
      client.of(-1).map(({ header }) => header.revision),
      [revision],
    );
  }));

test('a watcher below the compacted revision is created and then cancelled', () =>
  WatchWorld.play(1, {}, async (world) => {
    const client = world.connect();
    await world.write(put('a'));
    const revision = await world.write(remove('a'));
    await world.etcd.kv(null).compact({ revision });
    for (const startRevision of [-1, 1, revision - 1]) {
      const responses = await client.request({ createRequest: { ...ALL, startRevision } });
      assert.deepEqual(
        responses.map(({ created, canceled, compactRevision }) => [created, canceled, compactRevision]),
        [
          [true, false, 0],
          [false, true, revision],
        ],
      );
    }
    await client.create({ ...ALL, startRevision: revision });
    await client.progress();
    assert.deepEqual(client.story(3), ['-a']);
  }));

for (const role of ['leader', 'withoutReplica'] as const) {
  test(`below the history floor, only a watcher that has missed changes is cancelled (${role})`, () =>
    WatchWorld.play(4, { historyWindowMs: 200 }, async (world) => {
      const client = world.connect(world[role]);
      const startRevision = await world.write(put('a'));
      await world.cluster.sleep(1000);
      await world.compactTables();
      assert.ok(nodeOf(world.leader).engine.history.floor > world.etcd.keyspace.group.appliedRevision);
      await client.create({ ...ALL, startRevision: startRevision + 1 });
      await client.progress();
      await client.create({ ...ALL, startRevision });
      await client.progress();
      const { compactRevision } = client.of(1)[0]!;
      assert.ok(compactRevision > startRevision && compactRevision <= world.etcd.keyspace.group.appliedRevision);
      await client.create({ ...ALL, startRevision: compactRevision });
      await world.cluster.sleep(4000);
      await world.compactTables();
      await client.create({ ...ALL, prevKv: true });
      await world.write(put('a', '2'));
      await client.progress();
      assert.deepEqual(
        numbers(4).map((id) => client.story(id)),
        [['a=2'], [], ['a=2'], ['a=2']],
      );
    }));
}

test('a watcher misses nothing when a snapshot replaces the replica, and a create request waits for a leader', () =>
  WatchWorld.play(3, { snapshotAfterEntries: 5 }, async (world) => {
    const { follower } = world;
    const client = world.connect(follower);
    await client.create({ ...span('a'), prevKv: true });
    world.cutOff(follower);
    const creating = client.create(span('b'));
    await world.cluster.sleep(12_000);
    for (const i of numbers(30)) await world.write(put('a', `${i}`), put('filler', 'x'.repeat(14_000)));
    await nodeOf(world.leader).engine.compact();
    world.cluster.healAll();
    while (nodeOf(follower).host.snapshots.received === 0) await world.cluster.sleep(100);
    assert.equal((await creating).watchId, 1);
    await world.write(put('a', '30'));
    await client.progress();
    assert.deepEqual(
      client.story(),
      numbers(31).map((i) => `a=${i}`),
    );
  }));

test('a watcher misses nothing while a replica moves to its node', () =>
  WatchWorld.play(4, {}, async (world) => {
    const host = world.withoutReplica;
    const client = world.connect(host);
    await client.create({ ...ALL, prevKv: true });
    const leaving = world.leave(world.follower);
    let count = 0;
    for (let left = 5; left > 0; left -= Number(world.group(host, 0).isCurrent)) {
      assert.equal(await world.put(host, '{etcd}a', `${count++}`), 'ok');
      await world.cluster.sleep(50);
    }
    await leaving;
    await client.progress();
    assert.deepEqual(
      client.story(),
      numbers(count).map((i) => `a="${i}"`),
    );
  }));

test('a client that does not read is sent one response, and its watchers later catch up in shared reads', (t) =>
  WatchWorld.play(1, {}, async (world) => {
    const client = world.connect();
    for (const i of numbers(200)) await client.create(span(`k${i}`));
    await client.progress();
    const read = t.mock.method(nodeOf(world.leader).watches.reader, 'read');
    const before = client.responses.length;
    client.pause();
    for (const i of numbers(200)) await world.write(put(`k${i}`));
    await world.cluster.sleep(2000);
    assert.deepEqual([client.responses.length - before, read.mock.callCount()], [1, 1]);
    client.resume();
    await client.progress();
    for (const i of numbers(200)) assert.deepEqual(client.story(i), [`k${i}=1`]);
    assert.equal(read.mock.callCount(), 2);
  }));

test('a large revision is one response, or consecutive fragments', () =>
  WatchWorld.play(4, { memtableSizeBytes: 4 << 20, logSegmentSizeBytes: 4 << 20 }, async (world) => {
    for (const i of numbers(120)) await world.write(put(`k${100 + i}`, 'x'.repeat(14_000 + i)));
    const startRevision = await world.write(remove('k120', 'l'), remove('k', 'k120'));
    for (const host of [world.leader, world.withoutReplica]) {
      const client = world.connect(host);
      for (const fragment of [true, true, false])
        await client.create({ ...ALL, startRevision, prevKv: true, fragment });
      await client.progress();
      for (const id of numbers(3)) {
        assert.deepEqual(
          client.of(id).map(({ fragment }) => fragment),
          id < 2 ? [true, false] : [false],
        );
        assert.deepEqual(
          client.events(id).map(({ prevKv }) => [prevKv!.version, prevKv!.value.length]),
          numbers(120).map((i) => [1, 14_000 + ((i + 20) % 120)]),
        );
      }
    }
  }));

test('a node without a replica gets the previous values of a revision without a scan for each part', (t) =>
  WatchWorld.play(4, {}, async (world) => {
    for (const i of numbers(20)) await world.write(put(`k${i}`, 'x'.repeat(5000)));
    const startRevision = await world.write(remove('k', 'l'));
    const scans = t.mock.method(nodeOf(world.leader).watches.stored, 'versions');
    const client = world.connect(world.withoutReplica);
    await client.create({ ...ALL, startRevision, prevKv: true });
    await client.progress();
    assert.equal(client.events().filter(({ prevKv }) => prevKv!.value.length === 5000).length, 20);
    assert.equal(scans.mock.callCount(), 1);
  }));

test('a watcher needs the right to read its keys, and ends when the user loses that right', () =>
  WatchWorld.play(1, {}, async (world) => {
    const { known } = nodeOf(world.leader).access;
    let readable = ['{etcd}a', '{etcd}b'];
    const source = {
      version: 0,
      nowMs: 0,
      tokensInUse: { used: () => undefined },
      grantsOf: () => new Grants([{ name: 'reader', allow: readable.map((prefix) => ({ prefix, rights: ['read'] })) }]),
      follow: (watch: FollowedWatch) => known.follow(watch),
    };
    const client = world.connect(world.leader, new Identity(source, 'ann', { tokenId: '', expiresAtMs: Infinity }));
    assert.match((await client.create(ALL)).cancelReason, /etcdserver: permission denied$/);
    for (const key of 'ab') await client.create(span(key));
    readable = ['{etcd}b'];
    source.version++;
    await world.cluster.sleep(2000);
    assert.match(client.of(0)[0]!.cancelReason, /etcdserver: permission denied$/);
    await world.write(put('a'), put('b'));
    await client.progress();
    assert.deepEqual([client.story(0), client.story(1)], [[], ['b=1']]);
  }));

test('a keyspace without a Compact can be watched from revision 1, but not from a revision of another cluster', () =>
  WatchWorld.play(4, {}, async (world) => {
    await world.write(put('a'));
    await world.write(remove('a'));
    for (const host of [world.leader, world.withoutReplica]) {
      const client = world.connect(host);
      for (const startRevision of [1, 2, 5000]) await client.create({ ...ALL, startRevision });
      await client.progress();
      for (const id of [0, 1]) assert.deepEqual(client.story(id), ['a=1', '-a']);
      assert.equal(client.of(2)[0]!.canceled, true);
    }
  }));
