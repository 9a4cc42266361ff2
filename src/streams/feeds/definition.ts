import { successorOfPrefix, type KeyRange } from '../../base/key-ranges.js';
import type { Principal } from '../../base/principal.js';
import type { Revision } from '../../base/times.js';
import { defineSetting, type SettingDefinition, type Versioned } from '../../replication/cluster/settings.js';
import type { SinkSpec } from '../../ports/sink.js';
import { isSinkSpec } from './sinks/sink-spec.js';

export const MAX_FEEDS = 32;
export const DEFAULT_BATCH_BYTES: number = 64 << 10;
/** Also the default for files, of which smaller batches would make thousands in a minute. */
export const MAX_BATCH_BYTES: number = 4 << 20;
export const FEED_NAME: RegExp = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;

/** Where a run begins. With neither member, a new feed begins now. */
export interface FeedStart {
  /** The run delivers the changes above this revision. */
  readonly since?: Revision | undefined;
  /** The run begins with the state of the keys. */
  readonly initial?: boolean | undefined;
}

/** What a user says about a feed. If the feed exists, a member that is left out stays as it is. */
export interface FeedRequest extends FeedStart {
  readonly prefix?: string | undefined;
  /** Parsed JSON, which `parseSink` checks. */
  readonly sink?: unknown;
  /** JSON text. */
  readonly filter?: string | undefined;
  readonly prev?: boolean | undefined;
  readonly keysOnly?: boolean | undefined;
  readonly maxBytes?: number | undefined;
}

/** Why a feed delivers nothing until it is resumed. */
export interface Halt {
  readonly state: 'paused' | 'lost';
  /** Null if a user has paused it. */
  readonly error: string | null;
}

export interface Feed {
  readonly name: string;
  /** Random. It tells the feed from earlier ones of the same name. */
  readonly id: string;
  /** Random, and new with each change by a user. An owner halts only the version that it ran. */
  readonly version: string;
  readonly prefix: string;
  readonly filter: string | null;
  readonly prev: boolean;
  readonly keysOnly: boolean;
  readonly maxBytes: number;
  /** Has secrets. */
  readonly sink: SinkSpec;
  /** As whom it reads. Null if it was made while the cluster had no users. */
  readonly user: Principal | null;
  /**
   * If `user` has roles from the claim of a token: that token, and whether the cluster stored the user
   * at that time. Earlier releases keep this member and ignore it.
   */
  readonly claim?: { readonly tokenId: string; readonly wasUserStored: boolean } | undefined;
  /** What its first request said. A later one may repeat that. */
  readonly asked: { readonly since: Revision | null; readonly initial: boolean };
  /** Counts from 1, and rises with each replay. */
  readonly run: number;
  /** The run delivers the changes above this revision, and with `initial` first the state at it. */
  readonly from: Revision;
  readonly initial: boolean;
  readonly halt: Halt | null;
}

export interface FeedDefinitions extends Versioned {
  /** In the order of their names. */
  readonly feeds: readonly Feed[];
}

/** No backup has it: it has secrets, and a restored copy must not deliver to the original's sinks. */
export const FEED_DEFINITIONS: SettingDefinition<FeedDefinitions> = defineSetting<FeedDefinitions>({
  name: 'feeds',
  expected: 'the definitions of feeds',
  isValid: ({ feeds }) => feeds.every(isFeed),
  feature: 'feeds',
  backup: false,
});

function isFeed({ name, id, version, prefix, maxBytes, sink, run, from }: Feed): boolean {
  return (
    [name, id, version, prefix].every((each) => typeof each === 'string') &&
    [maxBytes, run, from].every(Number.isSafeInteger) &&
    isSinkSpec(sink)
  );
}

export function feedNamed(definitions: FeedDefinitions | null, name: string): Feed | null {
  return definitions?.feeds.find((feed) => feed.name === name) ?? null;
}

/** The definitions with this feed in place of the one of that name. Null removes it. */
export function withFeed(definitions: FeedDefinitions | null, name: string, feed: Feed | null): { feeds: Feed[] } {
  const others = definitions?.feeds.filter((each) => each.name !== name) ?? [];
  return { feeds: feed === null ? others : [...others, feed].sort((a, b) => (a.name < b.name ? -1 : 1)) };
}

export function rangeOf({ prefix }: Pick<Feed, 'prefix'>): KeyRange {
  const startKey = Buffer.from(prefix);
  return { startKey, endKey: successorOfPrefix(startKey) };
}
