import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { AvailabilityChecker } from '../../../sim/checkers/availability.ts';
import { checkNoCopyAccepted, CopiedHost, memberAt, startCopies } from '../../../sim/cluster/faults/copied-volumes.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { put } from '../../../sim/writing.ts';

const ALL = ['n1', 'n2', 'n3'];
/** Longer than a silent connection lasts, plus the longest pause between two attempts to connect. */
const SETTLE_MS = 6000;

/** All members, of which the named members are at the addresses of their copies. */
function listWith(...copied: string[]) {
  return ALL.map((name) => memberAt(name, copied.includes(name) ? `copy-${name}` : name));
}

async function world(t: TestContext) {
  const staged = new StagedCluster(1, { nodes: 3, groups: 2 });
  const { cluster, scheduler } = staged;
  t.after(() => cluster.stopAll());
  await staged.start();
  await scheduler.runFor(1500);
  const prng = new Prng(2);
  return {
    staged,
    copy: (name: string, machine = `copy-${name}`) => new CopiedHost(cluster, staged.host(name), prng, machine),
    stop: (...names: string[]) => names.forEach((name) => cluster.kill(staged.host(name), 'exit')),
    start: (...names: string[]) => staged.run(Promise.all(names.map((name) => cluster.start(staged.host(name))))),
    async write(name: string) {
      assert.equal(await staged.run(staged.put(staged.host(name), 'original', 'x')), 'ok');
      await scheduler.runFor(1500);
    },
    async serves(copy: CopiedHost) {
      const hasLeaders = () => copy.node?.localService.leaderlessPartitions() === 0;
      await staged.until('the node has leaders', hasLeaders, SETTLE_MS);
      await scheduler.runFor(1000);
      assert.equal(copy.failure, null);
      assert.equal((await staged.run(put(copy.node!.service, 'copy', '1'))).code, 'ok');
    },
    async staysApart() {
      for (let ms = 0; ms < SETTLE_MS; ms += 100) {
        await scheduler.runFor(100);
        checkNoCopyAccepted(cluster);
      }
    },
  };
}

for (const flag of ['discover', 'cluster', 'join'] as const) {
  test(`Rule copies-never-mix: hot copies with --${flag} form their own cluster, and no call at the original fails`, async (t) => {
    const { staged, copy, serves, staysApart } = await world(t);
    const availability = await AvailabilityChecker.open(staged);
    const copies = ALL.map((name) => copy(name));
    for (const each of copies) each.start({ [flag]: listWith(...ALL) });
    await availability.check({ hosts: staged.cluster.hosts, durationMs: 1000 });
    await serves(copies[0]!);
    await staysApart();
    assert.equal(await staged.run(staged.get(staged.host('n1'), 'copy')), null);
    assert.match(copies[0]!.warnings.join(), /is a copy: node "n1" was still running/);
  });

  test(`two cold copies with --${flag} leave the originals alone when those return`, async (t) => {
    const { staged, copy, stop, start, serves, staysApart, write } = await world(t);
    stop(...ALL);
    const copies = ['n1', 'n2'].map((name) => copy(name));
    const startBoth = () => copies.forEach((each) => each.start({ [flag]: listWith(...ALL) }));
    startBoth();
    await serves(copies[0]!);
    assert.equal(copies[0]!.node!.copies.isCurrentAddress(memberAt('n3')), false, 'no client is sent to n3');
    for (const each of copies) each.stop();
    await start('n3');
    startBoth();
    await staysApart();
    await start('n1', 'n2');
    await staysApart();
    await write('n3');
    assert.equal(await staged.run(staged.get(staged.host('n3'), 'copy')), null);
  });
}

test('a clone with unchanged options displaces no member, also after the member and its peers have stopped', async (t) => {
  const { staged, copy, stop, start, staysApart, write } = await world(t);
  const availability = await AvailabilityChecker.open(staged);
  const clone = copy('n1');
  clone.start({ cluster: listWith() });
  await availability.check({ hosts: staged.cluster.hosts, durationMs: 1000 });
  assert.match(clone.warnings.join(), /is a copy: the original is running at n1:9091.*--discover/);
  stop(...ALL);
  clone.stop();
  await start('n2', 'n3');
  clone.start({ cluster: listWith() });
  await staysApart();
  assert.match(clone.warnings.join(), /has run at the same time/);
  assert.ok(!clone.node!.peers.isUp('n2') && !clone.node!.peers.isUp('n3'));
  await start('n1');
  stop('n2');
  await staysApart();
  await write('n1');
});

test('a copy that lacks writes does not replace a stopped member', async (t) => {
  const { copy, stop, staysApart, write } = await world(t);
  const stale = copy('n1');
  await write('n1');
  stop('n1');
  stale.start({ cluster: listWith('n1') });
  await staysApart();
  assert.match(stale.warnings.join(), /lacks the latest writes/);
});

test('a cold copy does not replace a member that has run since', async (t) => {
  const { copy, stop, start, staysApart } = await world(t);
  stop('n1');
  const stale = copy('n1');
  await start('n1');
  await staysApart();
  stop('n1');
  stale.start({});
  await staysApart();
  assert.match(stale.warnings.join(), /has started from another directory/);
});

test('an exact copy of a stopped member is rejected after it has run with another copy', async (t) => {
  const { copy, stop, start, serves, staysApart } = await world(t);
  stop(...ALL);
  const [first, second] = [copy('n1'), copy('n2')];
  for (const each of [first, second]) each.start({ cluster: listWith('n1', 'n2') });
  await serves(first);
  await start('n1');
  await start('n3');
  await staysApart();
  assert.match(second.warnings.join(), /together with a copy of/);
});

test('a node that joins the copies does not call the original', async (t) => {
  const { staged, copy, serves } = await world(t);
  const { cluster, scheduler } = staged;
  const copies = ['n1', 'n2'].map((name) => copy(name));
  const discover = copies.map(({ address }) => address);
  for (const each of copies) each.start({ discover });
  await serves(copies[0]!);
  const empty = cluster.add('n4');
  empty.options = { ...staged.host('n1').options!, nodeId: 'n4' };
  empty.machine.disk.blocking.makeDirectory('/data');
  empty.machine.disk.blocking.syncDirectory('/');
  const joiner = copy('n4');
  joiner.start({ join: discover });
  await scheduler.runFor(SETTLE_MS);
  assert.deepEqual(
    ALL.map((name) => joiner.node!.peers.isUp(name)),
    [true, true, false],
  );
});

test('the copy of a node that has missed a join does not call the original of the new member', async (t) => {
  const { staged, copy, stop, serves, staysApart } = await world(t);
  stop('n3');
  await staged.run(staged.cluster.start(staged.cluster.add('n4')));
  await staged.scheduler.runFor(SETTLE_MS);
  const copies = ALL.map((name) => copy(name));
  stop('n1', 'n2');
  for (const each of copies) each.start({ discover: listWith(...ALL) });
  await serves(copies[0]!);
  await staysApart();
  assert.equal(copies[2]!.node!.copies.mayCall('n4', memberAt('n4')), false);
});

test('a member moves, whenever its first starts lose power, and its old directory is then rejected', async (t) => {
  const { staged, copy, stop, serves } = await world(t);
  void staged.put(staged.host('n1'), 'unfinished', 'x');
  await staged.scheduler.runFor(2);
  stop('n1');
  const moved = copy('n1');
  for (let ms = 0; ms < 70; ms += 5) {
    moved.startAsMember({ cluster: listWith('n1') });
    await staged.scheduler.runFor(ms);
    moved.stop();
  }
  moved.startAsMember({ cluster: listWith('n1') });
  await serves(moved);
  moved.stop();
  const old = copy('n1', 'n1');
  old.start({});
  await staged.scheduler.runFor(SETTLE_MS);
  assert.equal(old.node!.peers.isUp('n2'), false);
  assert.match(old.warnings.join(), /has started from another directory/);
  moved.startAsMember({ cluster: listWith('n1') });
  await serves(moved);
});

test('all members move in turn, and each changes only its own address in --cluster', async (t) => {
  const { copy, stop, serves } = await world(t);
  for (const name of ALL) {
    stop(name);
    const moved = copy(name);
    moved.startAsMember({ cluster: listWith(name) });
    await serves(moved);
  }
});

test('a member that first moved with a wrong list returns with the right list', async (t) => {
  const { copy, stop, serves, staysApart } = await world(t);
  stop('n1');
  const moved = copy('n1');
  moved.startAsMember({ cluster: listWith(...ALL) });
  await staysApart();
  moved.stop();
  moved.startAsMember({ cluster: listWith('n1') });
  await serves(moved);
});

test('a member with a damaged runs.json returns at its address', async (t) => {
  const { staged, stop, start, staysApart, write } = await world(t);
  stop('n1', 'n2');
  staged.host('n1').machine.disk.flipBit('/data/runs.json', 5, 0);
  await start('n1');
  await staysApart();
  await write('n1');
});

test('a member with a damaged runs.json can move', async (t) => {
  const { staged, copy, stop, serves } = await world(t);
  stop('n1');
  staged.host('n1').machine.disk.flipBit('/data/runs.json', 5, 0);
  const moved = copy('n1');
  moved.startAsMember({ cluster: listWith('n1') });
  await serves(moved);
  assert.match(moved.warnings.join(), /runs.json, .* is damaged/);
});

test('a whole cluster returns to its snapshots', async (t) => {
  const { staged, stop, start, staysApart, write } = await world(t);
  const restore = staged.cluster.copyDisks(new Prng(3));
  await write('n1');
  stop(...ALL);
  restore();
  await start(...ALL);
  await staysApart();
  for (const name of ALL) assert.equal(await staged.run(staged.get(staged.host(name), 'original')), null);
});

test('the fault copied-volumes leaves a cluster whole whose node restarts meanwhile', async (t) => {
  const { staged, stop, start, write } = await world(t);
  stop('n1');
  const undo = startCopies(staged.cluster, new Prng(1));
  assert.ok(undo);
  await staged.scheduler.runFor(2000);
  await start('n1');
  await write('n1');
  await undo();
  await write('n2');
});
