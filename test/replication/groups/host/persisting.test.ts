import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClockBounds } from '../../../../src/replication/groups/host/clock-bounds.ts';
import { Persisting, writingOf } from '../../../../src/replication/groups/host/persisting.ts';
import type { TurnSchedule } from '../../../../src/replication/groups/host/turn-schedule.ts';
import type { Log } from '../../../../src/storage/log/log.ts';
import { leadingGroup } from '../leading-group.ts';

test('an entry that finds the log full asks for another turn only after the log has made progress', () => {
  let requestedTurns = 0;
  const fullLog = { appendHardState: () => false, reserveEntry: () => -1, seal: () => 0, release: () => undefined };
  const bounds = { toAppend: () => 0, durable: () => undefined } as unknown as ClockBounds;
  const turns = { requestSeal: () => requestedTurns++ } as unknown as TurnSchedule;
  const persisting = new Persisting(fullLog as unknown as Log, bounds, turns, () => undefined);
  const group = leadingGroup();
  group.raft.propose(group.lastRevision + 1, Uint8Array.of(1));
  persisting.append(writingOf(group, group.raft.ready().persist!));
  persisting.seal();
  assert.ok(persisting.hasBacklog);
  assert.equal(requestedTurns, 0);
  persisting.durable(1);
  assert.equal(requestedTurns, 1);
});
