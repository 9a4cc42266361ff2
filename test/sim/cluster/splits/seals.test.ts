import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../../sim/cluster/host.ts';
import { identityOn } from '../../../../sim/cluster/splits/split-watch.ts';
import { putOf, write } from '../../../../sim/writing.ts';
import { watchFailpoints } from '../../../../src/base/failpoints.ts';
import type { StepRequest } from '../../../../src/database/splits/requests.ts';
import { requestSplit, untilSplit } from '../../../database/splits/splitting.ts';
import { detects, worldOf, type Story } from './staged-splits.ts';

/** The node executes such a step only after `delay` has resolved. */
function delaySteps({ running }: Host, kind: StepRequest['kind'], delay: () => Promise<unknown>): void {
  const { participant } = running!.node.splits;
  const handle = participant.handle.bind(participant);
  participant.handle = (request) => (request.kind === kind ? delay().then(() => handle(request)) : handle(request));
}

const newLeaderGetsWrite: Story = async (t) => {
  const world = await worldOf(t, { nodes: 3, groups: 1 });
  const { cluster } = world;
  const [slow, heir] = cluster.hosts.filter((host) => host !== world.metaLeader()) as [Host, Host];
  delaySteps(slow, 'prepare', () => cluster.sleep(2000));
  await requestSplit(world, 2);
  while (identityOn(heir.machine.disk)!.split === undefined) await world.scheduler.runFor(50);
  await world.scheduler.runFor(100);
  // After a restart, only the seal tells the node that writes must wait.
  cluster.kill(heir, 'exit');
  await world.run(cluster.start(heir));
  while (cluster.leaderOf(0) !== heir) {
    const leader = cluster.leaderOf(0);
    if (leader !== undefined) world.group(leader, 0).raft.transferLeadership(world.group(heir, 0).raft.id);
    await world.scheduler.runFor(20);
  }
  assert.equal(cluster.groups, 1);
  void world.put(heir, 'a', 'after the seal');
  await untilSplit(world, 2);
};

test('Rule nothing-follows-a-seal: a new leader respects the seal of its predecessor', newLeaderGetsWrite);

test('the new leader detects split-seal-not-read', (t) =>
  detects(t, 'split-seal-not-read', newLeaderGetsWrite, /nothing-follows-a-seal/));

const transactionMeetsSeal: Story = async (t) => {
  const world = await worldOf(t, { nodes: 1, groups: 2 });
  const host = world.cluster.hosts[0]!;
  const keys = [...world.keysOf(0, 1), ...world.keysOf(1, 1)];
  const success = keys.map((key) => ({ ...putOf(2, key, '1'), condition: null }));
  const lockKeys = (): Promise<void> =>
    new Promise((resolve) => {
      watchFailpoints({ passed: (name) => name === 'txn-lock-appended' && resolve(), takes: () => false });
      void write(host.running!.node.service, { kind: 'txn', compares: [], success, failure: [] });
    });
  let locked: Promise<void> | null = null;
  delaySteps(host, 'seal', () => (locked ??= lockKeys()));
  await requestSplit(world, 4);
  await untilSplit(world, 4);
  const [first, second] = await world.run(Promise.all(keys.map((key) => world.get(host, key))));
  assert.notEqual(first, 'error');
  assert.equal(first, second);
};

test('Rule nothing-follows-a-seal: a seal waits for an open transaction', transactionMeetsSeal);

test('the open transaction detects split-seal-beside-intent', (t) =>
  detects(t, 'split-seal-beside-intent', transactionMeetsSeal, /has an intent at its seal/));

const nodePreparesLate: Story = async (t) => {
  const world = await worldOf(t, { nodes: 3, groups: 1 });
  const slow = world.cluster.hosts.find((host) => host !== world.metaLeader())!;
  delaySteps(slow, 'prepare', () => world.cluster.sleep(500));
  await requestSplit(world, 2);
  await untilSplit(world, 2);
};

test('Rule all-prepare-before-commit: the commit waits for the slowest node', nodePreparesLate);

test('the slow node detects split-commit-unprepared', (t) =>
  detects(t, 'split-commit-unprepared', nodePreparesLate, /all-prepare-before-commit/));
