import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { staged } from '../../../sim/cluster/mirrors/mirror-world.ts';
import { runClockSteps } from '../../../sim/cluster/run-clock-steps.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { put, putOf, write, written } from '../../../sim/writing.ts';
import { offsetMsAt, readTimestampAtTime } from '../../../src/base/clock-steps.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { ALL_KEYS } from '../../../src/base/key-ranges.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { ByteWriter } from '../../../src/encoding/codec/items/byte-writer.ts';
import type { Change } from '../../../src/database/watch/change.ts';
import { writeChange } from '../../../src/database/watch/change-json.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { CLOCK_STEPS } from '../../../src/replication/cluster/clock-monitor.ts';
import { settingsOf } from '../../../src/streams/backup/backups.ts';

const HOUR_MS = 3_600_000;
const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 1);
const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);

async function started(t: TestContext, nodes: 1 | 3, groups: number): Promise<StagedCluster> {
  const world = new StagedCluster(1, { nodes, groups });
  world.cluster.convertsTimes = true;
  t.after(() => world.cluster.stopAll());
  await world.start();
  return world;
}

function nodesOf({ cluster }: StagedCluster): Node[] {
  return cluster.hosts.map(({ running }) => running!.node);
}

function wallMs({ cluster }: StagedCluster): number {
  return cluster.hosts[0]!.machine.clock.wallMs();
}

function jump({ cluster }: StagedCluster, ms: number, hosts = cluster.hosts): void {
  for (const { machine } of hosts) machine.clock.jumpWall(ms);
  cluster.clocks.look();
}

/** All clocks are 8 hours ahead during one write. */
async function beAhead(world: StagedCluster): Promise<void> {
  jump(world, 8 * HOUR_MS);
  await world.scheduler.runFor(1000);
  await world.run(put(nodesOf(world)[0]!.service, 'other', '1'));
  jump(world, -8 * HOUR_MS);
}

for (const [nodes, groups] of [
  [1, 1],
  [1, 4],
  [3, 1],
  [3, 4],
] as const) {
  test(`Rule times-mean-the-wall-clock: after a clock step, with ${nodes} nodes and ${groups} partitions`, async () => {
    for (let i = 0; i < SEEDS; i++) {
      const seed = 100 * (FIRST_SEED + i) + 10 * nodes + groups;
      await assert.doesNotReject(runClockSteps({ seed, nodes, groups }), `seed ${seed}`);
    }
  });
}

test('the downtime of a node whose clock was behind does not shift the times before the correction', () =>
  runClockSteps({ seed: 314, nodes: 1, groups: 4 }));

test('the checker notices a node that takes revisions for times', async () => {
  const run = runClockSteps({ seed: 111, nodes: 1, groups: 1, convertsTimes: false });
  await assert.rejects(run, /times-mean-the-wall-clock/);
});

test('a put right after the correction keeps its expiresAt, before any tick has seen the step', async (t) => {
  const world = await started(t, 1, 1);
  const { service } = nodesOf(world)[0]!;
  await beAhead(world);
  const expiresAtMs = wallMs(world) + HOUR_MS;
  await world.run(put(service, 'session', '1', { expiresAtMs }));
  const { versions } = await world.run(service.multiGet([Buffer.from('session')], { at: 0 }));
  assert.equal(versions[0]?.expiresAtMs, expiresAtMs);
});

test('a transaction over several partitions, a scan and a watch show the expiresAt that was given', async (t) => {
  const world = await started(t, 3, 4);
  await beAhead(world);
  await world.scheduler.runFor(2000);
  const { service } = nodesOf(world)[1]!;
  const expiresAtMs = wallMs(world) + HOUR_MS;
  const keys = [0, 1, 2, 3].map((partition) => world.keysOf(partition, 1)[0]!);
  const watch = await world.run(
    service.openWatch({ ranges: [ALL_KEYS], since: 0, withState: false, withPrevious: false }),
  );
  const puts = keys.map((key) => ({ ...putOf(4, key, '1', { expiresAtMs }), condition: null }));
  const success = [...puts, ...puts.map(({ key }) => ({ kind: 'get' as const, key }))];
  const answer = await world.run(write(service, { kind: 'txn', compares: [], success, failure: [] }));
  assert.ok(!(answer instanceof CairnError));
  const shown = answer
    .results!.slice(keys.length)
    .map((result) => !(result instanceof CairnError) && result.found?.expiresAtMs);

  const range = { startKey: Buffer.from('k'), endKey: Buffer.from('l'), reverse: false, keysOnly: false };
  const scan = await world.run(service.openScan({ ...range, at: 0 }));
  while (!scan.done) await world.run(scan.read(10, 1 << 20, (item) => void shown.push(item.expiresAtMs)));
  scan.close();

  while (shown.length < 3 * keys.length) {
    const event = await world.run(watch.next());
    for (const change of event?.kind === 'changes' ? event.changes : []) {
      const writer = new ByteWriter(256);
      writeChange(writer, change, false);
      shown.push(Date.parse((JSON.parse(Buffer.from(writer.view()).toString()) as { expiresAt: string }).expiresAt));
    }
  }
  watch.close();
  assert.deepEqual(shown, Array<number>(3 * keys.length).fill(expiresAtMs));
});

test('all nodes and the backup get the same steps', async (t) => {
  const world = await started(t, 3, 1);
  await beAhead(world);
  await world.scheduler.runFor(2000);
  for (const { engine, host, settings } of nodesOf(world)) {
    assert.deepEqual(engine.clockSteps, (JSON.parse(settingsOf(settings)) as { clockSteps: unknown }).clockSteps);
    assert.equal(Math.round(offsetMsAt(engine.clockSteps, host.now()) / 60_000), 8 * 60);
  }
});

for (const convertsTimes of [true, false]) {
  test(`Rule no-lock-stays: after two of three clocks were ahead, ${convertsTimes ? 'with' : 'without'} steps`, async (t) => {
    const world = await started(t, 3, 4);
    const { cluster, scheduler } = world;
    cluster.convertsTimes = convertsTimes;
    await world.until('each node leads', () => new Set([0, 1, 2, 3].map((i) => cluster.leaderOf(i))).size === 3);
    const keys = [0, 1, 2, 3].map((partition) => world.keysOf(partition, 1)[0]!);
    // The leader of the meta group keeps the right time, so it sees no step that it could record.
    const wrong = cluster.hosts.filter((host) => host !== world.metaLeader());
    jump(world, 8 * HOUR_MS, wrong);
    await scheduler.runFor(1000);
    for (const key of keys) assert.equal(await world.run(world.put(wrong[0]!, key, 'ahead')), 'ok');
    jump(world, -8 * HOUR_MS, wrong);
    await scheduler.runFor(2000);

    for (const { service } of nodesOf(world)) {
      const range = { startKey: Buffer.from('k'), endKey: Buffer.from('l'), reverse: false, keysOnly: false };
      (await world.run(service.openScan({ ...range, at: 0 }))).close();
      // The first key decides which partition coordinates.
      for (const first of keys) {
        const success = [first, ...keys.filter((key) => key !== first)].map((key) => putOf(4, key, '1'));
        const puts = success.map((each) => ({ ...each, condition: null }));
        const outcome = await world.run(write(service, { kind: 'txn', compares: [], success: puts, failure: [] }));
        assert.equal(written(outcome).code, 'ok');
      }
    }
    await world.until(
      'no key is locked',
      () => nodesOf(world).every((node) => node.transactions.records.intentCount === 0),
      1000,
    );
  });
}

test('a crash, or one wrong clock of three, is no step', async (t) => {
  const world = await started(t, 3, 1);
  const { cluster, scheduler } = world;
  for (const ms of [8 * HOUR_MS, -16 * HOUR_MS, 8 * HOUR_MS]) {
    jump(world, ms, [cluster.hosts[0]!]);
    await scheduler.runFor(1000);
  }
  for (const host of cluster.hosts) cluster.kill(host, 'power-loss');
  await scheduler.runFor(100);
  await world.start();
  await scheduler.runFor(1000);
  for (const { engine } of nodesOf(world)) assert.deepEqual(engine.clockSteps, []);
});

test('ten quick crashes are no step', async (t) => {
  const world = await started(t, 1, 1);
  for (let i = 0; i < 10; i++) {
    await world.run(put(nodesOf(world)[0]!.service, 'key', '1'));
    world.cluster.kill(world.cluster.hosts[0]!, 'exit');
    await world.start();
  }
  await world.scheduler.runFor(100);
  assert.deepEqual(nodesOf(world)[0]!.engine.clockSteps, []);
});

for (const nodes of [1, 3] as const) {
  test(`a jump ahead, as after a suspend, is no step on ${nodes} nodes`, async (t) => {
    const world = await started(t, nodes, 1);
    jump(world, HOUR_MS);
    await world.scheduler.runFor(3000);
    for (const { engine } of nodesOf(world)) assert.deepEqual(engine.clockSteps, []);
  });
}

/** Crashes the nodes, calls `meanwhile`, and starts the nodes again. */
async function restart(
  world: StagedCluster,
  meanwhile = (): unknown => undefined,
  hosts = world.cluster.hosts,
): Promise<void> {
  for (const host of hosts) world.cluster.kill(host, 'exit');
  await world.scheduler.runFor(5000);
  await meanwhile();
  await world.run(Promise.all(hosts.map((host) => world.cluster.start(host))));
  await world.until('every partition has a leader', () => world.cluster.isWhole);
  await world.scheduler.runFor(2000);
}

async function expectTimeNamesLastWrite(world: StagedCluster): Promise<void> {
  await world.scheduler.runFor(2000);
  const { revision } = await world.run(put(nodesOf(world)[0]!.service, 'key', '1'));
  await world.scheduler.runFor(2000);
  for (const { engine } of nodesOf(world)) assert.ok(readTimestampAtTime(engine.clockSteps, wallMs(world)) > revision);
}

for (const [nodes, groups] of [
  [1, 1],
  [3, 4],
] as const) {
  for (const when of ['while running', 'while down'] as const) {
    test(`${nodes} nodes remember a jump ahead ${when} across a restart`, async (t) => {
      const world = await started(t, nodes, groups);
      await world.scheduler.runFor(1000);
      if (when === 'while down') await restart(world, () => jump(world, 8 * HOUR_MS));
      else jump(world, 8 * HOUR_MS);
      await world.scheduler.runFor(1000);
      await world.run(put(nodesOf(world)[0]!.service, 'other', '1'));
      await world.scheduler.runFor(1000);
      await restart(world);
      jump(world, -8 * HOUR_MS);
      await expectTimeNamesLastWrite(world);
    });
  }

  test(`keys expire on time after the clocks of ${nodes} nodes were briefly behind`, async (t) => {
    const world = await started(t, nodes, groups);
    const { service, engine, host } = nodesOf(world)[0]!;
    await world.scheduler.runFor(1000);
    const endMs = wallMs(world) + 40_000;
    jump(world, -8 * HOUR_MS);
    await world.scheduler.runFor(1000);
    assert.ok(offsetMsAt(engine.clockSteps, host.now()) > 7 * HOUR_MS);
    await world.run(put(service, 'time', '1', { expiresAtMs: endMs }));
    await world.run(put(service, 'ttl', '1', { ttlSeconds: 39 }));
    jump(world, 8 * HOUR_MS);
    const read = async (atMs: number): Promise<(number | undefined)[]> => {
      await world.scheduler.runFor(atMs - wallMs(world));
      const { versions } = await world.run(service.multiGet([Buffer.from('time'), Buffer.from('ttl')], { at: 0 }));
      return versions.map((version) => version?.expiresAtMs);
    };
    const [ofTime, ofTtl] = await read(endMs - 1000);
    assert.equal(ofTime, endMs);
    assert.ok(Math.abs(ofTtl! - endMs) < 1000);
    assert.deepEqual(await read(endMs + 1000), [undefined, undefined]);
  });

  test(`times are not ambiguous on ${nodes} nodes that were created and restarted with clocks ahead`, async (t) => {
    const world = await started(t, nodes, groups);
    await world.scheduler.runFor(1000);
    await restart(world);
    jump(world, -8 * HOUR_MS);
    await expectTimeNamesLastWrite(world);
  });
}

test('neither a new cluster nor the downtime of one node records a jump', async (t) => {
  const world = await started(t, 3, 1);
  await world.until('the meta group has a leader', () => world.metaLeader() !== undefined);
  const follower = world.cluster.hosts.find((host) => host !== world.metaLeader())!;
  await restart(world, () => world.scheduler.runFor(70_000), [follower]);
  // Only a leader records its steps.
  for (let i = 0; i < 20 && world.metaLeader() !== follower; i++)
    await restart(world, undefined, [world.metaLeader()!]);
  assert.ok(world.metaLeader() === follower);
  for (const { settings } of nodesOf(world)) assert.equal(settings.current(CLOCK_STEPS), null);
});

test('old clocks in the replies that a leader reads after a stall are no step', async (t) => {
  const world = await started(t, 3, 1);
  const { cluster, scheduler } = world;
  await world.until('the meta group has a leader', () => world.metaLeader() !== undefined);
  const { machine, running, name } = world.metaLeader()!;
  const { host, engine } = running!.node;
  const oldClock = host.wallClock;
  machine.events.pause();
  await scheduler.runFor(70_000);
  for (const peer of cluster.names) if (peer !== name) host.clusterClocks.heard(peer, oldClock);
  host.checkClock();
  assert.deepEqual(engine.clockSteps, []);
  machine.events.resume(false);
  assert.equal(await scheduler.runUntil(() => engine.clockSteps.length > 0, 4000), false);
});

test('a put with an expiresAt does not check a clock that is right', async (t) => {
  const world = await started(t, 1, 1);
  const { host, service } = nodesOf(world)[0]!;
  const checkClock = t.mock.method(host, 'checkClock');
  const puts = Array.from({ length: 50 }, (_, i) => put(service, `k${i}`, '1', { expiresAtMs: wallMs(world) + 9000 }));
  await world.run(Promise.all(puts));
  // Ticks check the clock too.
  assert.ok(checkClock.mock.callCount() < puts.length);
});

test('a read-only transaction shows the expiresAt that was given', async (t) => {
  const world = await started(t, 1, 4);
  const { service } = nodesOf(world)[0]!;
  await beAhead(world);
  const expiresAtMs = wallMs(world) + HOUR_MS;
  const keys = [0, 1].map((partition) => world.keysOf(partition, 1)[0]!);
  for (const key of keys) await world.run(put(service, key, '1', { expiresAtMs }));
  const success = keys.map((key) => ({ kind: 'get' as const, key: hashKey(Buffer.from(key), 4) }));
  const answer = await world.run(write(service, { kind: 'txn', compares: [], success, failure: [] }));
  assert.ok(!(answer instanceof CairnError));
  const shown = answer.results!.map((result) => !(result instanceof CairnError) && result.found?.expiresAtMs);
  assert.deepEqual(shown, [expiresAtMs, expiresAtMs]);
});

test('after a step, watches share one list of changes, and so its encoding', async (t) => {
  const world = await started(t, 1, 1);
  const { service } = nodesOf(world)[0]!;
  await beAhead(world);
  await world.scheduler.runFor(1000);
  const options = { ranges: [ALL_KEYS], since: 0, withState: false, withPrevious: false };
  const watches = await world.run(Promise.all([service.openWatch(options), service.openWatch(options)]));
  const lists = watches.map(async (watch): Promise<readonly Change[]> => {
    let event = await watch.next();
    while (event?.kind !== 'changes') event = await watch.next();
    return event.changes;
  });
  await world.scheduler.runFor(1000);
  await world.run(put(service, 'key', '1'));
  const [first, second] = await world.run(Promise.all(lists));
  for (const watch of watches) watch.close();
  assert.ok(first![0]!.clockSteps !== undefined);
  assert.equal(first, second);
});

test('a standby converts times with the steps of its source, also after its promotion', () =>
  staged({ kind: 'standby' }, async (world) => {
    const { a, b } = world;
    a.cluster.convertsTimes = b.cluster.convertsTimes = true;
    const { clock } = a.cluster.hosts[0]!.machine;
    for (const ms of [8 * HOUR_MS, -8 * HOUR_MS]) {
      clock.jumpWall(ms);
      await world.pass(1000);
    }
    const expiresAtMs = clock.wallMs() + HOUR_MS;
    const { revision } = await world.run(put(a.node.service, 'a/session', '1', { expiresAtMs }));
    await world.pass(3000);
    assert.deepEqual(b.node.engine.clockSteps, a.node.engine.clockSteps);
    const { time } = await world.promote();
    assert.ok(Math.abs(Date.parse(time) - clock.wallMs()) < 10_000, time);
    await world.pass(3000);
    const { engine, service } = b.node;
    const { versions } = await world.run(service.multiGet([Buffer.from('a/session')], { at: 0 }));
    assert.equal(versions[0]?.expiresAtMs, expiresAtMs);
    assert.ok(readTimestampAtTime(engine.clockSteps, clock.wallMs()) > revision);
  }));
