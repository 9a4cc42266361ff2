import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { META_GROUP } from '../../../../src/replication/groups/group-ids.ts';
import type { RaftTransport } from '../../../../src/replication/groups/host/raft-transport.ts';
import type { RunResult } from '../../../../sim/cluster/run.ts';
import { staged, type MirrorWorld, type Story } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { runMirrors } from '../../../../sim/cluster/mirrors/run-mirrors.ts';
import { Watcher } from '../../../../sim/cluster/mirrors/watcher.ts';

const DAY_MS = 86_400_000;
const STALE = { consistency: 'stale' } as const;
const SHORT_HISTORY = { historyWindowMs: 1000 };
const SMALL_PAIR = { kind: 'standby', sourceNodes: 1, mirrorNodes: 1 } as const;
/** Each has a forced promotion in its first 6 seconds. */
const FORCING_SEEDS = [2081, 2074, 2059, 2071, 2058];
const TINY_PAGES = { tuning: { mirror: { pageBytes: 1 } } };

/** Writes a/100 to a/199. */
async function putMany(world: MirrorWorld): Promise<void> {
  for (let i = 100; i < 200; i += 20) {
    const writes = Array.from({ length: 20 }, (_, j) => ({ key: `a/${i + j}`, value: '1' }));
    await world.run(world.writers.write(world.a, 'batch', writes));
  }
}

async function crashAmidCopy(world: MirrorWorld): Promise<void> {
  await world.until('a part of the copy is stored', () => (world.b.node.mirror.role.state.copy?.from ?? '') !== '');
  world.b.kill('power-loss');
}

test('Rule mirrors-show-the-source: a seeded run of an edge under faults', async () => {
  const { failure, answered } = await runMirrors({ seed: 2060, untilMs: 5000 });
  assert.ifError(failure);
  assert.ok(answered > 100);
});

test('Rule planned-promotion-loses-nothing: a seeded run switches there and back under faults', async () => {
  const { failure, reached } = await runMirrors({ seed: 2079, untilMs: 5000 }, SMALL_PAIR);
  assert.ifError(failure);
  assert.ok(reached.get('planned promotions back') > 0);
});

test('feeds, backups, indexes and encryption are checked across promotions', async () => {
  const features = { feeds: true, backups: true, queries: true, encryption: true };
  const { failure, reached } = await runMirrors({ seed: 2079, untilMs: 5000, features }, SMALL_PAIR);
  assert.ifError(failure);
  const checks = ['feeds of a promoted source checked', 'restores of a promoted source checked', 'nonces compared'];
  for (const check of checks) assert.ok(reached.get(check) > 0, check);
});

test('Rule forced-promotion-keeps-its-mark: seeded runs pass', async () => {
  const run = (seed: number): Promise<RunResult> => runMirrors({ seed, untilMs: 6000 }, SMALL_PAIR);
  let forced = 0;
  for (const seed of FORCING_SEEDS) {
    const { failure, reached } = await run(seed);
    assert.ifError(failure);
    forced = reached.get('forced promotions with rows above the mark');
    if (forced > 0) break;
  }
  assert.equal(forced, 1);
});

test('Rule mirrors-show-the-source: a default read sees a write that was just answered far away', async () => {
  const story: Story = async (world) => {
    await world.put('a/1', 1);
    await world.pass(1);
    await world.get(world.b, 'a/1');
  };
  await staged({ roundTripMs: 100, skewMs: -DAY_MS }, story);
});

test('Rule mirrors-show-the-source: a clock that is a day ahead lets no key expire', async () => {
  const story: Story = async (world) => {
    await world.put('a/1', 1, { ttlSeconds: 3600 });
    await world.pass(3000);
    assert.ok(await world.run(world.clients.quickGet(world.b, 'a/1', STALE)));
  };
  await staged({ skewMs: DAY_MS }, story);
});

test('Rule mirrors-show-the-source: a row above the mark is invisible, and comes again after a crash', async () => {
  const story: Story = async (world) => {
    world.b.kill('exit');
    const first = await world.put('a/1', 1);
    await world.put('a/1', 2);
    await world.restart(world.b);
    await world.until('the edge has both rows', () => world.b.committedRows().length === 2);
    assert.ok(world.b.mark < first);
    const reading = world.clients.quickGet(world.b, 'a/1', STALE);
    world.b.kill('power-loss');
    await world.run(reading);
    await world.restart(world.b);
  };
  await staged({ roundTripMs: 100 }, story);
});

test('Rule mirrors-show-the-source: an edge that restarts offline admits the age of its mark', async () => {
  const story: Story = async (world) => {
    world.cutLink();
    await world.put('a/1', 1);
    await world.pass(1000);
    await world.restart(world.b);
    assert.equal(await world.get(world.b, 'a/1', STALE), null);
  };
  await staged({}, story);
});

test('Rule mirrors-show-the-source: a replica answers at a mark only when it has applied its rows', async () => {
  /** This node gets the marks, but no entries of partitions. */
  let behind = '';
  const carry = (transport: RaftTransport): RaftTransport => ({
    send(to, message) {
      if (to.nodeId !== behind || message.type !== 'append' || message.group === META_GROUP)
        transport.send(to, message);
    },
    flush: () => transport.flush(),
    openBulk: (to, header) => transport.openBulk(to, header),
  });
  const story: Story = async (world) => {
    const leader = world.b.cluster.leaderOf(hashKey(Buffer.from('a/1'), 2).partition);
    behind = world.b.cluster.hosts.find((host) => host !== leader)!.name;
    const minRevision = await world.put('a/1', 1);
    await world.until('all nodes have the mark', () =>
      world.b.nodes.every(({ mirror }) => mirror.status().revision >= minRevision),
    );
    // Each read goes to any node.
    const reads = Array.from({ length: 20 }, () => world.clients.multiGet(world.b, ['a/1'], STALE));
    await world.run(Promise.all(reads));
    behind = '';
  };
  const shape = { kind: 'standby', mirrorNodes: 3, tuning: { carry } } as const;
  await staged(shape, story);
});

test('Rule mirrors-show-the-source: a copy after a long absence deletes what is gone, and ends older watches', async () => {
  const story: Story = async (world) => {
    const watcher = new Watcher(world, world.clients, ['a/'], false);
    await world.put('a/1', 1);
    await world.catchUp();
    await world.run(watcher.watch(world.b, 100));
    world.b.kill('exit');
    await world.remove('a/1');
    await world.outlastHistory();
    await world.restart(world.b);
    await world.catchUp();
    await world.run(watcher.watch(world.b, 1000));
  };
  await staged(SHORT_HISTORY, story);
});

test('Rule mirrors-show-the-source: an interrupted copy goes on at its revision', async () => {
  const story: Story = async (world) => {
    world.b.kill('exit');
    await putMany(world);
    await world.outlastHistory();
    await world.restart(world.b);
    await crashAmidCopy(world);
    await world.put('a/100', 2);
    await world.restart(world.b);
  };
  const shape = { ...SHORT_HISTORY, ...TINY_PAGES };
  await staged(shape, story);
});

test('Rule mirrors-show-the-source: a first copy that is resumed later is as old as its begin', async () => {
  const story: Story = async (world) => {
    await putMany(world);
    await world.restart(world.b);
    await crashAmidCopy(world);
    await world.put('a/100', 2);
    await world.pass(2000);
    await world.startMirror();
    assert.equal(await world.get(world.b, 'a/100', STALE), 1);
  };
  await staged(TINY_PAGES, story, { startsMirror: false });
});

test('Rule planned-promotion-loses-nothing: writes through the standby do not hold up its promotion', async () => {
  const story: Story = async (world) => {
    let isOver = false;
    const write = async (key: string): Promise<void> => {
      while (!isOver) {
        await world.writers.write(world.b, 'single', [{ key, value: '1' }]);
        await world.scheduler.sleep(world.prng.between(1, 20));
      }
    };
    const writing = Promise.all(['a/1', 'a/2', 'a/3'].map(write));
    const promotion = world.b.node.mirror.promote({ force: false });
    await world.until('the source is fenced', () => world.a.node.mirror.role.isMirror);
    await world.restart(world.a);
    world.promoted(await world.run(promotion));
    isOver = true;
    await world.run(writing);
  };
  await staged({ kind: 'standby', roundTripMs: 100 }, story);
});
