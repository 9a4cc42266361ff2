import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type { Group } from '../../../src/replication/groups/group.ts';
import { CatchUp } from '../../../src/replication/groups/host/catch-up.ts';
import { ManualClock } from '../../server/api/binary/harness.ts';

test('rule caught-up-means-applied: a slow round does not count, because the leader has moved on meanwhile', async () => {
  const group = { isPresent: true, isCurrent: true, isServing: false, raft: { leader: 1 } } as Group;
  const clock = new ManualClock();
  let roundMs = 0;
  const linearize = async (): Promise<void> => clock.advance(roundMs);
  const catchUp = new CatchUp({ groups: [group], clock, linearize, roundTripMs: () => 100 });
  const counts = [];
  for (roundMs of [1201, 1200]) {
    catchUp.tick(group);
    await setImmediate();
    counts.push(catchUp.laggingCount);
  }
  assert.deepEqual(counts, [1, 0]);
});
