/**
 * The published entry `cairn-kv/keyv`: lets programs that use Keyv 5 or 6 store their data in
 * Cairn.
 *
 * Who puts the namespace in front of a key depends on Keyv:
 * - Keyv 5 sets `namespace`, and passes `app:key`.
 * - With `useKeyPrefix: false` it passes `key`, and the store makes `app::key` of it.
 * - Keyv 6 passes `app::key`, provided that the store has no property `namespace`. It then clears a
 *   namespace through `iterator`, so several Keyv objects can share a store.
 *
 * Earlier releases stored the last two kinds as `key`: the legacy key. With `legacyKeys` the adapter
 * reads it, but never changes it, as it may be another program's. A write leaves a tombstone in the
 * namespace instead, which hides the legacy value from then on.
 */
import { revisionToMs } from '../base/times.ts';
import { NodeClock } from '../platform/node-clock.ts';
import { AuthError, CairnClient, type CallOptions, type RawEntry } from './index.ts';
import { isUnmarkedEnvelope, withMark, withoutMark } from './keyv-envelope.ts';
import type { ClientOptions } from './options.ts';
import { OutageGuard } from './outage-guard.ts';
import { putTtlOf, putText, entryText } from './stored-text.ts';

const SEPARATOR = ':';
const LONG_SEPARATOR = '::';
/**
 * This byte follows `app:` in the key of a tombstone. UTF-8 has no such byte, so tombstones sort
 * behind all keys of Keyv.
 */
const TOMBSTONE_BYTE = Uint8Array.of(0xff);
/** A program may make a Keyv object for each request, and none of them removes its listener. */
const MAX_LISTENERS = 100;
/** Bounds the time for which calls still fail after a node has come back. */
const MAX_BACKOFF_MS = 250;

interface KeyvEntry {
  readonly key: string;
  readonly value: unknown;
  /** The time to live, in milliseconds. */
  readonly ttl?: number | undefined;
}

export interface KeyvCairnOptions {
  /**
   * Whether to look for keys that earlier releases stored without their namespace. The adapter cannot tell them from
   * the keys of other programs that have the same form. Default: false.
   */
  readonly legacyKeys?: boolean;
}

interface Location {
  readonly key: string;
  /** Where earlier releases stored the value, if that is another key. */
  readonly legacy: Legacy | null;
}

interface Legacy {
  readonly key: string;
  readonly namespace: string;
}

/**
 * A storage adapter for Keyv. Its keys begin with the namespace of the Keyv object and a colon.
 *
 *   const keyv = new Keyv({ store: new KeyvCairn({ endpoints: ['127.0.0.1:9090'] }), namespace: 'app' });
 */
export class KeyvCairn {
  /** The property is absent until Keyv 5 sets it. */
  declare namespace?: string | undefined;
  /** Keyv 5 has an iterator only for dialects that it knows. */
  readonly opts: Record<string, unknown> = { dialect: 'redis' };
  readonly #client: CairnClient;
  readonly #isOwnClient: boolean;
  readonly #hasLegacyKeys: boolean;
  readonly #guard: OutageGuard | null;
  readonly #listeners: ((error: unknown) => void)[] = [];
  /** The namespaces of the Keyv 5 objects that took this store before the last one; '' for none. */
  readonly #earlierNamespaces = new Set<string>();

  /** Takes a client that the program has, or the options for a new one. */
  constructor(connection: CairnClient | ClientOptions, { legacyKeys = false }: KeyvCairnOptions = {}) {
    const isClient = connection instanceof CairnClient;
    this.#isOwnClient = !isClient;
    this.#client = isClient ? connection : new CairnClient({ maxBackoffMs: MAX_BACKOFF_MS, ...connection });
    this.#hasLegacyKeys = legacyKeys;
    const hasOwnLimit = !isClient && (connection.deadlineMs ?? connection.maxAttempts) !== undefined;
    this.#guard = hasOwnLimit ? null : new OutageGuard(this.#client, new NodeClock());
  }

  /** Each Keyv object calls this once, before it sets its namespace. */
  on(event?: string, listener?: (error: unknown) => void): this {
    if (event !== 'error' || listener === undefined) return this;
    if (this.#listeners.length > 0 && !this.#isKeyv6) this.#earlierNamespaces.add(this.namespace ?? '');
    if (this.#listeners.push(listener) > MAX_LISTENERS) this.#listeners.shift();
    return this;
  }

  // The types of Keyv 5 and 6 want other results than the first signatures have. Generic overloads
  // give them these, and still let a subclass override a method with its first signature alone.

  get(key: string): Promise<string | undefined>;
  get<Value>(key: string): Promise<Value | undefined>;
  async get(key: string): Promise<unknown> {
    try {
      return await this.#read(key);
    } catch (error) {
      // Keyv reports or throws all other errors itself. Keyv 5 hides this one.
      if (!this.#isKeyv6) this.#emit(error);
      throw error;
    }
  }

  getMany(keys: readonly string[]): Promise<(string | undefined)[]>;
  getMany<Value>(keys: readonly string[]): Promise<(Value | undefined)[]>;
  async getMany(keys: readonly string[]): Promise<unknown[]> {
    // A subclass may decode values in its `get`. The `get` of this class would report a failure once for each key.
    const isOwn = this.get === KeyvCairn.prototype.get;
    return Promise.all(keys.map((key) => (isOwn ? this.#read(key) : this.get(key))));
  }

  /** `ttl` is in milliseconds. A negative ttl deletes the key. */
  async set(name: string, value: unknown, ttl?: number | null): Promise<boolean> {
    if (typeof value !== 'string') {
      throw new TypeError(`expected text from Keyv, found ${typeof value}; do not disable Keyv's \`serialize\` option`);
    }
    if (Number(ttl) < 0) {
      await this.delete(name);
      return true;
    }
    const { key, legacy } = this.#locate(name);
    // By the missing mark, `iterator` tells Keyv 5's own key ":a" from the key "a" of
    // `useKeyPrefix: false`.
    const isAmbiguous = key === name && !!this.namespace && key.startsWith(this.namespace + LONG_SEPARATOR);
    const text = isAmbiguous ? value : withMark(value);
    await this.#call((call) =>
      Promise.all([
        // Otherwise the legacy value would come back when this one expires.
        this.#hideLegacy(legacy, call),
        putText(this.#client, key, text, { ...call, ...putTtlOf(Number(ttl) / 1000) }),
      ]),
    );
    return true;
  }

  /** Keyv passes the result on to the program. Only the types of Keyv 5 expect none. */
  setMany(entries: readonly KeyvEntry[]): Promise<void>;
  setMany<Stored extends boolean[] | void>(entries: readonly KeyvEntry[]): Promise<Stored>;
  async setMany(entries: readonly KeyvEntry[]): Promise<unknown> {
    return Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  async delete(name: string): Promise<boolean> {
    const { key, legacy } = this.#locate(name);
    return this.#call(async (call) => {
      const wasLegacy = await this.#hideLegacy(legacy, call);
      return (await this.#client.delete(key, call)).deleted || wasLegacy;
    });
  }

  /** Resolves with whether any of the keys existed. With Keyv 6, resolves with one boolean for each key. */
  deleteMany(keys: readonly string[]): Promise<boolean>;
  deleteMany<Deleted extends boolean[] | boolean>(keys: readonly string[]): Promise<Deleted>;
  async deleteMany(keys: readonly string[]): Promise<unknown> {
    const deleted = await Promise.all(keys.map((key) => this.delete(key)));
    return this.#isKeyv6 ? deleted : deleted.includes(true);
  }

  async has(key: string): Promise<boolean> {
    return (await this.#read(key)) !== undefined;
  }

  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.has(key)));
  }

  /** Deletes all keys of the namespace. */
  async clear(): Promise<void> {
    this.#refuseSharing();
    const keys = keysOf(this.namespace);
    await this.#call((call) => this.#client.deleteRange({ ...call, ...keys }));
  }

  async *iterator(namespace = this.namespace): AsyncGenerator<[key: string, value: string], void, undefined> {
    this.#refuseSharing();
    const keys = keysOf(namespace);
    const added = `${namespace}${LONG_SEPARATOR}`;
    // Only this ping has the outage guard. The pages do not, because the program may pause between them.
    await this.#call((call) => this.#client.ping(call));
    for await (const item of this.#client.rangeRaw(keys)) {
      const [key, text] = [Buffer.from(item.keyBytes).toString('utf8'), entryText(item)];
      const isAdded = !!this.namespace && key.startsWith(added) && !isUnmarkedEnvelope(text);
      yield [isAdded ? key.slice(added.length) : key, withoutMark(text)];
    }
  }

  async disconnect(): Promise<void> {
    if (this.#isOwnClient) await this.#client.close();
  }

  get #isKeyv6(): boolean {
    return this.#listeners.length > 0 && !('namespace' in this);
  }

  #locate(name: string): Location {
    const { namespace } = this;
    if (this.#isKeyv6) {
      const at = name.indexOf(LONG_SEPARATOR);
      const legacy = at > 0 ? { key: name.slice(at + LONG_SEPARATOR.length), namespace: name.slice(0, at) } : null;
      return { key: name, legacy };
    }
    if (!namespace || name.startsWith(namespace + SEPARATOR) || this.#isOfEarlierNamespace(name)) {
      return { key: name, legacy: null };
    }
    this.#refuseSharing();
    return { key: namespace + LONG_SEPARATOR + name, legacy: { key: name, namespace } };
  }

  #isOfEarlierNamespace(name: string): boolean {
    for (let at = name.indexOf(SEPARATOR); at !== -1; at = name.indexOf(SEPARATOR, at + 1)) {
      if (this.#earlierNamespaces.has(name.slice(0, at))) return true;
    }
    return this.#earlierNamespaces.has('');
  }

  /** Keyv 5 does not say which of its objects calls, so only a key with its prefix names the namespace. */
  #refuseSharing(): void {
    const own = this.namespace ?? '';
    for (const other of this.#earlierNamespaces) {
      if (other === own) continue;
      throw new Error(
        `expected one namespace for this KeyvCairn, found ${JSON.stringify(other)} and ${JSON.stringify(own)}; ` +
          'give each Keyv a KeyvCairn of its own, which can share one CairnClient',
      );
    }
  }

  async #read(name: string): Promise<string | undefined> {
    const { key, legacy } = this.#locate(name);
    const entry = await this.#call(async (call) => {
      const found = await this.#client.getRaw(key, call);
      return found ?? this.#readLegacy(legacy, call);
    });
    return entry === null ? undefined : withoutMark(entryText(entry));
  }

  async #readLegacy(legacy: Legacy | null, call: CallOptions): Promise<RawEntry | null> {
    if (!legacy?.key || !this.#hasLegacyKeys) return null;
    try {
      const entry = await this.#client.getRaw(legacy.key, call);
      if (entry === null || !isUnmarkedEnvelope(entryText(entry))) return null;
      return (await this.#client.getRaw(tombstoneOf(legacy), call)) === null ? entry : null;
    } catch (error) {
      // The user may have rights for the namespace only.
      if (error instanceof AuthError) return null;
      throw error;
    }
  }

  /**
   * Resolves with whether there was a value to hide. The tombstone lives at least as long as that
   * value.
   */
  async #hideLegacy(legacy: Legacy | null, call: CallOptions): Promise<boolean> {
    const entry = await this.#readLegacy(legacy, call);
    if (entry === null) return false;
    // After the cluster's clock was set back, a revision is later than the time of its write.
    const writtenMs = Math.min(revisionToMs(entry.revision), new NodeClock().wallMs());
    const lifeMs = (entry.expiresAt?.getTime() ?? Infinity) - writtenMs;
    await this.#client.put(tombstoneOf(legacy!), true, { ...call, ...putTtlOf(lifeMs / 1000) });
    return true;
  }

  #call<T>(call: (options: CallOptions) => Promise<T>): Promise<T> {
    return this.#guard?.run(call) ?? call({});
  }

  #emit(error: unknown): void {
    for (const listener of this.#listeners) {
      try {
        listener(error);
      } catch {
        // The call rejects with its own error, and the other listeners hear of it.
      }
    }
  }
}

function tombstoneOf({ namespace, key }: Legacy): Uint8Array {
  return Buffer.concat([Buffer.from(namespace + SEPARATOR), TOMBSTONE_BYTE, Buffer.from(key)]);
}

/** All keys of the namespace, without its tombstones. */
function keysOf(namespace: string | undefined): { readonly startKey: string; readonly endKey: Uint8Array } {
  if (namespace) return { startKey: namespace + SEPARATOR, endKey: tombstoneOf({ namespace, key: '' }) };
  throw new Error(
    "this call requires a namespace, so that it cannot touch the keys of other programs; set Keyv's `namespace` option",
  );
}
