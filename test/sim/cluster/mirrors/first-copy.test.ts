import assert from 'node:assert/strict';
import { test } from 'node:test';
import { staged, type MirrorWorld, type Story } from '../../../../sim/cluster/mirrors/mirror-world.ts';

const LATE_MIRROR = { startsMirror: false };
const STALE = { consistency: 'stale' } as const;

function follow({ b }: MirrorWorld, prefixes: readonly string[]): void {
  b.following = { ...b.following!, prefixes };
}

test('a copy over a slow link ends on its first connection, though each beat waits far beyond its timeout', async () => {
  const story: Story = async (world) => {
    const value = 'v'.repeat(6000);
    for (let i = 0; i < 400; i++) await world.put(`a/${i}`, value);
    const { streams } = world.a.cluster.network;
    for (const [from, to] of world.links) streams.setLink(from, to, { bytesPerMs: 15 });
    await world.restart(world.b);
    await world.until('the copy begins', () => world.b.status().state === 'copying');
    const hasStopped = (): boolean => world.b.status().state !== 'copying';
    await world.until('the copy ends', hasStopped, 300_000);
    assert.equal(world.b.status().error, undefined);
    assert.equal(await world.get(world.b, 'a/99', STALE), value);
    for (const [from, to] of world.links) streams.setLink(from, to, { bytesPerMs: Infinity });
  };
  // A segment has the size of the window, and arrives all at once.
  await staged(
    { limits: { windowBytes: 8192, memtableSizeBytes: 4 << 20, logSegmentSizeBytes: 4 << 20 } },
    story,
    LATE_MIRROR,
  );
});

test('an edge of three nodes takes other prefixes before its first copy', async () => {
  const story: Story = async (world) => {
    for (const key of ['a/1', 'b/1']) await world.put(key, 1);
    world.cutLink();
    follow(world, ['b/']);
    await world.restart(world.b);
    await world.until('it has stored its role', () => world.b.node.mirror.role.state.epoch > 0);
    follow(world, world.prefixes);
    await world.restart(world.b);
    await world.until('it shows the new prefixes', () => world.b.status().prefixes?.join() === 'a/,c/');
    world.healLink();
    await world.catchUp();
    assert.equal(await world.get(world.b, 'a/1', STALE), 1);
    assert.equal(world.b.committedRows().length, 1);
  };
  await staged({ mirrorNodes: 3 }, story, LATE_MIRROR);
});

test('a node that was started with other prefixes follows those that its edge has copied', async () => {
  const story: Story = async (world) => {
    const { cluster } = world.b;
    world.cutLink();
    await world.restart(world.b);
    const first = world.b.metaLeader!;
    follow(world, ['b/']);
    for (const host of cluster.hosts.filter((each) => each !== first)) {
      cluster.kill(host, 'exit');
      await world.run(cluster.start(host));
      await world.pass(2000);
    }
    assert.equal(world.b.metaLeader, first);
    world.healLink();
    await world.catchUp();
    cluster.kill(first, 'exit');
    await world.put('a/later', 1);
    await world.until('another node leads', () => world.b.metaLeader !== undefined);
    await world.catchUp();
    follow(world, world.prefixes);
    await world.restart(world.b);
    await world.catchUp();
    assert.equal(await world.get(world.b, 'a/later', STALE), 1);
  };
  await staged({ mirrorNodes: 3 }, story, LATE_MIRROR);
});

test('an edge that has met another cluster, but has copied nothing, does not diverge', async () => {
  const story: Story = async (world) => {
    await world.put('a/1', 1);
    world.cutLink();
    await world.restart(world.b);
    const { role } = world.b.node.mirror;
    await world.until('it has stored its role', () => role.state.epoch > 0);
    const history = { id: 'of another cluster', beganAt: 1, ancestors: [] };
    await world.run(role.setting.change((state) => ({ ...state!, history })));
    world.healLink();
    await world.catchUp();
    assert.equal(await world.get(world.b, 'a/1', STALE), 1);
  };
  await staged({}, story, LATE_MIRROR);
});
