import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MoveSlots } from '../../../../src/replication/cluster/members/move-slots.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';
import type { MemberProgress } from '../../../../src/replication/raft/raft.ts';

/** Observes two moves to n4 at each of these times. Returns the nodes that have room for another move afterwards. */
function roomAfter(timesMs: readonly number[], progressAt: (nowMs: number) => Partial<MemberProgress>): string[] {
  let nowMs = 0;
  const slots = new MoveSlots({ monotonicMs: () => nowMs });
  const groups = [1, 2].map((groupId) => ({ groupId, raft: { isDamaged: false } }) as Group);
  for (nowMs of timesMs) {
    const learner = { id: 4, nodeId: 'n4', match: 0, ...progressAt(nowMs) } as MemberProgress;
    slots.recount(new Map(groups.map((group) => [group, [learner]])));
  }
  return ['n4', 'n5'].filter((nodeId) => slots.hasRoomFor([nodeId]));
}

test('a move keeps its slot for as long as it receives a snapshot or entries', () => {
  assert.deepEqual(
    roomAfter([0, 600_000], () => ({ isReceivingSnapshot: true })),
    [],
  );
  assert.deepEqual(
    roomAfter([0, 600_000], (nowMs) => ({ match: nowMs })),
    [],
  );
});

test('Rule stalled-work-yields: after 5 s a stalled move delays only the moves to its node, and after 5 minutes none', () => {
  const rooms = [4999, 5000, 299_999, 300_000].map((nowMs) => roomAfter([0, nowMs], () => ({})).join());
  assert.deepEqual(rooms, ['', 'n5', 'n5', 'n4,n5']);
});

test('the time in which a snapshot waits for a free stream does not count as a stall', () => {
  const queued = (nowMs: number): Partial<MemberProgress> => ({ isSnapshotQueued: nowMs <= 600_000 });
  const rooms = [604_999, 605_000].map((nowMs) => roomAfter([0, 600_000, nowMs], queued).join());
  assert.deepEqual(rooms, ['', 'n5']);
});
