import assert from 'node:assert/strict';
import { test } from 'node:test';
import { acceptsPartitionsOption } from '../../../../src/replication/cluster/members/node-identity.js';

test('a cluster of six founders accepts the counts that earlier releases choose for it as --partitions', () => {
  const accepted = [0, 4, 8, 16, 32, 64].filter((count) => acceptsPartitionsOption({ partitions: 16 }, count));
  assert.deepEqual(accepted, [0, 8, 16, 64]);
});
