// Founders have no leader that could choose their partition count, so each founder computes the count from the list of
// founders. Releases without splits begin with 64 partitions instead, and so does a founder with `--partitions 64`. The
// cluster id cannot tell these founders apart, because it must stay equal across releases. So a founder that has chosen
// its own count adopts 64 when it meets such a founder (rule founders-agree-on-the-count).

import { isOutOfSpace, type SyncDisk } from '../../../ports/disk.js';
import type { PeerIdentity } from '../../peers/handshake.js';
import { firstMap } from './cluster-map.js';
import { changeIdentity, EARLIER_DEFAULT_PARTITIONS, type NodeIdentity } from './node-identity.js';
import { balancedPartitionCount } from './partition-count.js';

/**
 * The identity of a founder without `--partitions`. All releases with splits must compute the same count, or 64.
 *
 * A mirror cannot split, so a standby starts with enough partitions to grow. The count is 64 because founders of
 * release 0.5.0 adopt no other count.
 */
export function withAutomaticCount(identity: NodeIdentity): NodeIdentity {
  const { members, replicationFactor, mirror } = identity;
  const map = firstMap(members.map((nodeId) => ({ nodeId, incarnation: '', host: '', port: 0, clientPort: 0 })));
  const balanced = balancedPartitionCount(map, { partitions: 1, replicationFactor });
  const partitions = mirror?.isStandby === true ? Math.max(balanced, EARLIER_DEFAULT_PARTITIONS) : balanced;
  return { ...identity, partitions, hasAutomaticCount: true };
}

/** Whether a founder that has stored no data yet must adopt the count of this peer. */
export function mustAdoptCountOf(peer: PeerIdentity, identity: NodeIdentity): boolean {
  // A peer that does not support its own cluster version is older than the lowest version, and is no founder.
  const isFounder = identity.members.includes(peer.nodeId) && peer.highestVersion >= peer.clusterVersion;
  const count = peer.partitions ?? EARLIER_DEFAULT_PARTITIONS;
  const isOtherDefault = count === EARLIER_DEFAULT_PARTITIONS && count !== identity.partitions;
  return identity.hasAutomaticCount === true && isFounder && isOtherDefault;
}

/**
 * Makes the next start treat the directory like an interrupted first start, with 64 partitions. Returns false if the
 * disk is full.
 */
export function adoptEarlierDefault(disk: SyncDisk, dataDir: string): boolean {
  try {
    changeIdentity(disk, dataDir, ({ hasAutomaticCount: _, ...identity }) => ({
      ...identity,
      partitions: EARLIER_DEFAULT_PARTITIONS,
      logId: '',
    }));
    return true;
  } catch (error) {
    if (!isOutOfSpace(error)) throw error;
    return false;
  }
}
