// The work of watches grows no faster than their job. These tests count reads and rows, not time.
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import type { KeyRange } from '../../../src/base/key-ranges.ts';
import type { PlainWrite } from '../../../src/database/commands/command.ts';
import { peerWire } from '../../../src/encoding/codec/peer-protocol.ts';
import { CHANGES } from '../../../src/database/watch/changes-rpc.ts';
import type { WatchOptions } from '../../../src/database/watch/watches.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { EVERYTHING, keyRanges, StagedWatch } from '../../sim/cluster/staged-watch.ts';
import { batch, deletionOf, putOperation } from '../../../sim/writing.ts';

const WATCHES = 300;
const USERS = Array.from({ length: WATCHES }, (_, i) => `user/${i}/`);
const LIMITS = { ...ROOMY, memtableSizeBytes: 1 << 19, historyWindowMs: 600_000 };

class World {
  readonly staged: StagedCluster;
  /** In a cluster, a node that has no replica of partition 0. */
  host!: Host;

  private constructor(staged: StagedCluster) {
    this.staged = staged;
  }

  static async start(t: TestContext, nodes: number): Promise<World> {
    const staged = new StagedCluster(1, { nodes, groups: 4, limits: LIMITS });
    t.after(() => staged.cluster.stopAll());
    await staged.start();
    await staged.scheduler.runFor(nodes === 1 ? 0 : 2_000);
    const world = new World(staged);
    const { hosts } = staged.cluster;
    world.host = hosts.find((host) => !staged.group(host, 0).isPresent) ?? hosts[0]!;
    return world;
  }

  get node(): NonNullable<Host['running']>['node'] {
    return this.host.running!.node;
  }

  /** By all nodes, from memtables and tables. */
  get rowsRead(): number {
    return this.staged.cluster.hosts.reduce((sum, { running }) => sum + running!.node.watches.stored.rowsRead, 0);
  }

  /** Returns a function that tells how many lists all nodes have read from their replicas since. */
  countReads(t: TestContext): () => number {
    const spies = this.staged.cluster.hosts.map(({ running }) =>
      t.mock.method(running!.node.watches.reader, 'readHere'),
    );
    return () => spies.reduce((sum, { mock }) => sum + mock.callCount(), 0);
  }

  put(key: string, value = '1'): PlainWrite {
    return putOperation(this.node.service.partitionCount, key, value);
  }

  async write(operations: readonly PlainWrite[], perBatch: number): Promise<void> {
    for (let i = 0; i < operations.length; i += perBatch) {
      let left = operations.slice(i, i + perBatch);
      // The log is small, and full now and then.
      for (let tries = 0; left.length > 0; tries++) {
        const results = await this.staged.run(batch(this.node.service, left));
        left = left.filter((_, each) => results[each]!.code !== 'ok');
        assert.ok(tries < 100, results.find(({ error }) => error)?.error?.message);
        if (left.length > 0) await this.staged.scheduler.runFor(20);
      }
    }
  }

  /** A third watches a key, a third a prefix, and a third another range. */
  async watchUsers(options: Partial<WatchOptions> = {}): Promise<StagedWatch[]> {
    const rangesOf = (user: string, i: number): readonly KeyRange[] => {
      if (i % 3 === 0) return keyRanges(`${user}inbox`);
      return [{ startKey: Buffer.from(user), endKey: Buffer.from(i % 3 === 1 ? `${user.slice(0, -1)}0` : `${user}z`) }];
    };
    const opened = USERS.map((user, i) => StagedWatch.open(this.host, { ...options, ranges: rangesOf(user, i) }));
    return this.staged.run(Promise.all(opened));
  }
}

function assertStories(watches: readonly StagedWatch[], ...endings: readonly string[]): void {
  assert.deepEqual(
    watches.map(({ story }) => story),
    USERS.map((user) => endings.map((ending) => `${user}inbox${ending}`)),
  );
}

for (const [where, nodes] of [
  ['on a node alone', 1],
  ['on a node that lacks replicas', 5],
] as const) {
  test(`${where}, many watches of other keys each share the reads of writes and of expiries`, async (t) => {
    const world = await World.start(t, nodes);
    const watches = await world.watchUsers();
    await world.staged.scheduler.runFor(500);
    const reads = world.countReads(t);
    const expiry = { ttlSeconds: 0, expiresAtMs: world.host.machine.clock.wallMs() + 1_000 };
    await world.write(
      USERS.map((user) => ({ ...world.put(`${user}inbox`), expiry })),
      WATCHES,
    );
    await world.staged.scheduler.runFor(2_000);
    assertStories(watches, '=1', '!');
    assert.ok(reads() < WATCHES / 3, `${reads()} reads`);
    assert.ok(world.rowsRead < 10 * WATCHES, `${world.rowsRead} rows`);
  });

  test(`${where}, many watches that resume behind the same revision share their reads`, async (t) => {
    const world = await World.start(t, nodes);
    const since = world.node.host.now();
    await world.staged.scheduler.runFor(1_000);
    await world.write(
      USERS.flatMap((user) => [world.put(`${user}inbox`), world.put(`${user}~unwatched`)]),
      WATCHES,
    );
    await world.staged.scheduler.runFor(1_000);
    const reads = world.countReads(t);
    const watches = await world.watchUsers({ since });
    await world.staged.scheduler.runFor(1_000);
    assert.deepEqual(
      watches.map(({ story }) => story.filter((event) => event.includes('inbox'))),
      USERS.map((user) => [`${user}inbox=1`]),
    );
    assert.ok(reads() < WATCHES / 3, `${reads()} reads`);
  });

  for (const [who, consumer] of [
    ['a watch', ''],
    ['the watch of a consumer', 'backup'],
  ] as const) {
    test(`${where}, ${who} that resumes far behind looks at each version once`, async (t) => {
      const world = await World.start(t, nodes);
      const since = world.node.host.now();
      await world.staged.scheduler.runFor(1_000);
      // Other nodes answer with a few kilobytes at a time.
      const count = nodes === 1 ? 1_200 : 120;
      const keys = Array.from({ length: count }, (_, i) => `key${(i * 7919) % count}`);
      const valueOf = (key: string): string => key.padEnd(2_800, '.');
      await world.write(
        keys.map((key) => world.put(key, JSON.stringify(valueOf(key)))),
        4,
      );
      await world.staged.scheduler.runFor(1_000);
      const watch = await world.staged.run(StagedWatch.open(world.host, { since, consumer }));
      await world.staged.until('all is told', () => watch.events.length >= count);
      assert.deepEqual(watch.story.toSorted(), keys.map((key) => `${key}=${valueOf(key)}`).sort());
      assert.ok(watch.events.every(({ revision }, i, all) => i === 0 || revision >= all[i - 1]!.revision));
      if (nodes === 1) assert.ok(world.node.watches.stored.indexes.spills.bytes > 0, 'the pass has spilled');
      assert.ok(world.rowsRead <= count, `${world.rowsRead} rows`);
    });
  }
}

test('other nodes send the previous values of one revision in parts, but all at once to a node that asks so', async (t) => {
  const world = await World.start(t, 5);
  const { staged } = world;
  const keys = staged.keysOf(0, 20).reverse();
  const valueOf = (key: string): string => key.padEnd(2_800, '.');
  await world.write(
    keys.map((key) => world.put(key, JSON.stringify(valueOf(key)))),
    4,
  );
  await staged.scheduler.runFor(1_000);
  const watch = await staged.run(StagedWatch.open(world.host, { withPrevious: true }));
  await world.write(
    keys.map((key) => deletionOf(world.node.service.partitionCount, key)),
    keys.length,
  );
  await staged.until('all is told', () => watch.events.length >= keys.length);
  assert.deepEqual(
    watch.events.map(({ key, previous }) => [key, previous]),
    keys.map((key) => [key, valueOf(key)]),
  );
  const { revision } = watch.events[0]!;
  assert.ok(watch.events.every((event) => event.revision === revision && event.toldBefore < revision));
  assert.ok(watch.lists[0]!.length < 5, `${watch.lists[0]!.length} values at once`);

  const fields = { partitions: [0], indexes: [0], ranges: [...EVERYTHING], after: revision - 1, upTo: revision };
  const bytes = peerWire.ChangesRequest.encode({ ...fields, previous: true, maxBytes: 1_000 }).finish();
  const { elsewhere } = staged.cluster.leaderOf(0)!.running!.node.watches;
  const { changes } = await staged.run(elsewhere.handle(CHANGES.request.decode(bytes)));
  assert.equal(changes.filter(({ previous }) => previous).length, keys.length);
});
