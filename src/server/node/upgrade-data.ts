// A node runs only at the lowest cluster version or later, but it opens the data of every release. An older directory
// is therefore raised in two steps, and only if the operator asks with --upgrade-data (rule raise-needs-the-flag):
//
// 1. Each node raises the `format` of its directory before the engine opens. That keeps out the releases that would take
//    new files for damage. From then on the node runs at the lowest version, and refuses peers below it.
// 2. The first leader of the meta group writes the version into the map, and each node stores it as `clusterVersion`.
//
// Until step 2, the node is not ready, and every start needs the flag. A node that was raised by mistake, beside running
// old peers, therefore still has their cluster version, and can return to them with a release from 0.9.0 to 0.11.0.

import { CairnError } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { belowLowestReason, LOWEST_VERSION, UNNAMED_VERSION } from '../../base/versions.ts';
import { isOutOfSpace } from '../../ports/disk.ts';
import { writeIdentity, type NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import { isOfFormat1, upgradeFormat1 } from './format-1/upgrade.ts';
import type { UpgradeOptions } from './format-1/prepare.ts';

/** Why the directory needs `--upgrade-data`, with the remedy. Null if it does not. */
export function outdatedReason(dataDir: string, identity: NodeIdentity): string | null {
  const { clusterId, format, clusterVersion = UNNAMED_VERSION } = identity;
  // A directory that has joined no cluster has no data, and takes the version of the cluster that it joins.
  if (clusterId === '' || clusterVersion >= LOWEST_VERSION) return null;
  if (format >= LOWEST_VERSION) {
    return (
      `${dataDir} has an unfinished upgrade from cluster version ${clusterVersion}. To finish it, stop the nodes that ` +
      'still run the old version, and start them and this node with --upgrade-data. If they must keep serving, ' +
      'start this node with 0.11.0 instead. See docs/operate/upgrade.md'
    );
  }
  if (!isOfFormat1(identity)) return belowLowestReason(dataDir, clusterVersion);
  // No later release works beside 0.1.0, so there is no way without downtime.
  return (
    `${dataDir} comes from release 0.1.0. Stop all nodes, copy their data directories, and start them with ` +
    '--upgrade-data (CAIRN_UPGRADE_DATA=true), which cannot be undone. See docs/operate/upgrade.md'
  );
}

/** Throws `configuration` if the directory needs `--upgrade-data`, and the flag is not set. */
export function refuseOldDirectory(
  { dataDir, upgradeData }: { readonly dataDir: string; readonly upgradeData?: boolean },
  identity: NodeIdentity,
): void {
  const reason = upgradeData === true ? null : outdatedReason(dataDir, identity);
  if (reason !== null) throw new CairnError('configuration', `${reason}. Nothing was changed`);
}

/** Step 1. Returns the identity with which the engine may open. */
export async function raiseDirectory(options: UpgradeOptions, stored: NodeIdentity): Promise<NodeIdentity> {
  const { dataDir, disk, logger } = options;
  if (outdatedReason(dataDir, stored) === null) return stored;
  const converted = isOfFormat1(stored) ? await upgradeFormat1(options, stored) : stored;
  if (bugPlanted('version-format-not-raised')) return converted;
  const identity = { ...converted, format: Math.max(converted.format, LOWEST_VERSION) };
  try {
    // Also after a restart: the process that raised the format may have been killed before that was durable.
    writeIdentity(disk.blocking, dataDir, identity);
  } catch (cause) {
    if (!isOutOfSpace(cause)) throw cause;
    throw new CairnError('disk_full', `${dataDir}: the disk is too full for --upgrade-data; free some space`, {
      cause,
    });
  }
  logger.info(
    { dataDir, format: identity.format },
    'the data format was raised; keep --upgrade-data until this node is ready',
  );
  return identity;
}
