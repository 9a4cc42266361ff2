import { CairnError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import {
  FEATURE_VERSIONS,
  LOWEST_VERSION,
  UNNAMED_VERSION,
  type Feature,
  type Features,
} from '../../../base/versions.ts';
import { isOutOfSpace, type SyncDisk } from '../../../ports/disk.ts';
import { atVersion, changeIdentity, type NodeIdentity } from './node-identity.ts';

export interface ClusterVersionOptions {
  readonly identity: Pick<NodeIdentity, 'nodeId' | 'format' | 'clusterVersion'>;
  /** The highest version that this node can run. */
  readonly highest: number;
  readonly disk: SyncDisk;
  readonly dataDir: string;
  readonly logger: Logger;
}

/**
 * The cluster version as this node knows it (base/versions.ts). It may be behind the cluster's.
 *
 * identity.json keeps two numbers. `format` keeps older releases out of the directory, and rises
 * first, in `prepare`. `clusterVersion` follows when the cluster map has the version. So a node
 * that starts knows its version before it has applied the end of its log, or if its copy of the map
 * is damaged. A directory that `--upgrade-data` raises runs at the lowest version before the map has it
 * (server/node/upgrade-data.ts).
 */
export class ClusterVersion implements Features {
  readonly highest: number;
  readonly #options: ClusterVersionOptions;
  #known: number;
  #format: number;

  constructor(options: ClusterVersionOptions) {
    this.#options = options;
    this.highest = options.highest;
    this.#known = options.identity.clusterVersion ?? UNNAMED_VERSION;
    this.#format = options.identity.format;
  }

  get current(): number {
    return Math.max(this.#known, LOWEST_VERSION);
  }

  /** True until the map has the version to which `--upgrade-data` raises this node. */
  get isRaising(): boolean {
    return this.#known < LOWEST_VERSION;
  }

  has(feature: Feature): boolean {
    return (bugPlanted('version-features-at-once') ? this.highest : this.current) >= FEATURE_VERSIONS[feature];
  }

  /** Why a node that can run no more than `highest` can't be in this cluster, or null. */
  tooOldReason(nodeId: string, highest: number): string | null {
    if (highest >= this.current) return null;
    const problem = `every node needs a release that can run cluster version ${this.current}`;
    return `${problem}, but node "${nodeId}" can run ${highest} at most: start it with a newer release`;
  }

  /**
   * Step 3 of an upgrade: durably keeps older releases out of this directory. Throws
   * `upgrade_refused`.
   */
  prepare(version: number): void {
    const { identity, logger } = this.#options;
    if (version > this.highest)
      throw new CairnError(
        'upgrade_refused',
        `this node's release supports cluster versions only up to ${this.highest}; install a newer release`,
      );
    if (version <= this.#format) return;
    if (!this.#store((stored) => ({ ...stored, format: version })))
      throw new CairnError('upgrade_refused', 'its disk is full');
    logger.info(
      { format: version },
      'the data format was raised for a cluster upgrade, ' +
        `so older releases can't open the data directory of node ${identity.nodeId} any more`,
    );
  }

  /** Called when the cluster map contains this version. */
  learn(version: number): void {
    if (version <= this.#known || version < LOWEST_VERSION) return;
    this.#known = version;
    const format = Math.max(this.#format, version);
    // If the disk is full, the next start learns the version from the map again.
    this.#store((stored) => ({ ...stored, format, clusterVersion: version }));
    this.#options.logger.info({ clusterVersion: version }, 'the cluster version was raised');
  }

  /**
   * A new cluster begins at the lowest version of its initial members. Each initial member makes
   * its directory at its highest version, and calls this when it first meets another one. No
   * initial member takes part before it has met all others, so they agree before the first row is
   * written. False if the disk is full.
   */
  meetInitialMember(version: number): boolean {
    if (version >= this.current || bugPlanted('version-founder-ignored')) return true;
    if (!this.#store((stored) => atVersion(stored, version))) return false;
    this.#known = version;
    this.#options.logger.info(
      { clusterVersion: version },
      'the new cluster starts at a lower cluster version, because a node runs an older release',
    );
    return true;
  }

  /** False if the disk is full. */
  #store(change: (stored: NodeIdentity) => NodeIdentity): boolean {
    const { disk, dataDir } = this.#options;
    try {
      this.#format = changeIdentity(disk, dataDir, change).format;
      return true;
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
      return false;
    }
  }
}
