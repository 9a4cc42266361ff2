import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { runClockSteps } from '../../../sim/cluster/run-clock-steps.js';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.js';
import { put, putOf, write } from '../../../sim/writing.js';
import { offsetMsAt } from '../../../src/base/clock-steps.js';
import { CairnError } from '../../../src/base/errors.js';
import { ALL_KEYS } from '../../../src/base/key-ranges.js';
import { ByteWriter } from '../../../src/encoding/codec/items/byte-writer.js';
import { writeChange } from '../../../src/database/watch/change-json.js';
import type { Node } from '../../../src/server/node/node.js';
import { settingsOf } from '../../../src/streams/backup/backups.js';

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
