// Creates, updates, pauses, resumes and deletes feeds, on any node.
//
// An edit has slow steps, such as taking a timestamp or writing to a bucket. So it is prepared from one version of the
// feed, and stored only if the feed still has that version. Otherwise it is prepared again. Each version is a random
// id, so an edit whose response was lost can tell whether it was stored. A replay therefore increments `run` only once,
// however often its write is retried.
import type { Authenticator } from '../../database/access/authenticator.ts';
import type { Identity } from '../../database/access/identity.ts';
import { invalidRequest, CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import { randomHex } from '../../ports/random.ts';
import type { SinkSpec } from '../../ports/sink.ts';
import { TimestampPins } from '../../database/reads/timestamp-pins.ts';
import { positionOf, type Position } from './checkpoints.ts';
import {
  DEFAULT_BATCH_BYTES,
  feedNamed,
  MAX_BATCH_BYTES,
  MAX_FEEDS,
  withFeed,
  type Feed,
  type FeedDefinitions,
  type FeedRequest,
  type FeedStart,
  FEED_NAME,
} from './definition.ts';
import { isDenial, mustControl, prefixRefusal, readRefusal, userAfter, feedUserOf } from './rights.ts';
import { claimFolder } from './sinks/file-sender.ts';
import { parseSink } from './sinks/sink-spec.ts';
import { requireFilterFeatures } from '../../encoding/json/filter/filter.ts';
import { Matcher } from '../../encoding/json/filter/matcher.ts';
import { parseFilterText } from '../../encoding/json/filter/parse-filter.ts';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.ts';
import type { FeedsContext } from './context.ts';

/** The result of a PUT. */
export interface Stored {
  readonly feed: Feed;
  readonly isNew: boolean;
  /** The secret of a webhook, if this PUT generated it. No later response shows the secret. */
  readonly secret: string | null;
}

/** Pins the history from `since` (by default, now) until the edit is stored. Resolves with the pinned revision. */
type Pin = (since: Revision | undefined) => Promise<Revision>;

const ID_BYTES = 8;
const MAX_ATTEMPTS = 8;
/** Every node keeps the definitions in memory, and each edit writes all of them. */
const MAX_DEFINITIONS_BYTES = 512 << 10;

export class FeedEdits {
  readonly #context: FeedsContext;
  readonly #known: Authenticator;
  readonly #pins: TimestampPins;

  constructor(context: FeedsContext) {
    this.#context = context;
    this.#known = context.access.known;
    this.#pins = new TimestampPins(context);
  }

  async put(by: Identity | null, name: string, request: FeedRequest): Promise<Stored> {
    checkRequest(name, request);
    return this.#edit(name, (before, pin) =>
      before === null ? this.#created(by, name, request, pin) : this.#changed(by, before, request),
    );
  }

  async pause(by: Identity | null, name: string): Promise<Feed> {
    const { feed } = await this.#edit(name, (found) => {
      const before = controlled(by, name, found);
      const halt = { state: 'paused', error: null } as const;
      return Promise.resolve({ feed: before.halt === null ? { ...before, version: this.#newId(), halt } : before });
    });
    return feed;
  }

  /**
   * Pauses the feeds of a deleted user, and removes the roles that they have from a token's claim. The
   * check before each batch misses a user who had only such roles, or whose name is reused at once.
   */
  async pauseOfDeletedUser(user: string): Promise<void> {
    const { definitions, logger } = this.#context;
    const paused = { state: 'paused', error: `its user "${user}" was deleted` } as const;
    const feeds = (await definitions.read())?.feeds ?? [];
    for (const { name } of feeds.filter((feed) => feedUserOf(feed) === user)) {
      await this.#edit(name, (feed) => {
        if (feed === null || feedUserOf(feed) !== user) return Promise.resolve({ feed });
        const halt = feed.halt?.state === 'lost' ? feed.halt : paused;
        return Promise.resolve({ feed: { ...feed, version: this.#newId(), user, claim: undefined, halt } });
      });
      logger.error({ feed: name, reason: paused.error }, 'the feed is paused');
    }
  }

  /** Resuming a running feed also creates a new version, so a feed that waits for a retry retries at once. */
  async resume(by: Identity | null, name: string, start: FeedStart): Promise<Feed> {
    checkStart(start);
    const { since, initial = false } = start;
    const { feed } = await this.#edit(name, async (found, pin) => {
      const before = controlled(by, name, found);
      const resumed = { ...before, version: this.#newId(), ...userAfter(this.#known, by, before), halt: null };
      const refusal = readRefusal(this.#known, resumed);
      if (refusal !== null && isDenial(refusal)) {
        const { revision, stateFrom } = this.#positionOf(before);
        const begin = stateFrom === null ? `since ${revision}` : 'initial';
        // If this feed were deleted first, nothing would retain the history that the new feed needs.
        const remedy =
          'give the user a role with the right to read them, ' +
          `or create another feed with ${begin} and then delete this one`;
        throw new CairnError('feed_refused', `the feed "${name}" cannot read its keys: ${refusal.message}; ${remedy}`);
      }
      checkFits(before, initial);
      if (since !== undefined || initial) {
        return { feed: { ...resumed, run: before.run + 1, from: await pin(since), initial } };
      }
      if (before.halt?.state === 'lost') await pin(this.#positionOf(before).revision);
      return { feed: resumed };
    });
    return feed;
  }

  async delete(by: Identity | null, name: string): Promise<void> {
    await this.#edit(name, (found) => {
      controlled(by, name, found);
      return Promise.resolve({ feed: null });
    });
  }

  async #created(by: Identity | null, name: string, request: FeedRequest, pin: Pin): Promise<Stored> {
    const { prefix, filter = null, prev = false, keysOnly = false, since, initial = false } = request;
    if (prefix === undefined || request.sink === undefined) {
      const missing = prefix === undefined ? 'prefix (an empty prefix selects all keys)' : 'sink';
      throw invalidRequest(`the new feed "${name}" needs a ${missing}`);
    }
    if (filter !== null) requireFilterFeatures(this.#context.features, parseFilterText(filter));
    const refusal = by && prefixRefusal(by, { prefix });
    if (refusal !== null) throw refusal;
    const { spec: sink, newSecret: secret } = this.#parseSink(request.sink, null);
    checkFits({ sink, prev, keysOnly }, initial);
    const { maxBytes = sink.type === 'files' ? MAX_BATCH_BYTES : DEFAULT_BATCH_BYTES } = request;
    const id = this.#newId();
    const feed: Feed = {
      ...{ name, id, version: id, prefix, filter, prev, keysOnly, maxBytes, sink },
      ...userAfter(this.#known, by, { user: null }),
      asked: { since: since ?? null, initial },
      run: 1,
      from: await pin(since),
      initial,
      halt: null,
    };
    await this.#admit(feed);
    return { feed, isNew: true, secret };
  }

  async #changed(by: Identity | null, before: Feed, request: FeedRequest): Promise<Stored> {
    mustControl(by, before);
    checkUnchanged(before, request);
    const { maxBytes = before.maxBytes } = request;
    const kept = { ...before, version: this.#newId(), ...userAfter(this.#known, by, before), maxBytes };
    if (request.sink === undefined) return { feed: kept, isNew: false, secret: null };
    const { spec: sink, newSecret: secret } = this.#parseSink(request.sink, before.sink);
    const feed = { ...kept, sink };
    checkFits(feed, this.#positionOf(before).stateFrom !== null);
    await this.#admit(feed);
    return { feed, isNew: false, secret };
  }

  #parseSink(json: unknown, before: SinkSpec | null): ReturnType<typeof parseSink> {
    const { random, host } = this.#context;
    return parseSink(json, { before, random, nowMs: host.clusterClocks.wallMs });
  }

  /** This must be the last step before a feed is stored, because it creates a marker file in a file sink. */
  async #admit(feed: Feed): Promise<void> {
    const { sinks, clusterId, definitions } = this.#context;
    const { name, sink } = feed;
    withinLimits(definitions.current, name, feed);
    await sinks.check(sink, !definitions.current?.feeds.some((stored) => stored.name === name));
    if (sink.type === 'files') await claimFolder(sinks, sink, { clusterId, feed: name });
  }

  async #edit<T extends { readonly feed: Feed | null }>(
    name: string,
    prepare: (before: Feed | null, pin: Pin) => Promise<T>,
  ): Promise<T> {
    const { definitions } = this.#context;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const pinned: { release(): void }[] = [];
      try {
        const before = feedNamed(await definitions.read(), name);
        const result = await prepare(before, async (since) => {
          const pin = await this.#pin(since);
          pinned.push(pin);
          return pin.revision;
        });
        if (await this.#replace(name, before, result.feed)) return result;
      } finally {
        for (const pin of pinned) pin.release();
      }
    }
    throw new CairnError('unavailable', `the feed "${name}" is being changed by others at the same time; retry`);
  }

  /** Resolves with false if somebody else has changed the feed. */
  async #replace(name: string, before: Feed | null, after: Feed | null): Promise<boolean> {
    let isStored = false;
    await this.#context.definitions.update((current) => {
      const found = feedNamed(current, name);
      const isDone = after === null ? found?.id !== before?.id : found?.version === after.version;
      const isSame = found?.version === before?.version && found?.halt?.state === before?.halt?.state;
      isStored = isDone || isSame;
      return !isDone && isSame ? withinLimits(current, name, after) : null;
    });
    return isStored;
  }

  /** Rejects with `history_gone`, or with `invalid_request` for a revision in the future. */
  async #pin(since: Revision | undefined): ReturnType<TimestampPins['pin']> {
    const { host, historyBegin } = this.#context;
    const partitions = host.groups.map(({ partition }) => partition);
    if (since === undefined) return this.#pins.pin(0, partitions);
    // Revision 1 means the empty store. As a checkpoint it would be a lag of years.
    const from = Math.max(await historyBegin.since(Math.max(1, since)), historyBegin.revision);
    if (from > host.now()) await this.#pins.untilPast('since', from, partitions);
    return this.#pins.pin(from, partitions);
  }

  #positionOf(feed: Feed): Position {
    return positionOf(feed, this.#context.checkpoints.current?.feeds);
  }

  #newId(): string {
    return randomHex(this.#context.random, ID_BYTES);
  }
}

export function noFeed(name: string): CairnError {
  return new CairnError('name_not_found', `there is no feed ${JSON.stringify(name.slice(0, 100))}`);
}

/** Returns the feed if it exists and the caller may change it. */
export function controlled(by: Identity | null, name: string, feed: Feed | null): Feed {
  if (feed === null) throw noFeed(name);
  mustControl(by, feed);
  return feed;
}

/** Like `withFeed`, but throws `feed_refused` if the feeds would exceed their limit of number or size. */
function withinLimits(current: FeedDefinitions | null, name: string, feed: Feed | null): ReturnType<typeof withFeed> {
  const next = withFeed(current, name, feed);
  if (next.feeds.length > MAX_FEEDS) {
    throw new CairnError('feed_refused', `a cluster has at most ${MAX_FEEDS} feeds; delete one first`);
  }
  // Only filters and sinks count, so that a pause or a resume is never refused.
  const bytes = Buffer.byteLength(JSON.stringify(next.feeds.map(({ filter, sink }) => [filter, sink])));
  if (bytes <= MAX_DEFINITIONS_BYTES) return next;
  const problem = `the filters and sinks of all feeds can take at most ${MAX_DEFINITIONS_BYTES} bytes`;
  throw new CairnError('feed_refused', `${problem}, but would take ${bytes}; shorten the filter, or delete a feed`);
}

/** Validates a request without consulting the cluster or the sink. Throws `invalid_request` or a filter error. */
function checkRequest(name: string, request: FeedRequest): void {
  const { prefix = '', filter, prev, keysOnly, maxBytes = 1 } = request;
  if (!FEED_NAME.test(name)) {
    const expected = 'expected 1 to 64 letters, digits, ".", "_" and "-", with a letter or digit first';
    throw invalidRequest(`name: ${expected}, found ${JSON.stringify(name.slice(0, 100))}`);
  }
  const bytes = Buffer.from(prefix);
  if (bytes.toString() !== prefix)
    throw invalidRequest('prefix: expected Unicode text, found half of a surrogate pair');
  if (bytes.length > MAX_USER_KEY_BYTES) {
    throw invalidRequest(`prefix: expected at most ${MAX_USER_KEY_BYTES} bytes, found ${bytes.length}`);
  }
  if (!Number.isInteger(maxBytes) || maxBytes < 1 || maxBytes > MAX_BATCH_BYTES) {
    throw invalidRequest(`maxBytes: expected an integer from 1 to ${MAX_BATCH_BYTES}, found ${maxBytes}`);
  }
  if (prev === true && keysOnly === true) throw invalidRequest('the options prev and keysOnly cannot be combined');
  checkStart(request);
  // An update may repeat the stored filter, so only the creation of a feed checks it fully.
  if (filter !== undefined) void new Matcher(parseFilterText(filter, true));
}

function checkStart({ since, initial }: FeedStart): void {
  if (since === undefined) return;
  if (initial === true) throw invalidRequest('the options since and initial cannot be combined');
  if (!Number.isSafeInteger(since) || since < 0) throw invalidRequest(`since: expected a revision, found ${since}`);
}

/** A file sink uses the backup's line format, which has no initial state and no previous values. */
function checkFits({ sink, prev, keysOnly }: Pick<Feed, 'sink' | 'prev' | 'keysOnly'>, initial: boolean): void {
  const found = Object.entries({ initial, prev, keysOnly }).find(([, isSet]) => isSet)?.[0];
  if (sink.type !== 'files' || found === undefined) return;
  const remedy = initial ? 'begin the feed from now, then copy the keys with `cairn export`' : 'omit that option';
  throw invalidRequest(`a file sink does not support ${found}; ${remedy}`);
}

/** Throws `feed_refused` if the request changes more of the feed than its sink and `maxBytes`. */
function checkUnchanged({ name, prefix, filter, prev, keysOnly, asked }: Feed, request: FeedRequest): void {
  const fixed = { prefix, prev, keysOnly, ...asked, filter: filter && withoutSpace(filter) };
  const given = { ...request, filter: request.filter && withoutSpace(request.filter) };
  const members = Object.keys(fixed) as (keyof typeof fixed)[];
  const changed = members.find((member) => given[member] !== undefined && given[member] !== fixed[member]);
  if (changed === undefined) return;
  const remedy =
    changed in asked ? 'to change its start, resume it with "since" or "initial"' : 'delete it and create it again';
  const problem = `the feed "${name}" exists, and only its sink and maxBytes can change`;
  throw new CairnError('feed_refused', `${problem}; the request changes ${changed}: ${remedy}`);
}

/** Removes white space from JSON text. Parsing and printing the text would round long numbers. */
function withoutSpace(json: string): string {
  return json.replace(/("(?:[^"\\]|\\.)*")|\s+/g, '$1');
}
