import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Scheduler } from '../../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../../sim/ports/sim-clock.ts';
import { Prng } from '../../../../sim/prng.ts';
import { campaignAfterSplit } from '../../../../src/replication/cluster/members/first-elections.ts';
import type { GroupHost } from '../../../../src/replication/groups/group-host.ts';
import { NO_MEMBER } from '../../../../src/replication/raft/entry.ts';

test('a voter campaigns until it has voted in a new term, so it does not disturb a hand-over', async () => {
  const scheduler = new Scheduler(new Prng(1));
  const groups = [0, 3, 6].map((partition) => ({
    partition,
    raft: { id: 1, term: 5, leader: NO_MEMBER, hardState: { vote: 1 }, configuration: { voters: [1, 2, 3] } },
  }));
  const campaigned = new Set<number>();
  const host = { groups, campaign: ({ partition }: { partition: number }) => campaigned.add(partition) };
  campaignAfterSplit(host as unknown as GroupHost, new SimClock(scheduler), false);
  // Partition 3 is being handed over. Partition 6 has only learnt of a higher term.
  Object.assign(groups[1]!.raft, { term: 7, hardState: { vote: 2 } });
  Object.assign(groups[2]!.raft, { term: 6, hardState: { vote: NO_MEMBER } });
  await scheduler.runFor(100);
  assert.deepEqual([...campaigned], [0, 6]);
});
