// Rule former-sources-hold-their-jobs, for writes.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { staged, type MirrorWorld } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { put } from '../../../../sim/writing.ts';
import { PAIR, stateOf } from './promotion-stories.ts';

const DIVERGES = { catchesUp: false };

/** Sends a write to each node of the old source every 200 ms until it is fenced. Resolves with those that succeeded. */
async function writeUntilFenced(world: MirrorWorld): Promise<string[]> {
  const acknowledged: string[] = [];
  for (let i = 0; stateOf(world.a).mark === null; i++) {
    assert.ok(i < 100, 'the old source is not fenced');
    for (const { service } of world.a.nodes) {
      const key = `a/${service.nodeId}/${i}`;
      void put(service, key, '1').then(({ code }) => code === 'ok' && acknowledged.push(key));
    }
    await world.pass(200);
  }
  await world.pass(6000);
  return acknowledged;
}

/** Resolves with the time until a write at the first source succeeds. */
async function msUntilWritten(world: MirrorWorld, key: string): Promise<number> {
  const beganMs = world.scheduler.nowMs;
  await world.run(world.insist('a write', () => world.writers.write(world.a, 'single', [{ key, value: '1' }])));
  return world.scheduler.nowMs - beganMs;
}

for (const sourceNodes of [1, 3]) {
  for (const hasFailback of [true, false]) {
    test(`a replaced source of ${sourceNodes} nodes acknowledges no write after a start, ${hasFailback ? 'with' : 'without'} --mirror-from`, () =>
      staged(
        { ...PAIR, sourceNodes },
        async (world) => {
          await world.pass(3000);
          world.a.kill('power-loss');
          await world.promote({ force: true });
          await world.pass(12_000);
          if (!hasFailback) world.a.following = null;
          // The fence arrives only after the source could have served for a while.
          world.cutLink();
          await world.restart(world.a);
          world.scheduler.schedule(2000, () => world.healLink());
          assert.deepEqual(await writeUntilFenced(world), []);
        },
        DIVERGES,
      ));
  }
}

test('a replaced source that no fence reaches rejects writes after a pause, until its standby is forgotten', () =>
  staged(
    PAIR,
    async (world) => {
      const { a, b } = world;
      await world.pass(3000);
      const { events } = a.metaLeader!.running!.machine;
      events.pause();
      b.following = null;
      await world.restart(b);
      await world.promote({ force: true });
      await world.pass(12_000);
      events.resume(false);
      for (const waitMs of [0, 20_000]) {
        await world.pass(waitMs);
        assert.match((await world.run(put(a.node.service, 'a/0', '1'))).error!.message, /was promoted.*mirror forget/);
      }
      await world.run(a.node.mirror.forgetStandby('b'));
      assert.equal((await world.run(put(a.node.service, 'a/0', '1'))).code, 'ok');
    },
    DIVERGES,
  ));

test('a source whose standby is down accepts writes within 9 seconds after a start', () =>
  staged(PAIR, async (world) => {
    await world.pass(3000);
    world.cutLink();
    await world.restart(world.a);
    const waitedMs = await msUntilWritten(world, 'a/0');
    assert.ok(waitedMs > 5000 && waitedMs < 9000, `${waitedMs} ms`);
  }));

test('a source that can ask its standby accepts writes at once after a start and after a pause', () =>
  staged(PAIR, async (world) => {
    await world.pass(3000);
    await world.restart(world.a);
    assert.ok((await msUntilWritten(world, 'a/0')) < 300);
    const { events } = world.a.metaLeader!.running!.machine;
    events.pause();
    await world.pass(5000);
    events.resume(false);
    assert.ok((await msUntilWritten(world, 'a/1')) < 300);
  }));

test('a node that returns to a serving source holds no writes, although the standby is down', () =>
  staged({ ...PAIR, sourceNodes: 3 }, async (world) => {
    await world.pass(3000);
    world.cutLink();
    await world.pass(10_000);
    const { node, machine } = world.a.cluster.hosts[0]!.running!;
    machine.events.pause();
    await world.pass(5000);
    machine.events.resume(false);
    assert.notEqual(node.writer.hold!(), null);
    await world.until('the node may write', () => node.writer.hold!() === null, 1500);
  }));

test('the first standby holds no writes of a source that has just started', () =>
  staged(
    PAIR,
    async (world) => {
      await world.put('a/0', 1);
      world.a.following = null;
      await world.restart(world.a);
      await world.put('a/0', 2);
      const caller = { identity: null, prefixes: [''], standby: 'b', historyId: '' };
      await world.run(world.a.node.mirror.source.beat(caller, { mark: 0 }));
      await world.until('the standby is listed', () => world.a.status().standbys!.length === 1, 2000);
      assert.ok((await msUntilWritten(world, 'a/1')) < 300);
      await world.startMirror();
    },
    { startsMirror: false },
  ));
