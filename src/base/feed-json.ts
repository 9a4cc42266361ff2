// The JSON of the calls for feeds. The node, the command line and the console share these types.
// docs/guides/feeds.md says what they mean.

import type { SseSettings } from './s3-encryption.ts';
import type { Filter } from './query-json.ts';

export const FEED_STATES = ['running', 'retrying', 'paused', 'lost'] as const;
export type FeedState = (typeof FEED_STATES)[number];

/** Further headers of a webhook's requests. In an answer each value is `(hidden)`. */
export type HeadersJson = Readonly<Record<string, string>>;

/** A sink as a request names it. It may have secrets. */
export type SinkJson =
  | { readonly type: 'webhook'; readonly url: string; readonly secret?: string; readonly headers?: HeadersJson }
  | { readonly type: 'nats'; readonly url: string; readonly subject: string; readonly token?: string }
  | ({ readonly type: 'files'; readonly address: string } & S3SettingsJson);

/** A missing setting is taken from the environment of the node. */
export interface S3SettingsJson extends SseSettings {
  readonly endpoint?: string;
  readonly region?: string;
  readonly addressing?: 'path' | 'virtual';
  readonly accessKeyId?: string;
  readonly secretAccessKey?: string;
  readonly sessionToken?: string;
}

/** A sink as an answer shows it: without secrets, and without the credentials and the query of a URL. */
export type ShownSinkJson =
  | { readonly type: 'webhook'; readonly url: string; readonly headers?: HeadersJson }
  | { readonly type: 'nats'; readonly url: string; readonly subject: string }
  | ({ readonly type: 'files'; readonly address: string } & Pick<
      S3SettingsJson,
      'endpoint' | 'region' | 'addressing' | keyof SseSettings
    >);

/** Where a feed begins. With neither member, a new feed begins now and a resumed one at its checkpoint. */
export interface FeedStartJson {
  /** The feed delivers the changes after this revision or RFC 3339 time. */
  readonly since?: number | string;
  /** The feed first delivers the current state of its keys. */
  readonly initial?: boolean;
}

/** The body of the `PUT` that creates a feed. In a later `PUT`, a missing member keeps its value. */
export interface FeedDefinitionJson extends FeedStartJson {
  /** `''` selects all keys. */
  readonly prefix: string;
  readonly filter?: Filter;
  readonly sink: SinkJson;
  readonly prev?: boolean;
  readonly keysOnly?: boolean;
  readonly maxBytes?: number;
}

/** The batch that a feed retries. */
export interface FailedBatchJson {
  /** Names the batch in a call of `skip`. */
  readonly id: string;
  readonly firstRevision: number;
  readonly lastRevision: number;
  readonly changes: number;
  readonly bytes: number;
  /** The keys of the first 10 changes. Empty for a caller who may not read the feed's prefix. */
  readonly keys: readonly string[];
}

export interface FeedJson {
  readonly name: string;
  readonly state: FeedState;
  /** The sink has confirmed all changes up to this revision. 0 until it has the whole first state. */
  readonly revision: number;
  /** An upper bound on the age of the changes that the sink has not confirmed. */
  readonly lagSeconds: number;
  /** Why the feed does not run, unless a user has paused it. */
  readonly error?: string;
  /** A pattern or a bound in the filter that selects other values than its author meant. */
  readonly warning?: string;
  readonly failedBatch?: FailedBatchJson;
  /** It is 1 at first, and each replay raises it. */
  readonly run: number;
  readonly prefix: string;
  readonly filter?: Filter;
  readonly sink: ShownSinkJson;
  readonly prev: boolean;
  readonly keysOnly: boolean;
  readonly maxBytes: number;
  /** The user whose rights the feed reads with. Null: it was made without a user. */
  readonly user: string | null;
  /** The node that delivers the feed, or null if that node is unknown. */
  readonly node: string | null;
}

/** The answer to a PUT. */
export interface StoredFeedJson extends FeedJson {
  /** The webhook secret, if Cairn has made it for this call. No other answer has it. */
  readonly secret?: string;
}

export interface FeedListJson {
  /** By name. */
  readonly items: readonly FeedJson[];
  /** The `--feed-allow` of the node that answers. */
  readonly allowed: readonly string[];
}
