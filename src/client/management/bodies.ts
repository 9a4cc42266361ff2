// The JSON bodies of the requests and responses in calls.ts. Types that the node uses too are in base/*-json.ts.

import type { HistorySample, NodeAnswers } from '../../base/cluster-json.ts';
import type { Violation } from '../../base/errors.ts';
import type { FeedDefinitionJson } from '../../base/feed-json.ts';
import type { IndexJson } from '../../base/query-json.ts';
import type { Role } from '../../base/roles.ts';
import type { SseSettings } from '../../base/s3-encryption.ts';

export interface List<Item> {
  readonly items: readonly Item[];
}

export interface NodeChange {
  readonly id: string;
  readonly state?: 'active' | 'draining';
  readonly weight?: number;
}

/** A sample of one node, or the combined sample of several nodes, in which any value may be missing. */
export type Sample = HistorySample<number | null>;
export type NodeSamples = { readonly samples: readonly Sample[] };
export type ClusterSamples = NodeAnswers<NodeSamples & { readonly nodeId: string }>;

export interface Session {
  /** Whether authentication is on in the cluster. */
  readonly enabled: boolean;
  /** Whether this node requires authentication. A node that other machines can reach requires it from its start. */
  readonly required: boolean;
  /** Whether users exist. If so, only users may manage access and backups, even while authentication is off. */
  readonly initialized: boolean;
  /** Rises with each change of users, roles, tokens or `enabled`. */
  readonly epoch: number;
  readonly user: string | null;
  /** What the user may do. Absent if the user may do everything. */
  readonly allow?: readonly SessionRule[];
}

export interface SessionRule {
  readonly prefix?: string;
  readonly key?: string;
  readonly rights?: readonly string[];
  readonly cluster?: readonly string[];
}

export interface Login {
  readonly user: string;
  readonly password: string;
  /** Makes the node put the token into a cookie. */
  readonly cookie?: true;
}

export interface User {
  readonly name: string;
  readonly roles: readonly string[];
  readonly hasPassword: boolean;
}

export interface Token {
  readonly id: string;
  readonly user: string;
  readonly note: string;
  readonly createdAt: string;
  readonly expiresAt: string;
  /** Nodes of earlier releases omit the state. */
  readonly state?: 'valid' | 'expired' | 'revoked';
}

export type AccessEntries = { users: User; roles: Role; tokens: Token };
export type AccessKind = keyof AccessEntries;

export interface AccessList<Kind extends AccessKind> extends List<AccessEntries[Kind]> {
  /** The ETag of each user or role, by name. */
  readonly etags?: Readonly<Record<string, string>>;
}

export interface AccessChange {
  /** The nodes that have not confirmed the change. */
  readonly pending?: readonly string[];
}

export interface UserChange {
  readonly roles?: readonly string[] | undefined;
  readonly password?: string | { readonly hash: string } | undefined;
  readonly currentPassword?: string | undefined;
}

export interface TokenRequest {
  readonly user: string | undefined;
  readonly note: string | undefined;
  /** How long the token is valid, in seconds. */
  readonly ttl: number;
}

/** The only response that contains the token itself. */
export interface NewToken extends AccessChange, Pick<Token, 'id' | 'user' | 'expiresAt'> {
  readonly token: string;
}

export interface RightQuestion {
  /** The default is the caller. */
  readonly user?: string | undefined;
  readonly right: string;
  readonly key?: string | undefined;
  readonly prefix?: string | undefined;
}

export type SchemaMode = 'enforce' | 'warn';

export interface SchemaEntry {
  readonly prefix: string;
  readonly version: number;
  readonly mode: SchemaMode;
  readonly schemaVersion?: number | undefined;
  /** A pattern of the schema that matches other strings than its author meant. */
  readonly warning?: string | undefined;
  readonly schema: unknown;
}

export interface SchemaChange {
  /** The keywords of the schema that Cairn does not check. */
  readonly unchecked?: readonly string[];
  /** The partitions that have not confirmed the change. */
  readonly pending?: readonly number[];
}

export type StoredSchema = SchemaChange & Pick<SchemaEntry, 'version' | 'mode' | 'schemaVersion'>;

/** A stored value that violates a schema. */
export interface InvalidValue {
  readonly key?: string;
  readonly keyBase64?: string;
  readonly violations: readonly Violation[];
}

export interface SchemaReport extends List<InvalidValue>, Pick<SchemaChange, 'unchecked'> {
  readonly checked: number;
  /** The number of invalid values. `items` has the first 100. */
  readonly count: number;
}

export type IndexList = List<IndexJson>;

/** The state of the backup, and the plan that it was started with. Without a backup only `address` is present. */
export interface Backup extends SseSettings {
  readonly address: string | null;
  readonly state?: 'starting' | 'copying' | 'following' | 'trouble';
  readonly restorableUntil?: string | null;
  readonly copiedKeys?: number;
  readonly trouble?: string | null;
  readonly endpoint?: string;
  readonly keep?: string;
  readonly baseEverySeconds?: number;
  /** The node that runs the backup. */
  readonly node?: string | null;
  /** The id of the encryption key, or `plain`. Absent means plain. */
  readonly key?: string;
  readonly warning?: string;
}

/** The nodes take missing members from the running backup, or else from their defaults and their environment. */
export interface BackupPlan extends SseSettings {
  readonly address: string;
  readonly keep?: string | undefined;
  readonly baseEvery?: string | undefined;
  readonly key?: string | undefined;
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
  readonly addressing?: string | undefined;
  readonly accessKeyId?: string | undefined;
  readonly secretAccessKey?: string | undefined;
}

/** Has the filter as JSON text, so that its numbers keep every digit. */
export type WithFilterText<T> = Omit<T, 'filter'> & { readonly filter: string | undefined };
export type FeedDefinition = WithFilterText<FeedDefinitionJson>;
export type FeedChange = { readonly [Member in keyof FeedDefinition]?: FeedDefinition[Member] | undefined };
