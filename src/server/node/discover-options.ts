import { discoverCluster } from '../../replication/cluster/members/discovery.ts';
import { clusterIdOf, readCheckedIdentity } from './claim-identity.ts';
import type { NodeOptions } from './node-options.ts';

/** Translates `--discover` into the `--cluster` or `--join` that the data directory needs. A member needs neither. */
export async function withDiscovered(given: NodeOptions): Promise<NodeOptions> {
  const { discover = [], nodeId } = given;
  const own = discover.find((member) => member.nodeId === nodeId);
  if (own === undefined) return given;
  const options = { ...given, advertiseHost: own.host };
  const others = discover.filter((member) => member !== own);
  const joining = { ...options, join: others };
  const identity = readCheckedIdentity(options.disk.blocking, options);
  if (identity !== null) return identity.clusterId === '' ? joining : options;
  const forming = { ...options, cluster: discover };
  const found = await discoverCluster({ ...options, own, others, clusterId: clusterIdOf(forming) });
  return found === 'new' ? forming : joining;
}
