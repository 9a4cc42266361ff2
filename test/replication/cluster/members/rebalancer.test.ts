import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import { firstMap, withState } from '../../../../src/replication/cluster/members/cluster-map.ts';
import { Rebalancer, type RebalancerOptions } from '../../../../src/replication/cluster/members/rebalancer.ts';
import { initialConfiguration } from '../../../../src/replication/raft/configuration.ts';

const PARTITIONS = 4;

test('a node that answers and takes no writes can be replaced', () => {
  const nodes = ['n1', 'n2', 'n3', 'n4'].map((nodeId) => ({
    nodeId,
    incarnation: `${nodeId}-disk`,
    host: nodeId,
    port: 9091,
    clientPort: 0,
  }));
  const progress = [
    { id: 2, nodeId: 'n2', caughtUp: false, silentTicks: 0 },
    { id: 3, nodeId: 'n3', caughtUp: true, silentTicks: 0 },
  ];
  const configuration = initialConfiguration(['n1', 'n2', 'n3']);
  const raft = { id: 1, configuration, configurationIndex: 0, commitIndex: 5000, progress };
  const groups = Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, isServing: true, raft }));
  const added: string[] = [];
  const host = {
    nodeId: 'n1',
    meta: { isServing: false, raft },
    groups,
    leadership: { want: () => {} },
    changeMembers: (_: unknown, change: { readonly addLearners?: readonly { readonly nodeId: string }[] }) => {
      added.push(...(change.addLearners ?? []).map(({ nodeId }) => nodeId));
      return [];
    },
  };
  const rebalancer = new Rebalancer({
    host,
    map: { current: withState(firstMap(nodes), 'n2', 'leaving') },
    partitions: PARTITIONS,
    replicationFactor: 3,
    isUp: () => true,
    clock: { monotonicMs: () => 0 },
    logger: SILENT_LOGGER,
  } as unknown as RebalancerOptions);
  assert.ok(rebalancer.reconcile());
  // The others follow when these have their copies.
  assert.deepEqual(added, ['n4', 'n4']);
});
