/**
 * The published entry `cairn-kv/keyv`: lets programs that use Keyv 5 or 6 store their data in Cairn.
 *
 * Who puts the namespace in front of a key depends on Keyv:
 * - Keyv 5 sets `namespace`, and passes `app:key`.
 * - With `useKeyPrefix: false` it passes `key`, and the store makes `app::key` of it.
 * - Keyv 6 passes `app::key`, provided that the store has no property `namespace`. It then clears a
 *   namespace through `iterator`, so several Keyv objects can share a store.
 */
import { NodeClock } from '../platform/node-clock.js';
import { AuthError, CairnClient, ConflictError, type CallOptions, type RawEntry } from './index.js';
import { isUnmarkedEnvelope, withMark, withoutMark } from './keyv-envelope.js';
import type { ClientOptions } from './options.js';
import { OutageGuard } from './outage-guard.js';
import { expiryOf, putText, textOf } from './stored-text.js';

const SEPARATOR = ':';
const LONG_SEPARATOR = '::';
/** A program may make a Keyv object for each request, and none of them removes its listener. */
const MAX_LISTENERS = 100;
/** Bounds the time for which calls still fail after a node has come back. */
const MAX_BACKOFF_MS = 250;

interface KeyvEntry {
  readonly key: string;
  readonly value: unknown;
  /** In milliseconds. */
  readonly ttl?: number | undefined;
}

export interface KeyvCairnOptions {
  /**
   * False: keys that earlier releases stored without their namespace are not looked for, which saves
   * a read for each miss and each write. Default: true.
   */
  readonly legacyKeys?: boolean;
}

interface Location {
  readonly key: string;
  /** Where earlier releases stored the value, if that is another key. */
  readonly legacyKey: string | null;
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
  /** Of the Keyv 5 objects that took this store before the last one; '' for none. */
  readonly #earlierNamespaces = new Set<string>();

  /** Takes a client that the program has, or the options for a new one. */
  constructor(connection: CairnClient | ClientOptions, { legacyKeys = true }: KeyvCairnOptions = {}) {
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

  /** The value is text. Keyv's types want it to be generic. */
  async get<Value = string>(key: string): Promise<Value | undefined> {
    try {
      return (await this.#read(key)) as Value | undefined;
    } catch (error) {
      // Keyv reports or throws all other errors itself. Keyv 5 hides this one.
      if (!this.#isKeyv6) this.#emit(error);
      throw error;
    }
  }

  async getMany<Value = string>(keys: readonly string[]): Promise<(Value | undefined)[]> {
    return (await Promise.all(keys.map((key) => this.#read(key)))) as (Value | undefined)[];
  }

  /** `ttl` in milliseconds. With a negative one the value has expired already. */
  async set(name: string, value: unknown, ttl?: number | null): Promise<boolean> {
    if (typeof value !== 'string') {
      throw new TypeError(`expected text from Keyv, found ${typeof value}; Cairn needs Keyv's \`serialize\``);
    }
    if (Number(ttl) < 0) {
      await this.delete(name);
      return true;
    }
    const { key, legacyKey } = this.#locate(name);
    // By the missing mark, `iterator` tells Keyv 5's own key ":a" from the key "a" of `useKeyPrefix: false`.
    const isAmbiguous = key === name && !!this.namespace && key.startsWith(this.namespace + LONG_SEPARATOR);
    const text = isAmbiguous ? value : withMark(value);
    await this.#call(async (call) => {
      // Otherwise the legacy value would come back when this one expires.
      const [legacy] = await Promise.all([
        this.#readLegacy(legacyKey, call),
        putText(this.#client, key, text, { ...call, ...expiryOf(Number(ttl) / 1000) }),
      ]);
      if (legacy !== null) await this.#deleteLegacy(legacyKey!, legacy, call);
    });
    return true;
  }

  /** Keyv passes the result on to the program. Only the types of Keyv 5 expect none. */
  setMany(entries: readonly KeyvEntry[]): Promise<boolean[]> & Promise<void>;
  async setMany(entries: readonly KeyvEntry[]): Promise<unknown> {
    return Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  async delete(name: string): Promise<boolean> {
    const { key, legacyKey } = this.#locate(name);
    return this.#call(async (call) => {
      const legacy = await this.#readLegacy(legacyKey, call);
      if (legacy !== null) await this.#deleteLegacy(legacyKey!, legacy, call);
      return (await this.#client.delete(key, call)).deleted || legacy !== null;
    });
  }

  /** Whether one of them was there. Keyv 6 gets an answer for each key. */
  deleteMany(keys: readonly string[]): Promise<boolean> & Promise<boolean[]>;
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
    this.#refuseIfShared();
    const prefix = prefixOf(this.namespace);
    await this.#call((call) => this.#client.deleteRange({ ...call, prefix }));
  }

  async *iterator(namespace = this.namespace): AsyncGenerator<[key: string, value: string], void, undefined> {
    const prefix = prefixOf(namespace);
    const added = `${namespace}${LONG_SEPARATOR}`;
    // The guard is not asked about the pages, between which the program may take its time.
    await this.#call((call) => this.#client.ping(call));
    for await (const item of this.#client.rangeRaw({ prefix })) {
      const [key, text] = [Buffer.from(item.keyBytes).toString('utf8'), textOf(item)];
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
      return { key: name, legacyKey: at > 0 ? name.slice(at + LONG_SEPARATOR.length) : null };
    }
    if (!namespace || name.startsWith(namespace + SEPARATOR) || this.#isOfEarlierNamespace(name)) {
      return { key: name, legacyKey: null };
    }
    this.#refuseIfShared();
    return { key: namespace + LONG_SEPARATOR + name, legacyKey: name };
  }

  #isOfEarlierNamespace(name: string): boolean {
    for (let at = name.indexOf(SEPARATOR); at !== -1; at = name.indexOf(SEPARATOR, at + 1)) {
      if (this.#earlierNamespaces.has(name.slice(0, at))) return true;
    }
    return this.#earlierNamespaces.has('');
  }

  /** Keyv 5 does not say which of its objects calls. */
  #refuseIfShared(): void {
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
    const { key, legacyKey } = this.#locate(name);
    const entry = await this.#call(async (call) => {
      const found = await this.#client.getRaw(key, call);
      return found ?? this.#readLegacy(legacyKey, call);
    });
    return entry === null ? undefined : withoutMark(textOf(entry));
  }

  async #readLegacy(key: string | null, call: CallOptions): Promise<RawEntry | null> {
    if (!key || !this.#hasLegacyKeys) return null;
    try {
      const entry = await this.#client.getRaw(key, call);
      return entry !== null && isUnmarkedEnvelope(textOf(entry)) ? entry : null;
    } catch (error) {
      // The user may have rights for the namespace only.
      if (error instanceof AuthError) return null;
      throw error;
    }
  }

  async #deleteLegacy(key: string, { revision }: RawEntry, call: CallOptions): Promise<void> {
    try {
      await this.#client.delete(key, { ...call, ifRevision: revision });
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
    }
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

function prefixOf(namespace: string | undefined): string {
  if (namespace) return namespace + SEPARATOR;
  throw new Error('expected a namespace, found none: the cluster may have data of other programs');
}
