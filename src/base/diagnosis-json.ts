// The JSON of `cairn top`, `cairn slow` and `cairn du`. The node, the command and the console share these types. Bytes
// that are not UTF-8 have a member that ends in `Base64` instead.

import type { NodeAnswers } from './cluster-json.ts';
import type { PlanJson } from './query-json.ts';

export const MAX_LOAD_SECONDS = 60;
export const MAX_LOAD_ENTRIES = 100;
export const MAX_SIZE_GROUPS = 10_000;
export const MAX_LARGEST_VALUES = 1000;

export const LOAD_MEASURES = ['requests', 'bytes', 'conflicts'] as const;
export const LOAD_LISTS = ['users', 'addresses', 'calls', 'prefixes', 'keys'] as const;
export type LoadList = (typeof LOAD_LISTS)[number];

/** Sums over the observed time. */
export type LoadCounts = Readonly<Record<(typeof LOAD_MEASURES)[number], number>>;

export interface LoadEntry extends LoadCounts {
  /** '' for anonymous clients. Without either name, the reader has no right to see the name. */
  readonly name?: string;
  readonly nameBase64?: string;
}

export interface LoadJson
  extends Readonly<Record<LoadList, readonly LoadEntry[]>>, Pick<NodeAnswers<never>, 'unreachable'> {
  readonly seconds: number;
  readonly total: LoadCounts;
  readonly nodes: readonly (LoadCounts & { readonly nodeId: string })[];
}

export interface SlowRequestJson {
  readonly at: string;
  readonly protocol: string;
  readonly kind: string;
  readonly durationMs: number;
  readonly requestId: string;
  /** An HTTP status; `ok` or an error code of another protocol; or `aborted` if the client has given up. */
  readonly status: number | string;
  /** Null if the request has no key, or several. */
  readonly partition: number | null;
  readonly user?: string;
  readonly address?: string;
  /** The key, or the first of several keys. */
  readonly key?: string;
  readonly keyBase64?: string;
  readonly prefix?: string;
  readonly prefixBase64?: string;
  /** What a query had read when it ended. */
  readonly plan?: PlanJson;
  /** True if a member is omitted, because the reader has no right to see it. */
  readonly isRedacted?: true;
}

/** The slow requests of all nodes, newest first. */
export type ClusterSlowRequests = NodeAnswers<SlowRequestJson & { readonly nodeId: string }>;

export interface KeySizes {
  readonly keys: number;
  /** The length of the keys and their values, uncompressed and for one replica. */
  readonly bytes: number;
}

export interface SizesJson {
  readonly total: KeySizes;
  /** The largest group comes first. */
  readonly groups: readonly (KeySizes & { readonly prefix?: string; readonly prefixBase64?: string })[];
  /** The keys without a delimiter after the prefix. */
  readonly ungrouped: KeySizes;
  /** The keys that neither `groups` nor `ungrouped` counts. */
  readonly other: KeySizes;
  /** False if there are too many groups to count all of them. The sizes of `groups` are then lower bounds. */
  readonly isExact: boolean;
  readonly largest: readonly { readonly key?: string; readonly keyBase64?: string; readonly bytes: number }[];
  readonly revision: number;
}

/** A line of a streamed response. The last line has `done`. */
export type SizesLine =
  | { readonly examined: number; readonly estimatedKeys: number; readonly done?: undefined }
  | (SizesJson & { readonly done: true })
  | { readonly done: false; readonly error: { readonly detail: string; readonly status: number } };

/** What a data directory holds. */
export type DiskPart = `${'live' | 'history' | 'index' | 'rememberedResponse' | 'log' | 'ballast' | 'other'}Bytes`;

export interface DiskUsageJson extends Readonly<Record<DiskPart, number>> {
  readonly nodeId: string;
  /** Null if the free space cannot be measured. */
  readonly freeBytes: number | null;
}
