import assert from 'node:assert/strict';
import test from 'node:test';
import type { ClusterStatus, NodeEntry, NodeStatuses } from '../../../src/base/cluster-json.ts';
import { clusterState, healthOf, upgradeAdvice } from '../../../src/console/cluster/health.ts';

const IDS = ['n1', 'n2', 'n3'];

interface Given {
  readonly ids?: readonly string[];
  readonly silent?: readonly string[];
  readonly leaders?: readonly (string | null)[];
  readonly waiting?: number;
  readonly lag?: number;
}

function views({ ids = IDS, silent = [], leaders = ['n1', 'n2'], waiting = 0, lag = 7 }: Given): NodeStatuses {
  const view = (nodeId: string): ClusterStatus => ({
    nodeId,
    clusterId: 'c',
    revision: 1,
    nodes: [
      { id: nodeId, state: 'serving', partitionsLed: 0, version: '1' },
      ...ids.filter((id) => id !== nodeId).map((id) => ({ id, state: 'connected' as const, partitionsLed: 0 })),
    ],
    partitions: leaders.map((leader, partition) => ({
      partition,
      leader,
      replicas: ids,
      role: leader === nodeId ? 'leader' : 'follower',
      term: 2,
      voters: ids,
      commitIndex: 0,
      appliedIndex: 0,
      lag: 0,
      elections: { stood: 0, won: 0 },
      ...(leader === nodeId
        ? { followers: ids.filter((id) => id !== nodeId).map((id) => ({ id, state: 'replicate', lag })) }
        : {}),
    })),
    members: {
      epoch: 1,
      waiting,
      moving: 0,
      nodes: ids.map((id) => ({ id, state: 'active', weight: 1, address: `${id}:9091`, toCome: 0, toGo: 0 })),
    },
  });
  return {
    items: ids.filter((id) => !silent.includes(id)).map(view),
    unreachable: silent.map((id) => ({ id, reason: 'gone' })),
  };
}

const sentence = (given: Given): string => healthOf(clusterState(views(given))).sentence;

test('the health of a cluster is one sentence, and the worst comes first', () => {
  assert.equal(sentence({}), 'All 2 partitions have 3 replicas');
  assert.equal(sentence({ ids: ['n1'], leaders: ['n1', 'n1'] }), 'All 2 partitions are on this one node');
  assert.equal(sentence({ waiting: 1 }), 'All 2 partitions serve; 1 moves to other nodes');
  assert.equal(sentence({ silent: ['n3'], waiting: 1 }), 'n3 does not answer; all 2 partitions still serve');
  assert.equal(sentence({ leaders: ['n1', null] }), '1 of 2 partitions has no leader');
  assert.equal(
    sentence({ silent: ['n2', 'n3'], leaders: [null, null] }),
    'None of the 2 partitions has a leader; n2 and n3 do not answer',
  );
});

test('the sentences of a cluster with one partition count no partitions', () => {
  const leaders = ['n1'];
  assert.equal(sentence({ leaders }), 'All data has 3 replicas');
  assert.equal(sentence({ leaders, ids: ['n1'] }), 'All data is on this one node');
  assert.equal(sentence({ leaders, waiting: 1 }), 'The cluster serves; its data moves to other nodes');
  assert.equal(sentence({ leaders, silent: ['n3'] }), 'n3 does not answer; the cluster still serves');
  assert.equal(sentence({ leaders: [null] }), 'The only partition has no leader');
});

test('a partition whose leader does not answer has none', () => {
  assert.equal(sentence({ silent: ['n2'] }), '1 of 2 partitions has no leader; n2 does not answer');
});

test('with a majority down, the advice names the nodes to start', () => {
  const advice = (silent: string[], ...voters: string[][]): string => {
    const state = clusterState(views({ ids: [...IDS, 'n4', 'n5'], silent, leaders: voters.map(() => null) }));
    const partitions = state.partitions.map((partition, i) => ({ ...partition, voters: voters[i]! }));
    return /^Start (.*?):/.exec(healthOf({ ...state, partitions }).advice)?.[1] ?? 'no node';
  };
  assert.equal(advice(['n2', 'n3'], IDS), 'n2 or n3');
  assert.equal(advice(['n2', 'n3', 'n5'], IDS), 'n2 or n3');
  assert.equal(advice(['n2'], ['n1', 'n2']), 'n2');
  assert.equal(advice(['n2', 'n3', 'n4'], IDS, ['n1', 'n3', 'n4']), 'n3');
  assert.equal(advice(['n2', 'n3', 'n4', 'n5'], IDS, ['n1', 'n4', 'n5']), 'n2, n3, n4 and n5');
  assert.equal(advice(['n2', 'n3'], []), 'n2 and n3', 'the replicas are unknown');
  assert.equal(advice(['n2'], IDS), 'no node', 'an election is under way');
});

test('the sentence counts nodes with long names, and the advice names them', () => {
  const long = 'n'.repeat(63);
  const health = healthOf(clusterState(views({ ids: ['n1', 'n2', long], silent: [long] })));
  assert.equal(health.sentence, '1 node does not answer; all 2 partitions still serve');
  assert.ok(health.advice.includes(long));
});

test('a node is down since any node last heard from it, or since before this node started', () => {
  const at = (minute: number): string => new Date(minute * 60_000).toISOString();
  const downSince = (...seen: Partial<NodeEntry>[]): unknown => {
    const { items, unreachable } = views({ silent: ['n3'] });
    const changed = items.map((item, i): ClusterStatus => {
      const [own, other, n3] = item.nodes;
      return { ...item, nodes: [{ ...own!, startedAt: at(9) }, other!, { ...n3!, state: 'not_reached', ...seen[i] }] };
    });
    return clusterState({ items: changed, unreachable }).nodes[2]!.downSince;
  };
  assert.deepEqual(downSince({ lastSeenAt: at(10) }, { lastSeenAt: at(12) }), { timeMs: 720_000, isExact: true });
  assert.deepEqual(downSince({}, { lastSeenAt: at(2) }), { timeMs: 120_000, isExact: true });
  assert.deepEqual(downSince({}, {}), { timeMs: 540_000, isExact: false });
  assert.equal(downSince({ lastSeenAt: at(10) }, { state: 'connected' }), null);
});

test('the lag of a node is what the leaders say about it', () => {
  const { nodes, partitions } = clusterState(views({}));
  assert.deepEqual(
    nodes.map(({ id, lag, leads }) => [id, lag, leads]),
    [
      ['n1', 7, 1],
      ['n2', 7, 1],
      ['n3', 7, 0],
    ],
  );
  assert.deepEqual(
    [...partitions[0]!.lags],
    [
      ['n2', 7],
      ['n3', 7],
    ],
  );
});

test('a node that does not answer is not shown as 0 entries behind', () => {
  const { nodes, partitions } = clusterState(views({ silent: ['n3'], lag: 0 }));
  assert.deepEqual(
    nodes.map(({ lag }) => lag),
    [0, 0, null],
  );
  assert.deepEqual([...partitions[0]!.lags], [['n2', 0]]);
});

test('a partition shows how many entries a follower that does not answer has missed', () => {
  assert.equal(clusterState(views({ silent: ['n3'] })).partitions[0]!.lags.get('n3'), 7);
});

test('the advice on an upgrade names the next step', () => {
  const advice = (clusterVersion: number, highest: Record<string, number>, silent: string[] = []): string | null => {
    const { items, unreachable } = views({ silent });
    const reporting = items.map((item): ClusterStatus => {
      const highestVersion = highest[item.nodeId] ?? clusterVersion;
      return { ...item, clusterVersion, nodes: item.nodes.with(0, { ...item.nodes[0]!, highestVersion }) };
    });
    return upgradeAdvice(clusterState({ items: reporting, unreachable }));
  };
  assert.equal(advice(5, {}), null);
  assert.match(advice(5, { n2: 6 })!, /version 5\. For version 6, restart n1 and n3 with the new release/);
  assert.match(advice(5, { n1: 6, n2: 6 }, ['n3'])!, /Start n3 with the new release/);
  assert.match(advice(5, { n1: 6, n2: 7, n3: 6 })!, /All nodes can run 6: “cairn cluster upgrade”/);
  assert.equal(advice(6, { n1: 6, n2: 6 }, ['n3']), null);
});

test('missing copies are compared with the accepted copies', () => {
  const redundancy = { replicationFactor: 3, acceptedCopies: 2, copies: 1, missingCopies: 1 };
  assert.equal(healthOf({ ...clusterState(views({})), redundancy }).sentence, 'Data has only 1 copy instead of 2');
});

test('missing copies are a warning, although all nodes serve', () => {
  const redundancy = { replicationFactor: 3, copies: 2, missingCopies: 1 };
  const health = healthOf({ ...clusterState(views({})), redundancy });
  assert.deepEqual([health.level, health.sentence], ['warning', 'Data has only 2 copies instead of 3']);
});
