import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { Repairs } from '../../../../src/replication/groups/recovery/repairs.ts';
import type { RaftStart } from '../../../../src/replication/raft/options.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { SimNode } from '../../../server/node/sim-node.ts';
import { FlippedRecord } from '../../../../sim/cluster/flipped-record.ts';

/** Each group has its id, index and term. */
function found(...groups: readonly (readonly [number, number, number])[]): RaftStart[] {
  return groups.map(([group, repairIndex, repairTerm]) => ({ group, repairIndex, repairTerm }) as RaftStart);
}

function bounds(repairs: Repairs, ...groups: readonly number[]): string[] {
  return groups.map((group) => {
    const { repairIndex, repairTerm } = repairs.boundOf(group);
    return `${repairIndex}@${repairTerm}`;
  });
}

function machineWithData(): SimMachine {
  const machine = SimMachine.first(new Prng(1));
  machine.disk.blocking.makeDirectory('/data');
  machine.disk.blocking.syncDirectory('/');
  return machine;
}

test('Rule damaged-is-not-absent: what a start found is remembered after a power loss, until the group is whole', async () => {
  const first = machineWithData();
  assert.equal(Repairs.open(first.disk, '/data', found([1, 0, 0], [2, 30, 4], [3, 7, 5])).count, 2);
  const disk = first.disk.crash(new Prng(2));
  const again = Repairs.open(disk, '/data', found([1, 0, 0], [2, 0, 0], [3, 9, 4]));
  assert.deepEqual(bounds(again, 1, 2, 3), ['0@0', '30@4', '9@5']);
  again.finished(
    (group) => group === 2,
    () => Promise.resolve(),
  );
  await first.scheduler.run(again.close());
  const last = Repairs.open(disk.crash(new Prng(3)), '/data', []);
  assert.deepEqual(bounds(last, 2, 3), ['0@0', '9@5']);
});

test('a damaged list of repairs is refused', () => {
  const { disk } = machineWithData();
  Repairs.open(disk, '/data', found([2, 30, 1]));
  disk.flipBit('/data/repairs.json', 12, 1);
  assert.throws(() => Repairs.open(disk, '/data', []), /repairs\.json: expected checksum/);
});

/** Runs n1, alone or in a cluster without any other live node, and then flips a bit in its log. */
async function damagedNode(seed: number, options: object): Promise<SimMachine> {
  const machine = SimMachine.first(new Prng(seed));
  const node = await SimNode.start(machine, options);
  for (let i = 0; i < 30; i++) {
    void node.put(`key:${i}`, '1');
    await machine.scheduler.runFor(100);
  }
  const next = machine.next(new Prng(seed), 'exit');
  assert.ok(FlippedRecord.in(next.disk, new Prng(seed)) !== null);
  return next;
}

test('a node alone refuses a damaged log', async () => {
  const machine = await damagedNode(1, {});
  await assert.rejects(SimNode.start(machine, {}), /expected a valid record of segment 1/);
});

test('a node comes up when the only voter of a group still lacks what it lost before it was left alone', async () => {
  const machine = SimMachine.first(new Prng(1));
  const { scheduler } = machine;
  const first = await SimNode.start(machine, {});
  await scheduler.run(first.node.close());
  const next = machine.next(new Prng(2), 'exit');
  Repairs.open(next.disk, '/data', found([1, 1000, 1]));
  const { node } = await SimNode.start(next, {});
  assert.equal(node.host.groups[0]!.raft.repairing, true);
});
