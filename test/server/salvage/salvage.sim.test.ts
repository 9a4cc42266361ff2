import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { askTransaction } from '../../../sim/cluster/client-transaction.ts';
import { CopiedHost } from '../../../sim/cluster/faults/copied-volumes.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { salvageDisks, stoppedCopy } from '../../../sim/cluster/salvaging.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { SimDisk } from '../../../sim/ports/sim-disk.ts';
import { Prng } from '../../../sim/prng.ts';
import { put as putValue, remove } from '../../../sim/writing.ts';
import { readFileSync } from '../../../src/ports/file-io.ts';
import { randomHex } from '../../../src/ports/random.ts';

async function clusterOf(
  t: TestContext,
  nodes: 1 | 3,
  { seed = 1, replicationFactor = 3 }: { seed?: number; replicationFactor?: 1 | 3 } = {},
) {
  const staged = new StagedCluster(seed, { nodes, groups: 4, replicationFactor });
  t.after(() => staged.cluster.stopAll());
  await staged.start();
  await staged.scheduler.runFor(3000);
  const { hosts } = staged.cluster;
  const prng = new Prng(seed);
  const expected: Record<string, string> = {};
  return {
    staged,
    hosts,
    expected,
    copy: (host: Host = hosts[0]!): SimDisk => stoppedCopy(host.machine.disk, prng),
    async put(keys: readonly string[]): Promise<void> {
      for (const key of keys) {
        expected[key] = randomHex(prng, 100);
        assert.equal(await staged.run(staged.put(hosts[0]!, key, expected[key])), 'ok');
      }
    },
    async delete(key: string): Promise<void> {
      assert.ok((await staged.run(remove(hosts[0]!.running!.node.service, key))).deleted);
      delete expected[key];
    },
    async flush(): Promise<void> {
      await staged.scheduler.runFor(300);
      for (const host of hosts) await staged.run(host.running!.node.engine.flush());
    },
  };
}

async function salvage(disks: readonly SimDisk[], keepsOutdated = false) {
  const { report, items } = (await salvageDisks(disks, { keepsOutdated }))!;
  const values = items.map(
    ({ key, value }) => [key.toString(), JSON.parse(Buffer.from(value!.bytes).toString()) as string] as const,
  );
  const losses = report.findings.filter(({ severity }) => severity === 'loss');
  return { ...report, state: Object.fromEntries(values), losses, kinds: report.findings.map(({ kind }) => kind) };
}

/** Finds the newest file with this ending that contains the value. */
function locate(disk: SimDisk, ending: string, value: string): { path: string; offset: number } | undefined {
  const paths = disk
    .paths()
    .filter((path) => path.endsWith(ending))
    .sort();
  const places = paths.map((path) => ({
    path,
    offset: Buffer.from(readFileSync(disk.blocking, path)).indexOf(value.slice(50, 62)),
  }));
  return places.findLast(({ offset }) => offset >= 0);
}

function flip(disk: SimDisk, ending: string, value: string): SimDisk {
  const { path, offset } = locate(disk, ending, value)!;
  disk.flipBit(path, offset, 0);
  return disk;
}

function truncate(disk: SimDisk, path: string, sizeBytes: number): void {
  const file = disk.blocking.open(path, 'write');
  file.truncate(sizeBytes);
  file.close();
}

test('rule salvage-reports-every-loss: a write is saved although its follower does not know of the commit', async (t) => {
  const { staged, hosts, put, copy, expected } = await clusterOf(t, 3);
  await put(staged.keysOf(0, 3));
  const followers = hosts.filter((host) => host !== staged.cluster.leaderOf(0));
  const { state, kinds } = await salvage(followers.map(copy));
  assert.deepEqual(state, expected);
  assert.deepEqual(
    kinds.filter((kind) => kind !== 'torn-log'),
    ['unconfirmed-writes'],
  );
});

test('the newest replica wins in any order, and a lagging replica alone is a doubt', async (t) => {
  const world = await clusterOf(t, 3);
  await world.put(['a', 'b', 'c']);
  await world.flush();
  const lagging = world.copy(world.hosts[1]);
  await world.put(['a', 'd']);
  await world.delete('b');
  await world.flush();
  for (const disks of [
    [lagging, world.copy()],
    [world.copy(), lagging],
  ])
    assert.deepEqual((await salvage(disks)).state, world.expected);
  const { kinds, losses } = await salvage([lagging]);
  assert.deepEqual([kinds.includes('minority'), losses], [true, []]);
});

test('directories of two clusters with the same members are refused', async (t) => {
  const [first, second] = [await clusterOf(t, 3), await clusterOf(t, 3, { seed: 2 })];
  await assert.rejects(salvage([first.copy(), second.copy(second.hosts[1])]), /belong to different clusters/);
});

for (const [nodes, original, reason] of [
  [3, 'keeps running', /new addresses|latest writes/],
  [3, 'stays stopped', /new addresses/],
  [3, 'restarts', /new addresses|started separately/],
  [1, 'keeps running', /without the latest writes/],
  [1, 'restarts', /started separately/],
] as const) {
  test(`rule copies-never-mix: a staging copy is not salvaged with an original of ${nodes} that ${original}`, async (t) => {
    const { staged, hosts, put, copy, expected } = await clusterOf(t, nodes);
    const { cluster, scheduler } = staged;
    const prng = new Prng(3);
    await put(['a']);
    const neverStarted = copy();
    if (original !== 'keeps running') for (const host of hosts) cluster.kill(host, 'exit');
    const copies = hosts.map((host) => new CopiedHost(cluster, host, prng, `copy-${host.name}`));
    if (original === 'restarts') await staged.run(Promise.all(hosts.map((host) => cluster.start(host))));
    for (const each of copies) each.start(nodes === 1 ? {} : { discover: copies.map(({ address }) => address) });
    await staged.until(
      'the copies serve',
      () => copies.every(({ node }) => node?.localService.leaderlessPartitions() === 0),
      6000,
    );
    await scheduler.runFor(500);
    await staged.run(putValue(copies[0]!.node!.service, 'a', '"staging"'));
    if (original !== 'stays stopped') await put(['b']);

    const staging = copies.map(({ disk }) => stoppedCopy(disk, prng));
    for (const disk of staging) {
      await assert.rejects(salvage([copy(), disk]), reason);
      await assert.rejects(salvage([disk, copy()]), /different copies of a cluster/);
    }
    assert.deepEqual((await salvage(staging)).state, { a: 'staging' });
    assert.deepEqual((await salvage([neverStarted, ...hosts.map(copy)])).state, expected);
  });
}

test('a single node with a damaged log names a backup and the salvage when it fails to start', async (t) => {
  const { staged, hosts, put, expected } = await clusterOf(t, 1);
  await put(['a', 'b', 'c']);
  const damaged = new CopiedHost(staged.cluster, hosts[0]!, new Prng(3), 'damaged');
  flip(damaged.disk, '.log', expected['a']!);
  damaged.start({});
  await staged.until('the start has failed', () => damaged.failure !== null, 5000);
  assert.match(String(damaged.failure), /No other node has this data, so restore a backup.*cairn salvage --data-dir/);
});

test('rule salvage-reports-every-loss: a hole in a table', async (t) => {
  const world = await clusterOf(t, 3);
  const { staged, hosts, put, flush, copy, expected } = world;
  const keys = staged.keysOf(0, 60).sort();
  const [changed, deleted, untouched] = keys.slice(30) as [string, string, string];
  await put(keys);
  await flush();
  const [before, lagging] = [{ ...expected }, copy(hosts[2])];
  await put(keys.filter((key) => key !== untouched));
  await world.delete(deleted);
  await flush();
  // The log must no longer have these writes.
  while (hosts.some((host) => locate(copy(host), '.log', expected[keys.at(-1)!]!) !== undefined)) {
    await put(staged.keysOf(1, 130));
    await flush();
  }
  const damaged = (host: number, key: string): SimDisk => flip(copy(hosts[host]), '.sst', expected[key]!);
  const assertReported = ({ state, losses }: Awaited<ReturnType<typeof salvage>>): void => {
    for (const [key, value] of Object.entries(state)) assert.equal(value, expected[key], key);
    for (const key of keys.filter((each) => state[each] !== expected[each])) {
      const ranges = losses.filter(({ kind, partitions }) => kind === 'key-range' && partitions[0] === 0);
      assert.ok(
        ranges.some(({ startKey, endKey = '~' }) => (startKey as string) <= key && key < (endKey as string)),
        key,
      );
    }
  };

  await t.test('shows no older version and no deleted key, even from a lagging replica', async () => {
    const result = await salvage([damaged(0, changed), lagging]);
    assertReported(result);
    assert.deepEqual([result.state[changed], result.state[keys[0]!]], [undefined, expected[keys[0]!]]);
    assert.ok(result.outdated > 0);
  });
  await t.test('shows the older version on request, and remains a loss', async () => {
    const { state, losses } = await salvage([damaged(0, changed), lagging], true);
    assert.equal(state[changed], before[changed]);
    assert.match(losses[0]!.message, /missing or outdated/);
  });
  await t.test('is filled from a replica that has another hole', async () => {
    const { state, losses } = await salvage([damaged(0, keys[1]!), damaged(1, keys[58]!)]);
    assert.deepEqual([state, losses], [expected, []]);
  });
  await t.test('begins only where a truncated file ends', async () => {
    const disk = copy();
    const { path, offset } = locate(disk, '.sst', expected[keys[58]!]!)!;
    const whole = copy();
    truncate(whole, path, readFileSync(disk.blocking, path).length - 1);
    const withoutFooter = await salvage([whole]);
    assert.deepEqual([withoutFooter.state, withoutFooter.losses], [expected, []]);
    truncate(disk, path, offset);
    const cut = await salvage([disk]);
    assertReported(cut);
    assert.deepEqual([cut.state[keys[58]!], cut.state[changed]], [undefined, expected[changed]]);
  });
  await t.test('covers a file that is missing or unreadable, but a missing permission is an error', async () => {
    const [missing, unreadable, forbidden] = [copy(), copy(), copy()];
    const { path } = locate(missing, '.sst', expected[changed]!)!;
    missing.blocking.remove(path);
    unreadable.inject({ operation: 'read', code: 'EIO', path: new RegExp(path), times: Infinity });
    forbidden.inject({ operation: 'open', code: 'EACCES', path: new RegExp(path), times: Infinity });
    for (const disk of [missing, unreadable]) assertReported(await salvage([disk]));
    await assert.rejects(salvage([forbidden]), { code: 'EACCES' });
  });
});

test('a hole in a table of a single node is filled from its log', async (t) => {
  const { put, flush, copy, expected } = await clusterOf(t, 1);
  await put(['a', 'b', 'a']);
  await flush();
  const { state, kinds } = await salvage([flip(copy(), '.sst', expected['a']!)]);
  assert.deepEqual([state, kinds], [expected, ['damaged-file']]);
});

test('rule salvage-reports-every-loss: a damaged log of a single node', async (t) => {
  const { staged, put, copy, expected } = await clusterOf(t, 1);
  const keys = staged.keysOf(0, 5);
  await put([...keys, ...[1, 2, 3].flatMap((partition) => staged.keysOf(partition, 1))]);
  await staged.scheduler.runFor(300);
  const { [keys[2]!]: lost, ...others } = expected;
  const { path, offset } = locate(copy(), '.log', lost!)!;

  await t.test('loses only the entries of the damaged record', async () => {
    const { state, losses } = await salvage([flip(copy(), '.log', lost!)]);
    assert.deepEqual(state, others);
    assert.deepEqual(
      losses.map(({ kind, partitions, entries }) => [kind, partitions, entries]),
      [
        ['log-end', [-1], undefined],
        ['log-gap', [0], 1],
      ],
    );
  });
  await t.test('loses nothing with a segment header', async () => {
    const disk = copy();
    disk.flipBit(path, 60, 0);
    const { state, kinds } = await salvage([disk]);
    assert.deepEqual([state, kinds], [expected, ['damaged-file']]);
  });
  await t.test('is a loss if the file is truncated', async () => {
    const disk = copy();
    truncate(disk, path, offset);
    const { state, losses } = await salvage([disk]);
    assert.deepEqual(Object.keys(state), keys.slice(0, 2).sort());
    assert.match(losses[0]!.message, /^partitions 0-3 and the settings: the last writes may be missing/);
  });
  await t.test('is a loss if the file is cut after a record, at a whole page', async () => {
    const disk = copy();
    const bytes = Buffer.from(readFileSync(disk.blocking, path));
    const starts = Array.from({ length: bytes.length / 4096 }, (_, page) => page * 4096);
    truncate(
      disk,
      path,
      starts.find((at) => bytes.toString('latin1', at + 4, at + 8) === 'CLOG')!,
    );
    assert.equal((await salvage([disk])).losses[0]?.kind, 'log-end');
  });
  await t.test('loses nothing if only unused space is cut off', async () => {
    const disk = copy();
    truncate(disk, path, readFileSync(disk.blocking, path).length - 1);
    const { state, kinds } = await salvage([disk]);
    assert.deepEqual([state, kinds], [expected, []]);
  });
});

test('two damaged logs fill the gaps of each other', async (t) => {
  const { staged, hosts, put, copy, expected } = await clusterOf(t, 3);
  const keys = staged.keysOf(0, 5);
  for (const key of keys) {
    await put([key]);
    await staged.scheduler.runFor(200);
  }
  const { state, losses } = await salvage([1, 2].map((i) => flip(copy(hosts[i]), '.log', expected[keys[i]!]!)));
  assert.deepEqual([state, losses], [expected, []]);
});

test('rule salvage-reports-every-loss: a transaction is whole, absent or reported, wherever the logs of its partitions end', async (t) => {
  const { staged, copy } = await clusterOf(t, 3, { replicationFactor: 1 });
  const { cluster, scheduler } = staged;
  const other = [1, 2, 3].find((partition) => cluster.leaderOf(partition) !== cluster.leaderOf(0))!;
  const [primary, participant] = [cluster.leaderOf(0)!, cluster.leaderOf(other)!];
  const moments = [[copy(primary), copy(participant)]];
  cluster.watchApplied(() => moments.push([copy(primary), copy(participant)]));
  const writes = [0, other].map((partition) => ({ key: staged.keysOf(partition, 1)[0]!, value: 'new' }));
  await staged.run(askTransaction(primary.running!.node.service, { compares: [], reads: [], writes }));
  await scheduler.runFor(1500);

  const counts = new Set<number>();
  for (const first of moments) {
    for (const second of moments) {
      const { keys, kinds } = await salvage([first[0]!, second[1]!]);
      assert.equal(kinds.includes('partial-transaction'), keys === 1);
      if (first === second) assert.notEqual(keys, 1);
      counts.add(keys);
    }
  }
  assert.equal(counts.size, 3);
  const { findings, losses } = await salvage([moments[1]![1]!]);
  assert.deepEqual(findings.find(({ kind }) => kind === 'open-transaction')?.['keys'], [{ key: writes[1]!.key }]);
  assert.ok(losses.some(({ kind, partitions }) => kind === 'no-replica' && partitions.includes(0)));
});
