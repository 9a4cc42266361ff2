import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { createIdentity } from '../../../src/replication/cluster/members/node-identity.ts';
import { COPIED } from '../../../src/replication/groups/entry-kinds.ts';
import { initialConfiguration } from '../../../src/replication/raft/configuration.ts';
import { GroupLog } from '../../../src/server/salvage/group-log.ts';
import { Replica } from '../../../src/server/salvage/replica.ts';
import { emptyGroupState } from '../../../src/storage/lsm/version/version-edit.ts';

/** `terms` has the term of each entry from index 1 on, or 0 for a damaged entry. */
function replicaOf(nodeId: string, terms: readonly number[], appliedIndex = 0): Replica {
  const identity = createIdentity({ nodeId, partitions: 1, replicationFactor: 3 }, new Prng(1), { wallMs: () => 0 });
  const state = { ...emptyGroupState(1, 1), appliedIndex, appliedTerm: Math.min(1, appliedIndex) };
  const replica = new Replica({
    path: nodeId,
    hasManifest: true,
    identity,
    state,
    configuration: initialConfiguration(['a', 'b', 'c']),
    runs: [],
  });
  for (const [i, term] of terms.entries()) {
    if (term === 0) replica.mayLackEnd = true;
    else add(replica, term, i + 1);
  }
  return replica;
}

function add(replica: Replica, term: number, index: number, kind = 0): void {
  replica.addEntry({ term, index, revision: index, kind, data: new Uint8Array(488) });
}

function termsOf(...replicas: Replica[]): number[] {
  return new GroupLog(replicas).entries.map(({ term }) => term);
}

test('a later term wins over the longer log of a deposed leader', () => {
  assert.deepEqual(termsOf(replicaOf('a', [1, 1, 1, 1]), replicaOf('b', [1, 2])), [1, 2]);
});

test('a committed entry wins over a later term (figure 8 of the Raft paper)', () => {
  const committed = replicaOf('a', [1, 2]);
  committed.commit(2);
  assert.deepEqual(termsOf(replicaOf('b', [1, 3, 3]), committed), [1, 2]);
});

test('a gap is not filled with an entry that may have been replaced', () => {
  const damaged = replicaOf('a', [1, 2, 0, 2]);
  assert.deepEqual(new GroupLog([damaged, replicaOf('b', [1, 1, 1])]).gaps, [
    { entries: 1, afterRevision: 2, beforeRevision: 4 },
  ]);
  assert.deepEqual(termsOf(damaged, replicaOf('c', [1, 2, 2])), [1, 2, 2, 2]);
});

test('a copied entry truncates nothing', () => {
  const replica = replicaOf('a', []);
  add(replica, 1, 2);
  add(replica, 1, 1, COPIED);
  assert.deepEqual(termsOf(replica), [1, 1]);
});

test('only the newest flushed entries stay in memory, and all unflushed entries', () => {
  const replica = replicaOf('a', [], 100);
  replica.maxFlushedBytes = 10_000;
  for (let index = 1; index <= 150; index++) add(replica, 1, index);
  const { baseIndex, entries } = new GroupLog([replica]);
  assert.deepEqual([baseIndex, entries.length], [90, 60]);
});
