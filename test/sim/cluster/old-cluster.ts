import type { Host } from '../../../sim/cluster/host.ts';
import { DATA_DIR } from '../../../sim/cluster/sim-cluster.ts';
import type { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { ClusterMap } from '../../../src/replication/cluster/members/cluster-map.ts';
import { atVersion, writeIdentity } from '../../../src/replication/cluster/members/node-identity.ts';
import { storedIdentity } from '../checkers/cluster-version.ts';

/** Stops a running cluster, and gives its map and its directories this version. `more` changes the map further. */
export async function stopAtVersion(world: StagedCluster, version: number, more: Partial<ClusterMap> = {}) {
  const { hosts } = world.cluster;
  const hasMap = ({ running }: Host): boolean => running!.node.membership.map !== null;
  await world.until('all nodes have the map', () => hosts.every(hasMap) && world.metaLeader() !== undefined);
  // The leader would raise the map again at once.
  for (const { running } of hosts) {
    running!.node.membership.close();
    running!.node.splits.close();
  }
  const { settings, membership } = world.metaLeader()!.running!.node;
  const clusterMap = settings.all.find(({ current }) => current === membership.map)!;
  await world.run(clusterMap.change((map) => ({ ...map!, ...more, version })));
  await world.until('all nodes have the old map', () =>
    hosts.every(({ running }) => running!.node.membership.map!.version === version),
  );
  for (const host of hosts) {
    world.cluster.kill(host, 'exit');
    writeIdentity(host.machine.disk.blocking, DATA_DIR, atVersion(storedIdentity(host), version));
  }
}

export function setUpgradeData(host: Host, upgradeData: boolean): void {
  const { changeOptions } = host;
  host.changeOptions = (options) => ({ ...(changeOptions?.(options) ?? options), upgradeData });
}
