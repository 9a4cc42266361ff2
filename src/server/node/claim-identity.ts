import { createHash } from 'node:crypto';
import { CairnError, CorruptionError } from '../../base/errors.ts';
import { HIGHEST_VERSION } from '../../base/versions.ts';
import type { KeyList } from '../../encoding/codec/encryption-keys.ts';
import type { PeerAddress } from '../../replication/peers/handshake.ts';
import { CURRENT_NAME, CURRENT_TEMPORARY_NAME, parseManifestName } from '../../storage/engine/manifest/format.ts';
import { withAutomaticCount } from '../../replication/cluster/members/founding-count.ts';
import {
  joinCluster,
  JoinNotAccepted,
  type JoinClusterOptions,
} from '../../replication/cluster/members/join-cluster.ts';
import type { Member } from '../../replication/cluster/members/members.ts';
import {
  createIdentity,
  DEFAULT_REPLICATION_FACTOR,
  IDENTITY_FILE,
  PARTITIONS_IN_DEFAULT_ID,
  readIdentity,
  writeIdentity,
  type Contact,
  type IdentityOptions,
  type NodeIdentity,
} from '../../replication/cluster/members/node-identity.ts';
import type { MirrorFrom } from '../../streams/mirror/link.ts';
import type { SyncDisk } from '../../ports/disk.ts';
import { withRemedy } from './damage-remedy.ts';
import { refuseMissingKeys } from './keys-in-use.ts';
import { refuseOldDirectory } from './upgrade-data.ts';

/** The options that say which node this is, and in which cluster. */
export interface BootstrapOptions {
  readonly nodeId: string;
  /** The failure domain of this node; '' or absent for none. */
  readonly zone?: string;
  readonly dataDir: string;
  /** 0 means the count that the data directory has. A new cluster then chooses its count, and splits by itself. */
  readonly partitions: number;
  readonly replicationFactor: number;
  /** The initial members of a new cluster, including this node. Empty for a single node. */
  readonly cluster: readonly Member[];
  /** Any nodes of the running cluster that a new directory joins; empty: none. */
  readonly join: readonly PeerAddress[];
  /** The highest cluster version that this node can run. Tests of upgrades set it. */
  readonly highestVersion?: number;
  /** The operator has stopped all nodes, and wants a directory below the lowest cluster version raised. */
  readonly upgradeData?: boolean;
  /** The keys for encryption at rest. Absent: new files are plain, and only plain ones can be read. */
  readonly encryptionKeys?: KeyList | undefined;
  /** If this is set, a new cluster becomes a mirror. */
  readonly mirrorFrom?: Pick<MirrorFrom, 'prefixes' | 'standby'> | undefined;
}

export interface ClaimOptions
  extends
    BootstrapOptions,
    Pick<JoinClusterOptions, 'own' | 'disk' | 'network' | 'clock' | 'random' | 'logger' | 'stopSignal'> {}

/** The folders of a data directory. The first start makes them. */
export const STORAGE_DIRECTORIES = ['log', 'tables'];

/**
 * The identity in the data directory, or null. Throws if it is that of another node or cluster, of
 * another format, or if a key of the directory is missing. Changes nothing.
 */
export function readCheckedIdentity(disk: SyncDisk, options: BootstrapOptions): NodeIdentity | null {
  try {
    const identity = readIdentity(disk, options.dataDir, identityOptions(options));
    if (identity === null) return null;
    refuseOldDirectory(options, identity);
    refuseMissingKeys(options.dataDir, identity, options.encryptionKeys);
    return identity;
  } catch (error) {
    throw withRemedy(error, options.dataDir);
  }
}

/**
 * Returns the identity in the data directory. A new directory gets one: that of a new cluster, or
 * of the running one that it joins. Removes what an interrupted first start has left. `beforeFoundingAlone` may reject.
 */
export async function claimIdentity(
  options: ClaimOptions,
  beforeFoundingAlone: () => Promise<void>,
): Promise<NodeIdentity> {
  const { dataDir, disk, join } = options;
  let known = readCheckedIdentity(disk, options);
  if (join.length > 0 && (known === null || known.clusterId === '')) {
    if (options.own.port === 0) {
      throw new CairnError(
        'configuration',
        '--join: the other nodes need a fixed --peer-port; choose a port other than 0',
      );
    }
    await joinCluster({ ...options, addresses: join, known });
    known = readCheckedIdentity(disk, options);
  }
  if (known?.clusterId === '') {
    throw new CairnError('configuration', `${dataDir} has not finished joining a cluster: start it with --join`);
  }
  if (known !== null && known.logId !== '') return known;
  removeLeftovers(disk, dataDir, known);
  const identity = known ?? founderIdentity(options);
  if (identity.members.length === 1) await beforeFoundingAlone();
  if (known === null) writeIdentity(disk, dataDir, identity);
  return identity;
}

/**
 * A removed founder that starts with an empty directory and its old `--cluster` gets a founder's identity, which its
 * cluster rejects. Returns whether that unused directory has joined as a new member. The next opening then resets its
 * storage. A cluster that still has a member of this name refuses, and the directory stays as it is.
 */
export async function joinInsteadOfFounding(options: ClaimOptions): Promise<boolean> {
  const { hasAutomaticCount: _, mirror: __, ...founder } = readCheckedIdentity(options.disk, options)!;
  // The new id is derived from the old id, so that an interrupted attempt can be repeated.
  const incarnation = createHash('sha256').update(founder.incarnation).digest('hex').slice(0, 32);
  const known = { ...founder, incarnation, members: [], logId: '' };
  try {
    await joinCluster({ ...options, addresses: options.join, known });
    return true;
  } catch (error) {
    if (!(error instanceof JoinNotAccepted)) throw error;
    const text = 'this node cannot join, and waits for the initial members instead; restart it to try the join again';
    options.logger.warn({ reason: error.message }, text);
    return false;
  }
}

function founderIdentity(options: ClaimOptions): NodeIdentity {
  const identity = createIdentity(identityOptions(options), options.random, options.clock);
  return options.partitions === 0 ? withAutomaticCount(identity) : identity;
}

/** The nodes that this one was told of, by --cluster or when it joined. */
export function contactsOf(
  { cluster, dataDir }: BootstrapOptions,
  { contacts, members }: NodeIdentity,
): readonly Contact[] {
  if (cluster.length > 0) return cluster.map(asContact);
  if (members.length > 1 && (contacts ?? []).length === 0) {
    const names = members.join(', ');
    throw new CairnError(
      'configuration',
      `${dataDir} belongs to a cluster of ${names}: name them with --cluster, as NAME=HOST:PORT for each node`,
    );
  }
  return contacts ?? [];
}

function identityOptions({ cluster, ...options }: BootstrapOptions): IdentityOptions {
  const { nodeId, partitions, replicationFactor, highestVersion = HIGHEST_VERSION, mirrorFrom } = options;
  const mirror = mirrorFrom && { prefixes: mirrorFrom.prefixes, isStandby: mirrorFrom.standby !== '' };
  const own = { nodeId, partitions, replicationFactor, highestVersion, ...(mirror && { mirror }) };
  if (cluster.length === 0) return own;
  const members = cluster.map((member) => member.nodeId);
  return { ...own, members, clusterId: clusterIdOf({ cluster, ...options }), contacts: cluster.map(asContact) };
}

/**
 * The same on all nodes that are given the same members, partitions and replication factor. Nodes
 * with other options refuse each other. All releases must compute the same id, whatever their default count is.
 */
export function clusterIdOf({ cluster, partitions, replicationFactor, mirrorFrom }: BootstrapOptions): string {
  const members = cluster.map(({ nodeId, host, port }) => `${nodeId}=${host}:${port}`).join(',');
  const count = partitions || PARTITIONS_IN_DEFAULT_ID;
  const text = `${members} ${count} ${replicationFactor || DEFAULT_REPLICATION_FACTOR}`;
  // A founder without --mirror-from would take writes in the partitions that it leads.
  const role = mirrorFrom === undefined ? '' : ` mirror ${JSON.stringify(mirrorFrom.prefixes)}`;
  return createHash('sha256')
    .update(text + role)
    .digest('hex')
    .slice(0, 32);
}

function asContact(member: Member): Contact {
  return { ...member, incarnation: '' };
}

function removeLeftovers(disk: SyncDisk, dataDir: string, known: NodeIdentity | null): void {
  const leftovers = STORAGE_DIRECTORIES.flatMap((name) => filesIn(disk, `${dataDir}/${name}`)).concat(
    filesIn(disk, dataDir).filter((path) => isManifestFile(path.slice(dataDir.length + 1))),
  );
  if (known === null && leftovers.length > 0) {
    throw new CorruptionError(
      `${dataDir}/${IDENTITY_FILE}`,
      `an identity file, because the directory contains ${leftovers[0]}`,
      'no file',
      'Put the file back, replace this node, or restore a backup',
    );
  }
  for (const path of leftovers) disk.remove(path);
}

function filesIn(disk: SyncDisk, directory: string): string[] {
  return disk.exists(directory) ? disk.list(directory).map((name) => `${directory}/${name}`) : [];
}

function isManifestFile(name: string): boolean {
  return name === CURRENT_NAME || name === CURRENT_TEMPORARY_NAME || parseManifestName(name) !== null;
}
