import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { Prng } from '../../../../sim/prng.ts';
import { LeaderCache } from '../../../../src/replication/cluster/members/leader-cache.ts';
import { nodeReport } from '../../../../src/replication/cluster/members/node-report.ts';
import {
  decodeNodeReport,
  encodeNodeReport,
  type LedPartition,
  type NodeReport,
} from '../../../../src/encoding/codec/report-protocol.ts';
import { leadingGroup } from '../../groups/leading-group.ts';
import { Scheduler } from '../../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../../sim/ports/sim-clock.ts';

const NOTHING: NodeReport = { led: [], held: [] };

function led(partition: number, term: number): LedPartition {
  const members = [{ nodeId: 'n2', role: 'voter', isCaughtUp: true } as const];
  return { partition, term, configurationIndex: 0, members, isChanging: false };
}

class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly clock = new SimClock(this.scheduler);
  readonly reports = new Map<string, NodeReport>([
    ['n2', NOTHING],
    ['n3', NOTHING],
  ]);
  readonly asked: string[] = [];
  others = ['n2', 'n3'];
  answerMs = 1;
  readonly directory = new LeaderCache({
    clock: this.clock,
    others: () => this.others,
    ask: async (nodeId) => {
      this.asked.push(nodeId);
      await this.scheduler.sleep(this.answerMs);
      const report = this.reports.get(nodeId);
      if (report === undefined) throw new CairnError('unavailable', 'not connected');
      return report;
    },
  });

  refresh(): Promise<void> {
    return this.scheduler.run(this.directory.refresh(), 1000);
  }
}

test('leaders and holders are what the nodes say of themselves, and a report is kept when its leader has gone', async () => {
  const world = new World();
  const { directory, reports } = world;
  assert.equal(directory.leaderOf(7), null);
  reports.set('n2', { led: [led(7, 3)], held: [7] });
  reports.set('n3', { led: [], held: [7, 8] });
  await world.refresh();
  assert.equal(directory.leaderOf(7), 'n2');
  assert.deepEqual(directory.holdersOf(7), ['n2', 'n3']);
  assert.deepEqual(directory.holdersOf(8), ['n3']);
  const { leader, term, heardMs, members } = directory.report(7)!;
  assert.deepEqual([leader, term, members.length], ['n2', 3, 1]);
  assert.ok(heardMs <= world.clock.monotonicMs());
  reports.set('n2', { led: [], held: [7] });
  await world.refresh();
  assert.equal(directory.leaderOf(7), 'n2', 'it can say who follows');
  await world.scheduler.runFor(4000);
  await world.refresh();
  assert.equal(directory.leaderOf(7), null);
  assert.equal(directory.report(7)?.term, 3);
});

test('a node that has left the cluster holds nothing any more', async () => {
  const world = new World();
  for (const nodeId of world.others) world.reports.set(nodeId, { led: [], held: [7] });
  await world.refresh();
  world.others = ['n3'];
  await world.refresh();
  assert.deepEqual(world.directory.holdersOf(7), ['n3']);
});

test('a leader of an earlier term that does not know of its end yet is not believed', async () => {
  const world = new World();
  const { directory, reports } = world;
  reports.set('n2', { led: [led(0, 5)], held: [0] });
  await world.refresh();
  reports.delete('n2');
  reports.set('n3', { led: [led(0, 4)], held: [0] });
  await world.refresh();
  assert.equal(directory.leaderOf(0), 'n2', 'a node that is silent has not said that it leads no more');
  reports.set('n3', { led: [led(0, 6)], held: [0] });
  await world.refresh();
  assert.equal(directory.leaderOf(0), 'n3');
  assert.equal(directory.latestLeaderOf(0, 6, 'n2'), 'n2', 'this node has heard the leader of term 6 itself');
  assert.equal(directory.latestLeaderOf(0, 5, 'n2'), 'n3');
  assert.equal(directory.latestLeaderOf(0, 6, null), 'n3');
  assert.equal(directory.latestLeaderOf(1, 6, 'n2'), 'n2');
});

test('who refuses as leader names the next one, and news are asked for at once, but not again and again', async () => {
  const world = new World();
  const { directory, reports, asked } = world;
  reports.set('n2', { led: [led(0, 5)], held: [0] });
  directory.start(() => true);
  await world.scheduler.runFor(100);
  asked.length = 0;
  directory.refused(0, 'n3', 'n4');
  assert.equal(directory.leaderOf(0), 'n2', 'n3 was not known as the leader');
  assert.deepEqual(asked, ['n2', 'n3']);
  directory.refused(0, 'n2', 'n3');
  assert.equal(directory.leaderOf(0), 'n3');
  directory.refused(0, 'n3', '');
  assert.equal(directory.leaderOf(0), null);
  for (let i = 0; i < 10; i++) directory.hurry();
  assert.equal(asked.length, 2);
});

test('a node that connects is asked at once, if something has to be known', async () => {
  const { directory, asked, scheduler } = new World();
  directory.connected('n2');
  directory.start(() => true);
  await scheduler.runFor(10);
  asked.length = 0;
  directory.connected('n2');
  directory.connected('n2');
  assert.deepEqual(asked, ['n2']);
});

test('the others are asked every second while something has to be known, each once at a time', async () => {
  const world = new World();
  const { directory, asked, scheduler } = world;
  let isNeeded = false;
  directory.start(() => isNeeded);
  await scheduler.runFor(5000);
  assert.equal(asked.length, 0);
  isNeeded = true;
  await scheduler.runFor(10_000);
  assert.ok(asked.length >= 18 && asked.length <= 22, `${asked.length} questions`);
  asked.length = 0;
  world.answerMs = 1e9;
  await scheduler.runFor(10_000);
  assert.equal(asked.length, 2, 'a node that does not answer is not asked again meanwhile');
  directory.close();
});

test('a report tells what a node leads and serves, and comes back from the wire as it was', () => {
  const report = nodeReport([leadingGroup(3)]);
  assert.deepEqual(report, {
    led: [
      {
        partition: 3,
        term: 1,
        configurationIndex: 0,
        members: [{ nodeId: 'n1', role: 'voter', isCaughtUp: true }],
        isChanging: false,
      },
    ],
    held: [3],
  });
  const changing = {
    partition: 200,
    term: 9,
    configurationIndex: 70,
    members: [
      { nodeId: 'n1', role: 'leaving', isCaughtUp: true },
      { nodeId: 'n2', role: 'learner', isCaughtUp: false },
    ],
    isChanging: true,
  } as const;
  for (const each of [report, NOTHING, { led: [changing], held: [0, 200] }]) {
    assert.deepEqual(decodeNodeReport(encodeNodeReport(each)), each);
  }
});
