import type { Principal } from '../../base/principal.ts';
import type { Revision } from '../../base/times.ts';
import { defineSetting, type SettingDefinition, type Versioned } from '../../replication/cluster/settings.ts';
import type { SinkSpec } from '../../ports/sink.ts';
import { isSinkSpec } from './sinks/sink-spec.ts';

export const MAX_FEEDS = 32;
export const DEFAULT_BATCH_BYTES: number = 64 << 10;
/** This is also the default for file sinks, where smaller batches would create thousands of files per minute. */
export const MAX_BATCH_BYTES: number = 4 << 20;
export const FEED_NAME: RegExp = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;

/** Where a run begins. With neither member, a new feed begins now. */
export interface FeedStart {
  /** The run delivers the changes above this revision. */
  readonly since?: Revision | undefined;
  /** The run begins with the state of the keys. */
  readonly initial?: boolean | undefined;
}

/** A request to create or update a feed. An update keeps the members that the request omits. */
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
  /** Null if a user has paused the feed. */
  readonly error: string | null;
}

export interface Feed {
  readonly name: string;
  /** A random id that distinguishes the feed from earlier feeds of the same name. */
  readonly id: string;
  /** A random id that changes with each edit by a user. The job owner may halt only the version that it has run. */
  readonly version: string;
  readonly prefix: string;
  readonly filter: string | null;
  readonly prev: boolean;
  readonly keysOnly: boolean;
  readonly maxBytes: number;
  /** Contains secrets, so responses must use `showSink`. */
  readonly sink: SinkSpec;
  /** The user whose rights apply to the feed. Null if the feed was created while the cluster had no users. */
  readonly user: Principal | null;
  /**
   * If `user` has roles from the claim of a token: that token, and whether the cluster stored the user
   * at that time.
   */
  readonly claim?: { readonly tokenId: string; readonly wasUserStored: boolean } | undefined;
  /** The start options with which the feed was created. An update may repeat them, but not change them. */
  readonly asked: { readonly since: Revision | null; readonly initial: boolean };
  /** Counts from 1, and rises with each replay. */
  readonly run: number;
  /** The run delivers the changes above this revision. With `initial`, it first delivers the state at this revision. */
  readonly from: Revision;
  readonly initial: boolean;
  readonly halt: Halt | null;
}

export interface FeedDefinitions extends Versioned {
  /** In the order of their names. */
  readonly feeds: readonly Feed[];
}

/** Backups omit this setting: it contains secrets, and a restored copy must not deliver to the original's sinks. */
export const FEED_DEFINITIONS: SettingDefinition<FeedDefinitions> = defineSetting<FeedDefinitions>({
  name: 'feeds',
  expected: 'the definitions of feeds',
  isValid: ({ feeds }) => feeds.every(isFeed),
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

/** Returns the definitions with the named feed added or replaced, or removed if `feed` is null. */
export function withFeed(definitions: FeedDefinitions | null, name: string, feed: Feed | null): { feeds: Feed[] } {
  const others = definitions?.feeds.filter((each) => each.name !== name) ?? [];
  return { feeds: feed === null ? others : [...others, feed].sort((a, b) => (a.name < b.name ? -1 : 1)) };
}
