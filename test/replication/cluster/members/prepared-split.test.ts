import assert from 'node:assert/strict';
import { test } from 'node:test';
import { childStates } from '../../../../src/replication/cluster/members/prepared-split.ts';

test("children end their logs in the seal's term, and continue from their parent's last term and the highest seal", () => {
  const parent = { memberId: 1, index: 9, term: 3, configIndex: 1, configuration: '' };
  const parents = [0, 1].map((partition) => ({ ...parent, partition, revision: 7 + partition }));
  const states = childStates({ attempt: 1, to: 4, firstReplicaId: 10, parents, lastTerms: [5, 3] });
  assert.deepEqual(
    states.map(({ appliedTerm }) => appliedTerm),
    [3, 3, 3, 3],
  );
  assert.deepEqual(
    states.map(({ term }) => term),
    [5, 5, 3, 3],
  );
  assert.ok(states.every(({ revision }) => revision === 8));
});
