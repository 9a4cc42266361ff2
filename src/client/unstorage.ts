/** The published entry `cairn-kv/unstorage`: a driver for unstorage, which Nuxt and Nitro use. */
import { CairnClient, HistoryGoneError } from './index.ts';
import type { ClientOptions, PutOptions } from './options.ts';
import type { RawEntry } from './results.ts';
import { putTtlOf, putText, entryText } from './stored-text.ts';

export interface CairnDriverOptions extends ClientOptions {
  /** All keys of the storage begin with this and a colon. The cluster may have other data. */
  readonly base: string;
  /** The time to live in seconds of items that have none of their own. */
  readonly ttl?: number;
  /** Nitro passes the name by which it has found this driver. */
  readonly driver?: string;
}

interface ItemOptions {
  /** The time to live, in seconds. */
  readonly ttl?: number;
}

type OnChange = (event: 'update' | 'remove', key: string) => void;

/** The driver interface of unstorage. */
export interface CairnDriver {
  readonly name: string;
  readonly options: CairnDriverOptions;
  readonly getInstance: () => CairnClient;
  hasItem(key: string): Promise<boolean>;
  getItem(key: string): Promise<string | null>;
  /** Returns the stored bytes. A string is returned as UTF-8. */
  getItemRaw(key: string): Promise<Uint8Array | null>;
  setItem(key: string, value: string, options?: ItemOptions): Promise<void>;
  setItemRaw(key: string, value: unknown, options?: ItemOptions): Promise<void>;
  removeItem(key: string): Promise<void>;
  getMeta(key: string): Promise<{ mtime: Date; size: number; expiresAt?: Date } | null>;
  getKeys(base?: string): Promise<string[]>;
  clear(base?: string): Promise<void>;
  dispose(): Promise<void>;
  /** `onChange` is called for every change that happens after the promise has resolved. */
  watch(onChange: OnChange): Promise<() => void>;
}

/**
 * Creates a driver for unstorage.
 *
 * @example
 * const storage = createStorage({ driver: cairnDriver({ endpoints: ['127.0.0.1:9090'], base: 'app' }) });
 */
export function cairnDriver(options: CairnDriverOptions): CairnDriver {
  const { base, ttl: usualTtl, driver: _name, ...connection } = options;
  const prefix = `${String(base ?? '').replace(/:+$/, '')}:`;
  if (prefix === ':') throw new TypeError('options.base is required: pass the prefix for all keys of this storage');
  const client = new CairnClient(connection);
  const disposed = new AbortController();
  const read = (key: string): Promise<RawEntry | null> => client.getRaw(prefix + key);
  const expiry = (item?: ItemOptions): PutOptions => putTtlOf(secondsOf(item?.ttl ?? usualTtl));
  return {
    name: 'cairn',
    options,
    getInstance: () => client,
    hasItem: async (key) => (await read(key)) !== null,
    async getItem(key) {
      const entry = await read(key);
      return entry === null ? null : entryText(entry);
    },
    getItemRaw: async (key) => (await read(key))?.bytes ?? null,
    setItem: async (key, value, item) => putText(client, prefix + key, value, expiry(item)),
    async setItemRaw(key, value, item) {
      if (typeof value === 'string') await putText(client, prefix + key, value, expiry(item));
      else await client.put(prefix + key, value, expiry(item));
    },
    async removeItem(key) {
      await client.delete(prefix + key);
    },
    async getMeta(key) {
      const entry = await read(key);
      if (entry === null) return null;
      const { bytes, revision, expiresAt } = entry;
      const meta = { mtime: await client.timeOf(revision), size: bytes.length };
      return expiresAt === undefined ? meta : { ...meta, expiresAt };
    },
    async getKeys(within = '') {
      const keys: string[] = [];
      for await (const { keyBytes } of client.rangeKeys({ prefix: prefix + within })) {
        keys.push(Buffer.from(keyBytes).toString('utf8').slice(prefix.length));
      }
      return keys;
    },
    async clear(within = '') {
      await client.deleteRange({ prefix: prefix + within });
    },
    async dispose() {
      disposed.abort();
      await client.close();
    },
    watch: (onChange) => watch(client, prefix, onChange, disposed.signal),
  };
}

/** A ttl that Nitro takes from a variable is text. Text such as "1h" must not mean that the item never expires. */
function secondsOf(ttl: unknown): number {
  const seconds = Number(ttl ?? 0);
  if (typeof ttl !== 'string' || !Number.isNaN(seconds)) return seconds;
  throw new TypeError(`ttl: expected a number of seconds, such as 3600, found ${JSON.stringify(ttl)}`);
}

/** Reports changes until the returned function is called, or the storage is disposed of. */
async function watch(
  client: CairnClient,
  prefix: string,
  onChange: OnChange,
  disposed: AbortSignal,
): Promise<() => void> {
  const stopped = new AbortController();
  const signal = AbortSignal.any([stopped.signal, disposed]);
  // The watch starts after this function has returned. Counting an empty range gives the revision to start from.
  const { revision } = await client.count({ startKey: prefix, endKey: `${prefix}\0` });
  const follow = async (since?: number): Promise<void> => {
    try {
      const begin = since === undefined ? {} : { since };
      for await (const { type, key } of client.watch({ prefix, keysOnly: true, signal, ...begin })) {
        tell(onChange, type === 'put' ? 'update' : 'remove', key.slice(prefix.length));
      }
    } catch (error) {
      if (signal.aborted) return;
      // After a long time without a node, changes are lost, and the watch begins anew.
      if (error instanceof HistoryGoneError) await follow();
      // unstorage has no way to report this error.
      else process.emitWarning(`cairn-kv: changes of ${prefix} are no longer reported: ${String(error)}`);
    }
  };
  void follow(revision);
  return () => stopped.abort();
}

/** A listener that throws must not end the watch, which all listeners of the storage share. */
function tell(onChange: OnChange, ...change: Parameters<OnChange>): void {
  try {
    onChange(...change);
  } catch (error) {
    process.emitWarning(`cairn-kv: a listener of storage.watch has thrown: ${String(error)}`);
  }
}

export default cairnDriver;
