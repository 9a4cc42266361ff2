import { CairnError } from './errors.ts';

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
  /** Releases 0.9.0 to 0.11.0. Data from lower versions still opens (server/node/upgrade-data.ts). */
  20: [],
  21: [
    /** The patch format `update`. An earlier leader would reject it, or take it for a merge patch. */
    'updates',
    /** `append` in a transaction. An earlier leader would reject it as an unknown operation. */
    'appends',
    /** The comparison with a filter. An earlier leader would reject it as an unknown comparison. */
    'filter-compares',
    /** A sort compares long values in full. An earlier node would rank its part of a page by their first 256 bytes. */
    'exact-sorts',
  ],
  22: [
    /** Queries and indexes order times by their instants. An earlier node would write and rank them as text. */
    'ordered-times',
    /** A number in a path selects an element of an array. An earlier node would take it for a name. */
    'array-positions',
    /** An operand of a filter may be an object or an array. An earlier node could not read such a filter. */
    'container-operands',
    /** A start keeps the sector after the log's last record. An earlier start may truncate it, which looks like a loss. */
    'kept-log-end',
    /** `$[]` and `$[name]` in an update. An earlier leader would reject the path as misspelled. */
    'array-filters',
    /** A transaction with an append may have keys without its hash tag. An earlier leader would reject it. */
    'appends-across-tags',
    /** Patches and conditions in a batch. An earlier leader would reject these operations, and write the others. */
    'batch-conditions',
    /** The command `updateOne`. An earlier leader would reject it as an unknown request. */
    'update-one',
  ],
} as const satisfies Readonly<Record<number, readonly string[]>>;

export type Feature = (typeof VERSIONS)[keyof typeof VERSIONS][number];

const NUMBERS = Object.keys(VERSIONS).map(Number);
export const LOWEST_VERSION: number = Math.min(...NUMBERS);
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
  const version: number = FEATURE_VERSIONS[feature];
  const remedy = 'start every node with this release, then run `cairn cluster upgrade`';
  return new CairnError('not_implemented', `${what} needs cluster version ${version}: ${remedy}`);
}

/** Says why this release does not work with a directory or a peer at this version, and names both ways up. */
export function belowLowestReason(subject: string, version: number): string | null {
  if (version >= LOWEST_VERSION) return null;
  return (
    `${subject} is at cluster version ${version}, but this release needs version ${LOWEST_VERSION} or later. ` +
    'To raise the version without downtime, run `cairn cluster upgrade` while all nodes of its cluster run a release ' +
    'from 0.9.0 to 0.11.0. Or stop all those nodes, copy their data directories, ' +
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
