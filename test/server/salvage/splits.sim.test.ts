import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { salvageDisks, stoppedCopy } from '../../../sim/cluster/salvaging.ts';
import type { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { SimDisk } from '../../../sim/ports/sim-disk.ts';
import { Prng } from '../../../sim/prng.ts';
import { remove } from '../../../sim/writing.ts';
import { FAILPOINTS, watchFailpoints, type Failpoint } from '../../../src/base/failpoints.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { nodesOf, requestSplit, split, started, untilSplit } from '../../database/splits/splitting.ts';

const KEYS = Array.from({ length: 40 }, (_, i) => `key:${i}`);

interface Fixture {
  readonly world: StagedCluster;
  readonly expected: Record<string, string>;
  /** Writes all keys but the `deleted` one, which it deletes. */
  write(value: string, deleted: number): Promise<void>;
  copies(): SimDisk[];
}

async function start(t: TestContext, nodes: 1 | 3 | 5, groups: 1 | 2): Promise<Fixture> {
  const world = await started({ nodes, groups });
  t.after(() => world.cluster.stopAll());
  const prng = new Prng(1);
  const expected: Record<string, string> = {};
  return {
    world,
    expected,
    copies: () => world.cluster.hosts.map(({ machine }) => stoppedCopy(machine.disk, prng)),
    async write(value, deleted) {
      const host = world.cluster.hosts[0]!;
      const codes = await world.run(Promise.all(KEYS.map((key) => world.put(host, key, value))));
      assert.deepEqual(new Set(codes), new Set(['ok']));
      await world.run(remove(host.running!.node.service, KEYS[deleted]!));
      for (const key of KEYS) expected[key] = value;
      delete expected[KEYS[deleted]!];
    },
  };
}

async function assertSalvaged(disks: readonly SimDisk[], expected: object, step: string): Promise<void> {
  const { report, items } = (await salvageDisks(disks))!;
  const values = items.map(({ key, value }) => [key.toString(), JSON.parse(Buffer.from(value!.bytes).toString())]);
  assert.deepEqual(Object.fromEntries(values), expected, step);
  const findings = report.findings.filter(({ severity, kind }) => severity !== 'note' && kind !== 'torn-log');
  assert.deepEqual(findings, [], step);
}

/** Each key is right, or its partition is reported as lost. Returns whether all keys are saved. */
async function checkWithoutManifest(disks: readonly SimDisk[], expected: object, step: string): Promise<boolean> {
  for (const disk of disks) for (const path of disk.paths()) if (path.includes('MANIFEST')) disk.blocking.remove(path);
  const { report, items } = (await salvageDisks(disks))!;
  const values = items.map(({ key, value }) => [key.toString(), JSON.parse(Buffer.from(value!.bytes).toString())]);
  const lost = report.findings.flatMap(({ kind, partitions }) => (kind === 'no-replica' ? partitions : []));
  const count = lost.length + report.partitions.length;
  const saved = Object.entries(expected).filter(([key]) => !lost.includes(hashKey(Buffer.from(key), count).partition));
  assert.deepEqual(Object.fromEntries(values), Object.fromEntries(saved), step);
  return lost.length === 0;
}

/** Makes the first attempt to switch fail, because a node does not prepare. */
function failFirstAttempt({ running }: Host): void {
  const { participant } = running!.node.splits;
  const handle = participant.handle.bind(participant);
  participant.handle = (request) => {
    if (request.kind !== 'prepare') return handle(request);
    participant.handle = handle;
    return new Promise(() => {});
  };
}

for (const [nodes, from, to] of [
  [1, 1, 4],
  [3, 1, 4],
  [5, 2, 8],
] as const) {
  test(`rule salvage-reports-every-loss: ${nodes} directories are salvaged at each step of a split`, async (t) => {
    const { world, expected, write, copies } = await start(t, nodes, from);
    await write('flushed', 0);
    for (const { engine } of nodesOf(world)) await world.run(engine.flush());
    await write('logged', 1);
    const steps: { name: Failpoint; disks: SimDisk[]; state: object }[] = [];
    watchFailpoints({
      passed: (name) =>
        void (name.startsWith('split-') && steps.push({ name, disks: copies(), state: { ...expected } })),
      takes: () => false,
    });
    t.after(() => watchFailpoints(null));
    failFirstAttempt(world.cluster.hosts.findLast((host) => nodes === 1 || host !== world.metaLeader())!);
    await requestSplit(world, to);
    await world.until('the first attempt is aborted', () => steps.some(({ name }) => name === 'split-aborted'));
    await write('after the abort', 2);
    await untilSplit(world, to);

    const all = Object.keys(FAILPOINTS).filter((name) => name.startsWith('split-'));
    assert.deepEqual(new Set(steps.map(({ name }) => name)), new Set(all));
    for (const { name, disks, state } of steps) await assertSalvaged(disks, state, name);

    // A node that stopped after it had prepared, beside nodes that have switched and taken more writes.
    await write('after the switch', 3);
    await world.scheduler.runFor(300);
    const [, ...switched] = copies();
    if (switched.length > 0) {
      const prepared = steps.findLast(({ name }) => name === 'split-all-prepared')!.disks[0]!;
      await assertSalvaged([prepared, ...switched], expected, 'mixed');
    }

    // The log of a node that has only just switched does not name the children yet.
    for (const { name, disks, state } of steps)
      assert.ok((await checkWithoutManifest(disks, state, name)) || nodes === 5, name);
    assert.ok(await checkWithoutManifest(copies(), expected, 'after the switch'));
  });
}

test('the prepared children count where no switched node has a replica', async (t) => {
  const { world, expected, write, copies } = await start(t, 5, 2);
  await write('old', 0);
  let prepared: SimDisk[] = [];
  watchFailpoints({
    passed: (name) => void (name === 'split-all-prepared' && (prepared = copies())),
    takes: () => false,
  });
  t.after(() => watchFailpoints(null));
  await split(world, 4);
  const switched = copies();
  for (const i of switched.keys()) await assertSalvaged(prepared.with(i, switched[i]!), expected, `node ${i}`);
});

test('a directory from before a split is refused, and the error names the directories to pass', async (t) => {
  const { world, write, copies } = await start(t, 3, 1);
  await write('old', 0);
  const [earlier] = copies();
  await split(world, 2);
  await assert.rejects(salvageDisks([earlier!, ...copies().slice(1)]), {
    code: 'configuration',
    message: /is from before the split into 2 partitions; pass only --data-dir \S+ --data-dir \S+\. If/,
  });
});
