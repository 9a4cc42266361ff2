import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { ALL_KEYS } from '../../../../src/base/key-ranges.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { TOMBSTONE_RECORD } from '../../../../src/storage/lsm/record.ts';
import { RowList } from '../../../../src/streams/mirror/row-list.ts';
import { FENCE_OUTCOMES } from '../../../../src/streams/mirror/standby/fence-calls.ts';
import { staged, type MirrorWorld, type Story } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { assertRefused, DAY_MS, PAIR, promotedByItself, promoting, stateOf, thirdSite } from './promotion-stories.ts';
import type { Site } from '../../../../sim/cluster/mirrors/site.ts';

const ACCOUNTS = ['a/1', 'a/2', 'a/3', 'a/4', 'a/5', 'a/6'];

/** Clients write pairs of accounts in transactions, and read, through both sites. The result ends them. */
function transfers(world: MirrorWorld): () => Promise<void> {
  const { prng, writers, clients, scheduler } = world;
  let isOver = false;
  const client = async (site: Site): Promise<void> => {
    for (let amount = 1; !isOver; amount++) {
      const from = prng.below(ACCOUNTS.length);
      const to = (from + 1 + prng.below(ACCOUNTS.length - 1)) % ACCOUNTS.length;
      const writes = [
        { key: ACCOUNTS[from]!, value: String(-amount) },
        { key: ACCOUNTS[to]!, value: String(amount) },
      ];
      await writers.write(site, 'txn', writes);
      if (prng.chance(0.3)) await clients.read(site, {}, 'a/');
      await scheduler.sleep(prng.below(40));
    }
  };
  const running = Promise.all([world.a, world.a, world.b, world.b].map(client));
  return async () => {
    isOver = true;
    await world.run(running);
  };
}

for (const [clocks, skewMs] of Object.entries({ ahead: DAY_MS, behind: -DAY_MS })) {
  test(`Rule planned-promotion-loses-nothing: a switch there and back amid transactions needs no copy, with clocks a day ${clocks}`, () =>
    staged({ ...PAIR, sourceNodes: 3, mirrorNodes: 3, skewMs }, async (world) => {
      const floors = [world.a, world.b].map((site) => stateOf(site).historyFrom);
      const stop = transfers(world);
      for (const next of [world.b, world.a]) {
        await world.pass(300);
        const { forced, revision, firstRevision } = await world.promote();
        assert.equal(forced, false);
        assert.ok(firstRevision > revision);
        assert.ok((await world.put('b/first', next.name)) >= firstRevision);
        assert.deepEqual(
          next.status().standbys?.map(({ name }) => name),
          [world.mirror.name],
        );
      }
      await stop();
      await world.catchUp();
      assert.deepEqual(
        [world.a, world.b].map((site) => stateOf(site).historyFrom),
        floors,
      );
    }));
}

test('Rule mirrors-show-the-source: a watch that opens during the fence begins at no revision above the mark', () =>
  staged({ ...PAIR, sourceNodes: 3 }, async (world) => {
    const { service, timestamps, mirror } = world.a.node;
    // The read timestamp comes late, as it does when the first attempts fail.
    const take = timestamps.take.bind(timestamps);
    let resume!: () => void;
    timestamps.take = (partitions) => {
      timestamps.take = take;
      return new Promise<void>((resolve) => (resume = resolve)).then(() => take(partitions));
    };
    const opening = service.openWatch({ ranges: [ALL_KEYS], since: 0, withState: true, withPrevious: false });
    await world.promote();
    resume();
    const watch = await world.run(opening);
    assert.ok(watch.from <= mirror.status().revision);
    watch.close();
  }));

test('Rule mirrors-show-the-source: a get that arrives after the fence judges no expiry by the local clock', () =>
  staged({ ...PAIR, sourceNodes: 3 }, async (world) => {
    await world.put('a/session', 'open', { ttlSeconds: 5 });
    await world.promote();
    world.b.kill('exit');
    await world.pass(6000);
    // A node that routed this get before the fence calls the local service.
    const { localService } = world.a.node;
    const key = hashKey(Buffer.from('a/session'), localService.partitionCount);
    await assert.rejects(world.run(localService.get(key, { at: 0 })), { code: 'unavailable' });
    await world.run(world.b.start());
  }));

const STAGES: Record<string, (world: MirrorWorld) => boolean> = {
  'the promotion is stored': ({ b }) => stateOf(b).promotion !== undefined,
  'the fence is stored': ({ a }) => stateOf(a).fence !== undefined,
  'the last revision is chosen': ({ a }) => (stateOf(a).fence?.lastRevision ?? 0) > 0,
  'the source is sealed': ({ a }) => stateOf(a).mark !== null,
  'the standby stops following': ({ b }) => stateOf(b).promotion?.stage === 'closing',
  'the standby is the source': ({ b }) => stateOf(b).role === 'source',
};

for (const [stage, isReached] of Object.entries(STAGES)) {
  test(`a promotion ends by itself after a power cut on both sides when ${stage}`, () =>
    staged(PAIR, async (world) => {
      const stop = transfers(world);
      await world.pass(100);
      void promoting(world.b);
      await world.until(stage, () => isReached(world));
      for (const site of [world.a, world.b]) site.kill('power-loss');
      await world.run(Promise.all([world.a.start(), world.b.start()]));
      assert.equal((await promotedByItself(world, world.b)).forced, false);
      await stop();
    }));
}

/** The stream lags when the source is fenced, as the standby's rows can't commit. */
const lastWriteIsLate: Story = async (world) => {
  const { b } = world;
  const apply = b.node.mirror.partitions.apply.bind(b.node.mirror.partitions);
  const answer = promoting(b);
  await world.until('the promotion is stored', () => stateOf(b).promotion !== undefined);
  b.node.mirror.partitions.apply = (...args) => world.scheduler.sleep(2000).then(() => apply(...args));
  await world.put('a/late', 1);
  await world.run(answer);
  await world.promote();
  assert.equal(await world.get(b, 'a/late'), 1, 'the last write is lost');
};

test('a standby waits for the last changes of its fenced source', async () => {
  const shape = { ...PAIR, roundTripMs: 100 };
  await staged(shape, lastWriteIsLate);
});

const nodeMissesFence: Story = async (world) => {
  const { a, b } = world;
  const answer = promoting(b);
  await world.until('the promotion is stored', () => stateOf(b).promotion !== undefined);
  const behind = a.cluster.hosts.find((host) => host !== a.metaLeader)!;
  a.cluster.kill(behind, 'power-loss');
  assertRefused(await world.run(answer), 'unavailable', /has begun, and continues/);
  assert.equal(b.status().role, 'standby');
  await world.run(a.start());
  await promotedByItself(world, b);
};

test('a fence waits for a node of the source that fails after the check', async () => {
  const shape = { ...PAIR, sourceNodes: 3 };
  await staged(shape, nodeMissesFence);
});

test('a promotion that could not complete is refused, and the source goes on', () =>
  staged({ ...PAIR, sourceNodes: 3 }, async (world) => {
    const { a, b } = world;
    assertRefused(await world.run(promoting(a, true)), 'mirror_refused', /is a source already/);
    world.cutLink();
    assertRefused(await world.run(promoting(b)), 'mirror_refused', /catch up.*Nothing was changed/);
    world.healLink();
    const down = a.cluster.hosts.find((host) => host !== a.metaLeader)!;
    a.cluster.kill(down, 'exit');
    await world.pass(2000);
    await world.catchUp();
    assertRefused(await world.run(promoting(b)), 'mirror_refused', new RegExp(`${down.name} did not`));
    assert.equal(stateOf(b).promotion, undefined);
    assert.equal(a.status().role, 'source');
    await world.put('a/1', 1);
    await world.run(a.start());
  }));

test('a standby without a copy is not promoted, not even by force', () =>
  staged(
    PAIR,
    async (world) => {
      world.cutLink();
      await world.run(world.b.start());
      assertRefused(await world.run(promoting(world.b, true)), 'mirror_refused', /no complete copy/);
    },
    { startsMirror: false },
  ));

const edgeOfBoth: Story = async (world) => {
  const edge = await thirdSite(world, '');
  const { historyFrom } = stateOf(edge);
  assertRefused(await world.run(promoting(edge, true)), 'mirror_refused', /this is an edge/);
  for (const value of [1, 2]) {
    await world.promote();
    const revision = await world.put('a/1', value);
    const { id } = stateOf(world.source).history!;
    const isThere = (): boolean => stateOf(edge).history!.id === id && edge.mark >= revision;
    await world.until('the edge has the write', () => isThere() || stateOf(edge).divergence !== null);
    assert.equal(stateOf(edge).divergence, null, 'the edge has diverged');
    assert.equal(await world.get(edge, 'a/1', { consistency: 'stale' }), value);
  }
  assert.equal(stateOf(edge).historyFrom, historyFrom);
  edge.cluster.stopAll();
};

test('an edge that lists both clusters follows each new source without a copy, and is not promoted itself', async () => {
  await staged(PAIR, edgeOfBoth);
});

const twoAtOnce: Story = async (world) => {
  const { b } = world;
  // Both have one name, so only their ids tell them apart. The nearer one comes first.
  const other = await thirdSite(world, 'b');
  const answer = promoting(b);
  await world.until('the promotion is stored', () => stateOf(b).promotion !== undefined);
  const [lost, won] = await world.run(Promise.all([answer, promoting(other)]));
  assert.ok(!(won instanceof CairnError), 'the first standby is not promoted');
  assertRefused(lost, 'mirror_refused', /already demoted in favour of the standby "b"/);
  assert.deepEqual(
    [world.a, b, other].map((site) => site.status().role),
    ['standby', 'standby', 'source'],
  );
  other.cluster.stopAll();
  throw new Ended();
};

/** Ends a story whose source is neither of the world's sites, so that the world can't check it. */
class Ended extends Error {}

test('of two standbys that are promoted at once, only one becomes the source', async () => {
  const shape = { ...PAIR, roundTripMs: 200 };
  await assert.rejects(staged(shape, twoAtOnce), Ended);
});

const lateFence: Story = async (world) => {
  const { a, b } = world;
  const historyId = stateOf(a).history!.id;
  await world.promote();
  const successorId = stateOf(b).history!.id;
  await world.promote();
  const [call] = b.node.mirror.link!.callEach({ historyId, fence: { successorId } }, 1000);
  assert.equal((await world.run(call!.answer)).fenced?.outcome, FENCE_OUTCOMES.superseded);
  assert.equal(a.status().role, 'source', 'the late fence has taken effect');
};

test('a fence that arrives after the way back does nothing', async () => {
  await staged(PAIR, lateFence);
});

const lateRows: Story = async (world) => {
  const { b } = world;
  const { generation } = stateOf(b);
  await world.promote();
  const rows = new RowList();
  rows.add(Buffer.from('a/1'), (await world.put('a/1', 1)) + 1, TOMBSTONE_RECORD);
  const answer = await world.run(
    b.node.mirror.partitions.apply(generation, [rows.bytes]).catch((error: unknown) => error),
  );
  assertRefused(answer, 'mirror_refused', /has since restarted its replication/);
};

test('rows of an earlier replicator do not reach the new source', async () => {
  await staged(PAIR, lateRows);
});

test('a node far from the leader of a busy standby begins a promotion, although the watermark keeps changing', () => {
  const zones = { zones: 'abc', roundTripsMs: { ab: 150, ac: 150, bc: 150 } };
  return staged({ ...PAIR, sourceNodes: 1, mirrorNodes: 3, zones }, async (world) => {
    // The writes do not wait for each other, so the standby gets new rows all the time.
    for (let i = 0; i < 150; i++) {
      world.scheduler.schedule(
        i * 80,
        () => void world.writers.write(world.a, 'single', [{ key: `a/${i}`, value: '1' }]),
      );
    }
    await world.pass(1000);
    const { node, machine } = world.b.cluster.hosts.findLast((host) => host !== world.b.metaLeader)!.running!;
    const promotion = machine.events.run(() => node.mirror.promote({ force: false }));
    await world.pass(10_000);
    assert.equal(stateOf(world.b).role, 'source', 'the promotion ends while the writes go on');
    world.promoted(await world.run(promotion));
    await world.pass(5000);
  });
});
