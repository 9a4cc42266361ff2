// Founders have no leader that could choose their partition count, so each founder computes the count from the list of
// founders. A founder with `--partitions 64` has the same cluster id as a founder without the option (`clusterIdOf`).
// So a founder that has chosen its own count adopts 64 when it meets such a founder, and all founders end at the same
// count (rule founders-agree-on-the-count).

import { isOutOfSpace, type SyncDisk } from '../../../ports/disk.ts';
import type { PeerIdentity } from '../../peers/handshake.ts';
import { changeIdentity, PARTITIONS_IN_DEFAULT_ID, type NodeIdentity } from './node-identity.ts';
import { countOfFounders } from './partition-count.ts';

/** A mirror cannot split, so a standby starts with enough partitions to grow. */
const MIN_STANDBY_PARTITIONS = 64;

/** The identity of a founder without `--partitions`. */
export function withAutomaticCount(identity: NodeIdentity): NodeIdentity {
  const { members, replicationFactor, mirror } = identity;
  const least = mirror?.isStandby === true ? MIN_STANDBY_PARTITIONS : 1;
  const partitions = Math.max(least, countOfFounders(members, replicationFactor));
  return { ...identity, partitions, hasAutomaticCount: true };
}

/** Whether a founder that has stored no data yet must adopt the count of this peer. */
export function mustAdoptCount({ nodeId, partitions }: PeerIdentity, identity: NodeIdentity): boolean {
  const mayAdopt = identity.hasAutomaticCount === true && identity.members.includes(nodeId);
  return mayAdopt && partitions === PARTITIONS_IN_DEFAULT_ID && partitions !== identity.partitions;
}

/**
 * Makes the next start treat the directory like an interrupted first start, with the adopted count. Returns false if
 * the disk is full.
 */
export function adoptCount(disk: SyncDisk, dataDir: string): boolean {
  try {
    changeIdentity(disk, dataDir, ({ hasAutomaticCount: _, ...identity }) => ({
      ...identity,
      partitions: PARTITIONS_IN_DEFAULT_ID,
      logId: '',
    }));
    return true;
  } catch (error) {
    if (!isOutOfSpace(error)) throw error;
    return false;
  }
}
