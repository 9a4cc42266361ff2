// Founders have no leader that could choose their partition count, so each founder computes the count from the list of
// founders. Release 0.5.0 computes another count for some lists. Releases without splits begin with 64 partitions, and
// so does a founder with `--partitions 64`. The cluster id cannot tell these founders apart, because it must stay equal
// across releases. So a founder that has chosen its own count adopts the count of such a founder when they meet. A
// founder with 64 adopts no other count, so all founders end at the same count (rule founders-agree-on-the-count).

import { isOutOfSpace, type SyncDisk } from '../../../ports/disk.js';
import type { PeerIdentity } from '../../peers/handshake.js';
import { changeIdentity, EARLIER_DEFAULT_PARTITIONS, type NodeIdentity } from './node-identity.js';
import { countOfFounders, UNLEVELLED_VERSION } from './partition-count.js';

/** The identity of a founder without `--partitions`, whose release has this highest cluster version. */
export function withAutomaticCount(identity: NodeIdentity, version: number): NodeIdentity {
  return { ...identity, partitions: automaticCount(identity, version), hasAutomaticCount: true };
}

/**
 * A mirror cannot split, so a standby starts with enough partitions to grow. The count is 64 because founders of
 * release 0.5.0 adopt no other count.
 */
function automaticCount({ members, replicationFactor, mirror }: NodeIdentity, version: number): number {
  const balanced = countOfFounders(members, replicationFactor, version);
  return mirror?.isStandby === true ? Math.max(balanced, EARLIER_DEFAULT_PARTITIONS) : balanced;
}

/** The count of this peer if a founder that has stored no data yet must adopt it, and otherwise null. */
export function countToAdopt(peer: PeerIdentity, identity: NodeIdentity): number | null {
  // A peer that does not support its own cluster version is older than the lowest version, and is no founder.
  const isFounder = identity.members.includes(peer.nodeId) && peer.highestVersion >= peer.clusterVersion;
  const mayAdopt = identity.hasAutomaticCount === true && identity.partitions !== EARLIER_DEFAULT_PARTITIONS;
  const count = peer.partitions ?? EARLIER_DEFAULT_PARTITIONS;
  if (!isFounder || !mayAdopt || count === identity.partitions) return null;
  return count === EARLIER_DEFAULT_PARTITIONS || count === automaticCount(identity, UNLEVELLED_VERSION) ? count : null;
}

/**
 * Makes the next start treat the directory like an interrupted first start, with this count. Returns false if the disk
 * is full.
 */
export function adoptCount(disk: SyncDisk, dataDir: string, partitions: number): boolean {
  try {
    changeIdentity(disk, dataDir, ({ hasAutomaticCount: _, ...identity }) => ({
      ...identity,
      ...(partitions !== EARLIER_DEFAULT_PARTITIONS && { hasAutomaticCount: true }),
      partitions,
      logId: '',
    }));
    return true;
  } catch (error) {
    if (!isOutOfSpace(error)) throw error;
    return false;
  }
}
