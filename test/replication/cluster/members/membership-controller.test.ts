import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import {
  MembershipController,
  type MembershipControllerOptions,
} from '../../../../src/replication/cluster/members/membership-controller.ts';
import {
  firstMap,
  nodeOf,
  withState,
  type ClusterMap,
  type NodeState,
} from '../../../../src/replication/cluster/members/cluster-map.ts';

const NODES = ['n1', 'n2', 'n3', 'n4'].map((nodeId) => ({
  nodeId,
  incarnation: `${nodeId}-disk`,
  host: nodeId,
  port: 9091,
  clientPort: 0,
}));

/** The state of n4 after a look, during which an operator wants another one. It is heard, or silent for 100 ticks. */
async function stateAfter(before: NodeState, wished: NodeState, silentTicks: number): Promise<NodeState> {
  const seen = withState(firstMap(NODES), 'n4', before) ?? firstMap(NODES);
  let current = seen;
  const map = {
    current: seen,
    change(next: (map: ClusterMap) => ClusterMap | null) {
      current = withState(current, 'n4', wished) ?? current;
      current = next(current) ?? current;
      return Promise.resolve(current);
    },
  };
  const progress = [{ nodeId: 'n4', silentTicks, clock: 1 }];
  const meta = { isServing: true, isCurrent: true, isPresent: true, raft: { progress } };
  const host = { nodeId: 'n1', tickMs: 50, meta, allGroups: [], groups: [] };
  const options = { host, map, replicationFactor: 3, deadAfterMs: 1000, logger: SILENT_LOGGER };
  const clock = { monotonicMs: () => 0 };
  await new MembershipController({ ...options, clock } as unknown as MembershipControllerOptions).reconcile();
  return nodeOf(current, 'n4')!.state;
}

test('what an operator decides meanwhile counts', async () => {
  assert.equal(await stateAfter('lost', 'lost', 0), 'active');
  assert.equal(await stateAfter('lost', 'leaving', 0), 'leaving');
  assert.equal(await stateAfter('active', 'active', 100), 'lost');
  assert.equal(await stateAfter('active', 'draining', 100), 'draining');
  // Nobody has a replica on it any more, but it should stay.
  assert.equal(await stateAfter('leaving', 'active', 0), 'active');
});
