import assert from 'node:assert/strict';
import { test } from 'node:test';
import { acceptsPartitionsOption } from '../../../../src/replication/cluster/members/node-identity.ts';

function acceptedBy(cluster: Parameters<typeof acceptsPartitionsOption>[0]): number[] {
  return [0, 1, 2, 4, 8, 16, 32, 64, 128].filter((count) => acceptsPartitionsOption(cluster, count));
}

test('--partitions may be absent, or any count that the cluster has passed', () => {
  assert.deepEqual(acceptedBy({ partitions: 16 }), [0, 16]);
  assert.deepEqual(acceptedBy({ foundingPartitions: 2, partitions: 16 }), [0, 2, 4, 8, 16]);
});
