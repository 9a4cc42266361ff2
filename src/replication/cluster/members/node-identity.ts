import { CairnError, CorruptionError } from '../../../base/errors.ts';
import { revisionAtMs, type Revision } from '../../../base/times.ts';
import { HIGHEST_VERSION, opensDirectoryFormat } from '../../../base/versions.ts';
import { readKeptJson, readKeptOrRecall, replaceKeptJson } from '../../../encoding/codec/kept-json.ts';
import type { Clock } from '../../../ports/clock.ts';
import { randomHex, type Random } from '../../../ports/random.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import type { Member } from './members.ts';
import type { PreparedSplit } from './split-state.ts';

/**
 * The identity of a data directory, in `<data-dir>/identity.json`: one line of JSON, then the
 * CRC32C of that line in hex. It is the first file of a new directory, and is written again when
 * engine and log exist, and when the cluster version or the keys in use change.
 */
export interface NodeIdentity {
  /** Says which releases may open the directory: see `opensDirectoryFormat`. */
  readonly format: number;
  /** The cluster version that the node knows. Absent in a directory of release 0.1.1 or earlier. */
  readonly clusterVersion?: number;
  readonly nodeId: string;
  /** 32 hex digits. */
  readonly clusterId: string;
  /** 32 hex digits, made with the directory. After its disk was wiped, a node has another one. */
  readonly incarnation: string;
  /** The wall clock when the directory was made. Absent if an earlier version has made it. */
  readonly createdAt?: Revision;
  readonly partitions: number;
  /** This founder has computed its count, so the first cluster map turns automatic splits on (founding-count.ts). */
  readonly hasAutomaticCount?: true;
  /** The partition count with which the cluster began. Absent until its first split. */
  readonly foundingPartitions?: number;
  /** A split that this node has prepared, and has not finished or undone. */
  readonly split?: PreparedSplit;
  readonly replicationFactor: number;
  /** The founders of the cluster. Empty in a directory that joined later. */
  readonly members: readonly string[];
  /**
   * Other nodes and their addresses when the directory was made. Used until there is a cluster map.
   */
  readonly contacts?: readonly Contact[];
  /** Addresses that the cluster had left when the node joined (copies/relocation.ts). */
  readonly formerAddresses?: readonly Member[];
  /** The epoch of the cluster map when the node joined. Absent on a founder. */
  readonly mapEpoch?: number;
  /**
   * The id of the log that belongs to the directory, in hex. '' until engine and log exist; nothing
   * was acknowledged before that.
   */
  readonly logId: string;
  /**
   * The names of all encryption keys that files may use, plus `plain` if a file may be unencrypted
   * (node/keys-in-use.ts). Absent in a directory that was never encrypted.
   */
  readonly keysInUse?: readonly string[];
  /** Set if the cluster was created as a mirror. The setting `mirror` takes precedence once it exists. */
  readonly mirror?: FoundedMirror;
}

export interface FoundedMirror {
  readonly prefixes: readonly string[];
  readonly isStandby: boolean;
}

export interface Contact extends Member {
  /** '' when it is not known. */
  readonly incarnation: string;
}

export const IDENTITY_FILE = 'identity.json';

export interface IdentityOptions {
  readonly nodeId: string;
  /** 0 if not configured. */
  readonly partitions: number;
  readonly replicationFactor: number;
  /** Only for a new directory. By default it has this node alone and a random id. */
  readonly members?: readonly string[];
  readonly clusterId?: string;
  readonly contacts?: readonly Contact[];
  readonly mirror?: FoundedMirror;
  /** The highest cluster version that the node can run. Default: that of this release. */
  readonly highestVersion?: number;
}

/** The count that stands for a missing `--partitions` in the cluster id. Stored ids depend on it. */
export const PARTITIONS_IN_DEFAULT_ID = 64;
export const DEFAULT_REPLICATION_FACTOR = 3;

/**
 * Null if the directory holds no identity yet. Throws if its format, node or fixed settings differ.
 */
export function readIdentity(disk: SyncDisk, directory: string, options: IdentityOptions): NodeIdentity | null {
  const identity = readKeptJson(disk, `${directory}/${IDENTITY_FILE}`) as NodeIdentity | null;
  if (identity === null) return null;
  const { highestVersion = HIGHEST_VERSION } = options;
  if (!opensDirectoryFormat(identity.format, highestVersion)) {
    throw new CairnError(
      'configuration',
      `${directory} has data format ${identity.format}; this version reads formats up to ${highestVersion}. ` +
        'Start it with the newer version that wrote it.',
    );
  }
  if (identity.nodeId !== options.nodeId) {
    throw new CairnError(
      'configuration',
      `${directory} belongs to node "${identity.nodeId}", not "${options.nodeId}": set --node-id or another --data-dir`,
    );
  }
  if (options.members !== undefined && options.members.join() !== identity.members.join()) {
    throw new CairnError(
      'configuration',
      `--cluster: ${directory} belongs to a cluster of ${identity.members.join(', ')}, found ${options.members.join(', ')}`,
    );
  }
  // The directory has joined no cluster yet. That cluster will decide the settings below.
  if (identity.clusterId === '') return identity;
  if (!acceptsPartitionsOption(identity, options.partitions)) {
    throw new CairnError(
      'configuration',
      `--partitions ${options.partitions}: ${directory} has ${identity.partitions} ` +
        `${identity.partitions === 1 ? 'partition' : 'partitions'}; omit the option, ` +
        'and use `cairn cluster split` to get more partitions',
    );
  }
  refuseChange('replication-factor', identity.replicationFactor, options.replicationFactor, directory);
  return identity;
}

type PartitionCounts = Pick<NodeIdentity, 'partitions' | 'foundingPartitions'>;

export function foundingPartitionsOf(counts: PartitionCounts): number {
  return counts.foundingPartitions ?? counts.partitions;
}

/** A split does not change the options of its nodes, so `--partitions` may be any count that the cluster has passed. */
export function acceptsPartitionsOption(cluster: PartitionCounts, configured: number): boolean {
  return configured === 0 || (configured >= foundingPartitionsOf(cluster) && configured <= cluster.partitions);
}

function refuseChange(flag: string, stored: number, configured: number, directory: string): void {
  if (configured === 0 || configured === stored) return;
  throw new CairnError(
    'configuration',
    `--${flag} ${configured}: ${directory} was created with ${stored}, which cannot be changed; omit the option`,
  );
}

/** A new directory starts at the highest version, and adopts its cluster's version before it stores any data. */
export function createIdentity(options: IdentityOptions, random: Random, clock: Pick<Clock, 'wallMs'>): NodeIdentity {
  const { highestVersion = HIGHEST_VERSION } = options;
  return {
    format: highestVersion,
    clusterVersion: highestVersion,
    nodeId: options.nodeId,
    clusterId: options.clusterId ?? randomHex(random, 16),
    incarnation: randomHex(random, 16),
    createdAt: revisionAtMs(clock.wallMs()),
    partitions: options.partitions === 0 ? PARTITIONS_IN_DEFAULT_ID : options.partitions,
    replicationFactor: options.replicationFactor === 0 ? DEFAULT_REPLICATION_FACTOR : options.replicationFactor,
    members: options.members ?? [options.nodeId],
    contacts: options.contacts ?? [],
    logId: '',
    ...(options.mirror && { mirror: options.mirror }),
  };
}

/** The identity of a directory without data, in a cluster of this version. */
export function atVersion(identity: NodeIdentity, version: number): NodeIdentity {
  return { ...identity, format: version, clusterVersion: version };
}

/** Writes the identity durably and in one step. */
export function writeIdentity(disk: SyncDisk, directory: string, identity: NodeIdentity): void {
  replaceKeptJson(disk, `${directory}/${IDENTITY_FILE}`, identity);
}

/** Replaces the stored identity by the result of `change`, and returns that. */
export function changeIdentity(
  disk: SyncDisk,
  directory: string,
  change: (stored: NodeIdentity) => NodeIdentity,
): NodeIdentity {
  const path = `${directory}/${IDENTITY_FILE}`;
  const stored = readKeptOrRecall(disk, path) as NodeIdentity | null;
  if (stored === null) throw new CorruptionError(path, 'the identity of a running node', 'no file');
  const changed = change(stored);
  writeIdentity(disk, directory, changed);
  return changed;
}
