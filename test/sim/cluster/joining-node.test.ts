import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

test('a node that has moved and hears no leader can tell any other node where it is', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  await world.start();
  const haveMap = (): boolean => world.cluster.hosts.every(({ running }) => running?.node.membership.map !== null);
  await world.until('all nodes have the map', () => haveMap() && world.metaLeader() !== undefined);
  const [moved, other] = world.cluster.hosts.filter((host) => host !== world.metaLeader());
  const { membership } = other!.running!.node;
  const known = membership.map!.nodes.find(({ nodeId }) => nodeId === moved!.name)!;
  const request = { ...known, kind: 'join', port: 9999 } as const;
  await assert.rejects(world.run(membership.handle(request, other!.name)), { code: 'not_leader' });
  const answer = await world.run(membership.handle(request, moved!.name));
  assert.ok('map' in answer && answer.map.nodes.some(({ port }) => port === 9999));
  world.cluster.stopAll();
});

test('a new node with the name of a running one is told to choose another, not to remove that one', async () => {
  const world = new StagedCluster(2, { nodes: 3, groups: 1 });
  await world.start();
  await world.until('there is a map', () => (world.metaLeader()?.running?.node.membership.map ?? null) !== null);
  const leader = world.metaLeader()!;
  const other = world.cluster.hosts.find((host) => host !== leader)!;
  const { membership } = leader.running!.node;
  const join = (nodeId: string): Promise<unknown> =>
    world.run(membership.request({ kind: 'join', nodeId, incarnation: 'new', host: 'new', port: 9091, clientPort: 0 }));
  const refused = {
    code: 'membership_refused',
    message: /is running in this cluster already; choose another --node-id/,
  };
  await assert.rejects(join(leader.name), refused);
  await assert.rejects(join(other.name), refused);
  world.cluster.kill(other, 'exit');
  await world.until('the leader notices', () => !leader.running!.node.peers.isUp(other.name));
  await assert.rejects(join(other.name), /lost its disk/);
  world.cluster.stopAll();
});
