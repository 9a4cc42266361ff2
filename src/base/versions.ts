import { CairnError } from './errors.js';

/**
 * The versions of a cluster, in order. A release runs every version from LOWEST_VERSION to its own
 * HIGHEST_VERSION, which is also the minor version of its protocol between nodes.
 *
 * A cluster is upgraded node by node, so two releases work on the same data, and an operator may
 * want the older one back. Therefore a node writes and sends only what the *cluster version* allows
 * (rule nothing-new-before-the-version). Only `cairn cluster upgrade` raises that
 * (cluster/members/upgrade.ts).
 *
 * A change of a file format, of a row, of a document of the meta group or of the protocol between
 * nodes takes the next number and a feature here, and asks `has` where it writes. The leader asks
 * when it evaluates. Replicas never ask, as they store rows as they are, and readers never ask
 * (rule old-data-always-opens). A released version never changes.
 */
const VERSIONS = {
  /**
   * Release 0.1.1, data format 2: transactions, sessions, idempotency keys, schemas, users and
   * backups.
   *
   * Later releases use the following at this version too, as 0.1.1 does no harm with them:
   * - `previous_in_parts` of a ChangesRequest: it skips the field and sends all previous values,
   *   which the asker accepts.
   * - `roles` beside a forwarded user: it skips the field and judges by the stored roles. So it may
   *   refuse more, and never allows more.
   * - `endpoint` in the progress of a backup, and `highestVersion` in a request to join: it ignores
   *   both members.
   * - The question UPGRADE: it answers `not_implemented`, which means version 5.
   * - `retry` and `may_queue` of a LockRequest: it skips both, and refuses where it could wait. No
   *   partition but the home has a record below version 7.
   * - `createdAt` in identity.json: it keeps members that it does not know.
   * - Table property 12: it skips ids that it does not know, and its own tables get a default.
   * - Table property 13, and index prefixes in a table's Bloom filter: it skips the property, and
   *   the filter still contains every row. Its own tables are read without the prefix filter.
   */
  5: [],
  /**
   * The cluster version is stored: in the map, in identity.json and in the hello.
   */
  6: [
    /**
     * A put, patch or delete claims its idempotency key: the questions WRITE_CLAIM and FIND_RECORD,
     * and the rows `claims/` that count claims. 0.1.1 would count these claims as records, and
     * reach its limit too early.
     */
    'write-claims',
    /** `beganAt` in the first cluster map. 0.1.1 drops it when it removes a node. */
    'store-begin',
    /**
     * `version: 2` and `addressing` in the backup plan. 0.1.1 ignores both, so it might write the
     * same backup to another store, or with other keys.
     */
    'backup-profiles',
    /**
     * Stored users of another issuer whose subject has a space or more than 100 characters. 0.1.1
     * could neither change nor remove them.
     */
    'long-subjects',
    /**
     * The settings `job-owner/`, and the request `lease` of a backup. 0.1.1 runs the backup whenever it leads the
     * meta group, so it would compete with a named owner.
     */
    'job-owners',
  ],
  7: [
    /**
     * A forwarded batch may have keys of several partitions. Earlier releases answer it with
     * `protocol_error`.
     */
    'batches-by-node',
    /** The command DeleteUnchanged, and its answer in idempotency records. */
    'delete-unchanged',
    /**
     * The question COORDINATE: any partition of a transaction may decide it, and then has its
     * idempotency record. 0.1.1 looks for the record in one partition, so it would repeat the
     * transaction.
     */
    'busiest-key-decides',
    /** The RPC CONFIRM_TERMS. Without it, each read passes a ReadIndex round of its group. */
    'pair-reads',
  ],
  8: [
    /**
     * Other nodes are asked to filter and aggregate their partitions. An earlier release would skip
     * the query, and answer with all keys.
     */
    'queries',
    /**
     * Index definitions beside the schemas, and rows in the namespace INDEXES. An earlier release
     * would change values without their rows.
     */
    'indexes',
  ],
  9: [
    /**
     * The zones of nodes and the leader zone in the cluster map. An earlier release would compute
     * another placement from the same map, and move replicas back.
     */
    'zones',
  ],
  10: [
    /**
     * The definitions and checkpoints of feeds in the meta group. An earlier release would neither
     * run them nor keep their history.
     */
    'feeds',
  ],
  /**
   * A node that encrypts its data directory raises its `format` to this version, whatever the
   * cluster version is.
   */
  11: [
    /**
     * `key` in the backup plan. An earlier release would ignore it, and write plain files.
     */
    'encrypted-backups',
  ],
  12: [
    /**
     * The setting `mirror`, rows with the revisions of another cluster, and the rights `mirror` and
     * `standby`. An earlier release would take writes on a mirror, and on a source that was fenced.
     */
    'mirrors',
  ],
  13: [
    /**
     * The setting `timelines`, by which a reader finds out that the data was put back to an older
     * copy. An earlier release would start without beginning a timeline.
     */
    'timelines',
    /**
     * `prefixChange` in the setting `mirror`, and the RPC MIRROR_PREFIXES. An earlier release would
     * serve a prefix whose keys it has deleted.
     */
    'prefix-changes',
    /** `sse` and `sseKmsKeyId` of a backup or a feed. An earlier release would write to S3 without them. */
    's3-encryption',
    /** The request `skip` of the RPC FEEDS. An earlier release would reject it as malformed. */
    'feed-skip',
    /** `headers` in the sink of a feed. An earlier release would send its batches without them. */
    'webhook-headers',
    /** `appends` and `append_replies` of a PeerFrame. An earlier release would skip them, and replicate nothing. */
    'packed-appends',
  ],
  14: [
    /**
     * The etcd keyspace: records with etcd's fields, the namespace ATTACHMENTS, the command `etcd` and the RPCs about
     * the keyspace. An earlier release would reject such a record as damaged. Also the range rules of roles, which it
     * could not evaluate, and `isCascading` in the removal of a role.
     */
    'etcd',
    /** `fields` in the request of a QUERY_STEP. An earlier release would ignore it, and send whole values. */
    'projections',
    /** `union` in the plan of a QUERY_STEP. An earlier release would ignore it, and read only the first index. */
    'index-unions',
    /** Paths such as `$.loc[0]` in a QUERY_STEP, an index or a feed. An earlier release cannot evaluate them. */
    'array-positions',
  ],
  /**
   * Table property 14 and the prefixes of user keys in a table's Bloom filter need no feature. An earlier release skips
   * the property, and the filter still contains every row.
   */
  15: [
    /**
     * The Raft message `damaged`, and the RPC REPAIR. Release 0.4.0 responds to that RPC with `not_implemented`, so the
     * repair asks another replica.
     */
    'table-repair',
    /** The RPC GETS. Without it, each get is forwarded on its own, and the leader confirms the get. */
    'remote-gets',
    /** The RPC ETCD_QUIET and its rows. Without them, no etcd watcher resumes from below the history floor. */
    'etcd-quiet-periods',
    /** Every leader marks the etcd keys that a restore writes, so replicas can keep the counts of ranges current. */
    'etcd-counts',
  ],
  /**
   * Two fields need no feature, because release 0.5.0 skips them. Without `allowance` of a LockRequest, it applies its
   * own lower limits. Without RecordedBatch in an idempotency record, it still does not repeat the batch.
   */
  16: [
    /**
     * `split` and `autoSplit` in the cluster map, seal rows, the RPCs SPLIT and SPLIT_STEP, and a partition count in
     * identity.json that differs from the founding count. An earlier release would write to a sealed partition.
     */
    'splits',
    /** The setting `clock-steps`. An earlier release would ignore it, and convert times differently. */
    'clock-steps',
    /** The lists of nodes in a health report. An earlier release would seem to reach every node. */
    'broken-links',
    /** `expiring_increment` in a transaction. An earlier release would reject it as an unknown operation. */
    'expiring-increments',
  ],
  17: [
    /**
     * A transaction across partitions may have etcd keys. Release 0.5.0 rejects such a transaction before it looks for
     * the idempotency record, so it would reject the retry of a transaction that has committed.
     */
    'etcd-two-phase',
    /** Replicas and leaders are levelled after the walk around the ring. An earlier leader would move them back. */
    'levelling',
    /** The cursor of a query has a checksum that omits the filter. An earlier release would reject that cursor. */
    'position-cursors',
  ],
  /** `isRevoked` of a listed token needs no feature. An earlier release keeps it, and rejects the token by its key. */
  18: [
    /** More than 256 roles. An earlier leader would then reject every change of access, even a revocation. */
    'many-roles',
  ],
  19: [
    /** The first write of a session's slot has a row of its own. An earlier leader would repeat that write. */
    'first-write-rows',
    /** `sizes` in the aggregate of a query step. An earlier release would respond with groups. */
    'key-sizes',
    /** The comparison of a range, and `ranges` in an intent. An earlier leader would let writes into a locked range. */
    'range-compares',
    /**
     * `schemaVersion` in the request `set` of the RPC SCHEMAS. An earlier leader would ignore it, and replace a newer
     * schema. A mirror copies the member at every cluster version, because earlier releases store it too.
     */
    'schema-versions',
  ],
  20: [
    /** Blocks of tables in which large values are compressed one by one. An earlier release would take them for damage. */
    'compressed-values',
    /** Rivals for a range share a primary partition. An earlier leader could commit there beside a retry of the request. */
    'range-rivals',
  ],
} as const satisfies Readonly<Record<number, readonly string[]>>;

export type Feature = (typeof VERSIONS)[keyof typeof VERSIONS][number];

const NUMBERS = Object.keys(VERSIONS).map(Number);
export const LOWEST_VERSION: number = 20;
export const HIGHEST_VERSION: number = Math.max(...NUMBERS);
/** The version of a map, an identity or a hello that names none: that of releases 0.1.0 and 0.1.1. */
export const UNNAMED_VERSION = 5;

/** The version with which each feature begins. */
export const FEATURE_VERSIONS = Object.fromEntries(
  Object.entries(VERSIONS).flatMap(([version, features]) => features.map((feature) => [feature, Number(version)])),
) as Readonly<Record<Feature, number>>;

/**
 * What the cluster version allows. Once a node takes part, a feature that it has never goes away.
 */
export interface Features {
  has(feature: Feature): boolean;
}

export function featuresOf(version: number): Features {
  return { has: (feature) => version >= FEATURE_VERSIONS[feature] };
}

/**
 * Throws `not_implemented` unless the cluster has the feature. `what` names the part of the call
 * that needs it.
 */
export function requireFeature(features: Features, feature: Feature, what: string): void {
  if (!features.has(feature)) throw featureMissing(feature, what);
}

export function featureMissing(feature: Feature, what: string): CairnError {
  const remedy = 'start every node with this release, then run `cairn cluster upgrade`';
  return new CairnError('not_implemented', `${what} needs cluster version ${FEATURE_VERSIONS[feature]}: ${remedy}`);
}

/** Says why this release does not work with a directory or a peer at this version, and names both ways up. */
export function belowLowestReason(subject: string, version: number): string | null {
  if (version >= LOWEST_VERSION) return null;
  return (
    `${subject} is at cluster version ${version}, but this release needs version ${LOWEST_VERSION} or later. ` +
    'To raise the version without downtime, start every node with a release from 0.9.0 to 0.11.0, ' +
    'and run `cairn cluster upgrade`. Or stop all nodes, copy their data directories, ' +
    'and start them with this release and --upgrade-data (CAIRN_UPGRADE_DATA=true). ' +
    'Afterwards no release before 0.9.0 opens the data. See docs/operate/upgrade.md'
  );
}

/**
 * Whether a release can open a directory with this `format` in its identity.json. Formats up to 2 come from before the
 * named versions. Every later format is the version that a release must be able to run.
 */
export function opensDirectoryFormat(format: number, highestVersion: number = HIGHEST_VERSION): boolean {
  return format <= 2 || (format > UNNAMED_VERSION && format <= highestVersion);
}

/**
 * The formats that each kind of file has had since release 0.1.1. Its reader accepts all of
 * them (rule old-data-always-opens), so a file only changes when it is written anyway. Formats are
 * added and never removed.
 */
const FILE_FORMATS = { log: [2, 3], table: [1, 2], manifest: [1, 2], snapshot: [2] } as const;

export type FileKind = keyof typeof FILE_FORMATS;

export function readsFormat(kind: FileKind, format: number): boolean {
  return (FILE_FORMATS[kind] as readonly number[]).includes(format);
}

/** Lists the readable formats for an error message: `1`, or `1 or 2`. */
export function formatsText(kind: FileKind): string {
  return FILE_FORMATS[kind].join(' or ');
}
