import assert from 'node:assert/strict';
import { test } from 'node:test';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import type { GroupHost } from '../../../src/replication/groups/group-host.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { BLOCKED, type Engine } from '../../../src/storage/engine/engine.ts';
import { USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { EvaluationState } from '../../../src/database/writes/evaluation-state.ts';
import type { ValueValidator } from '../../../src/database/writes/value-validator.ts';
import { leadingGroup } from '../../replication/groups/leading-group.ts';

test('a write that waits for a worker is not given the keys that later writes miss', () => {
  const allOnDisk = { lookup: () => BLOCKED } as unknown as Engine;
  const state = new EvaluationState(
    allOnDisk,
    { begin: () => {} } as unknown as ValueValidator,
    { groups: [], clockLag: 0 } as unknown as GroupHost,
  );
  const group = leadingGroup();
  const key = hashKey(Buffer.from('a'), 1);
  const ofFirst = state.open(group, 10, null, 0).takeMissing();
  state.open(group, 11, null, 0).read(key);
  assert.deepEqual(ofFirst, []);
  assert.deepEqual(state.takeMissing(), [{ key, namespace: USER_DATA }]);
});

test("a peer's clock delays the retention of a retry's record by at most 30 days", () => {
  const day = 86_400_000 * REVISIONS_PER_MS;
  const startWith = (upperMedian: number): number => {
    const host = { clockLag: 0, clusterClocks: { upperMedian }, groups: [] } as unknown as GroupHost;
    return new EvaluationState({} as Engine, {} as ValueValidator, host).retentionStart(day);
  };
  assert.deepEqual([0, 3 * day, 400 * day].map(startWith), [day, 3 * day, 31 * day]);
});
