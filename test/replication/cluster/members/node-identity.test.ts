import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HIGHEST_VERSION } from '../../../../src/base/versions.js';
import { acceptsPartitionsOption } from '../../../../src/replication/cluster/members/node-identity.js';
import { countOfFounders } from '../../../../src/replication/cluster/members/partition-count.js';

const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `n${i + 1}`).sort();

function acceptedBy(cluster: Parameters<typeof acceptsPartitionsOption>[0]): number[] {
  return [1, 2, 4, 8, 16, 32, 64, 128].filter((count) => acceptsPartitionsOption(cluster, count));
}

function founded(founders: number, replicationFactor = 3) {
  const members = names(founders);
  const partitions = countOfFounders(members, replicationFactor, HIGHEST_VERSION);
  return { members, replicationFactor, partitions, hasAutomaticCount: true } as const;
}

test('founders accept the counts that earlier releases choose for them as --partitions', () => {
  assert.deepEqual(acceptedBy(founded(3)), [1, 64]);
  assert.deepEqual(acceptedBy(founded(6)), [8, 16, 64]);
  assert.deepEqual(acceptedBy(founded(12)), [16, 32, 64]);
  assert.deepEqual(acceptedBy(founded(15)), [16, 32, 64]);
});

test('the count of release 0.5.0 may be higher than the count of the cluster', () => {
  assert.deepEqual(acceptedBy(founded(2, 1)), [2, 8, 64]);
});

test('the count of release 0.5.0 is still accepted after a split', () => {
  assert.deepEqual(acceptedBy({ ...founded(12), foundingPartitions: 32, partitions: 128 }), [16, 32, 64, 128]);
});

test('the founder of a standby accepts the count that release 0.5.0 gives a standby', () => {
  assert.ok(acceptsPartitionsOption({ ...founded(3), partitions: 64 }, 1));
});

test('founders that were given their count accept no lower count, except those that release 0.6.0 accepts', () => {
  assert.deepEqual(acceptedBy({ members: names(12), replicationFactor: 3, partitions: 32 }), [32, 64]);
  assert.deepEqual(acceptedBy({ members: names(3), replicationFactor: 3, partitions: 16 }), [8, 16, 64]);
});

test('a node that joins accepts the same counts as the founders, also after other nodes have joined', () => {
  const joined = (nodes: number) => {
    const contacts = names(nodes).map((nodeId) => ({ nodeId, incarnation: '', host: '', port: 0 }));
    return { members: [], contacts, replicationFactor: 3, partitions: 32 };
  };
  assert.deepEqual(acceptedBy(joined(15)), [16, 32, 64]);
  assert.deepEqual(acceptedBy(joined(4)), [32, 64]);
});
