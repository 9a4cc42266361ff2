// Resolves the model version of a call, and caches the most recently used files. The cache never decides on rights or
// versions: a call looks up only the version that its own client has just read.

import type { CairnClient } from '../../client/index.ts';
import { Model, type Caller } from './model.ts';
import { isRefusalWith } from './refusal.ts';
import { MAX_LOADED_MODELS, type ModelFile } from './runtime/lane.ts';
import type { Runtime } from './runtime/runtime.ts';
import { readModel } from './store/catalog.ts';
import {
  checkedModelName,
  checkedVersion,
  notFound,
  type StoredVersion,
  currentKey,
  currentOf,
  damaged,
  partsPrefix,
  modelVersionOf,
  versionKey,
} from './store/keys.ts';
import { readModelFile } from './store/parts.ts';

export class Models {
  readonly #runtime: Runtime;
  readonly #readers = new WeakMap<CairnClient, VersionReader>();
  /** The file that was used last comes last. */
  readonly #files = new Map<string, Promise<ModelFile>>();

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** Reads the metadata of a version, by default the current version. It does not read the file. */
  describe({ cairn }: Caller, name: string, version?: string): Promise<StoredVersion> {
    const reader = this.#readers.getOrInsertComputed(cairn, () => new VersionReader(cairn));
    return reader.read(checkedModelName(name), version === undefined ? undefined : checkedVersion(version));
  }

  async versionsOf({ cairn }: Caller, name: string): Promise<number[]> {
    const model = await readModel(cairn, checkedModelName(name));
    if (model === null) throw notFound(name);
    return model.versions.map(({ version }) => version);
  }

  /** Each call needs its own `open`, which checks its rights and finds the current version. */
  async open(caller: Caller, name: string, version?: string): Promise<Model> {
    let stored = await this.describe(caller, name, version);
    for (;;) {
      try {
        return new Model(name, stored, await this.#file(caller, name, stored), this.#runtime, caller);
      } catch (error) {
        if (!isRefusalWith(error, 'model_damaged')) throw error;
        // Parts are also missing if the version was deleted while they were read.
        const now = await this.describe(caller, name, version);
        if (now.upload === stored.upload) throw error;
        stored = now;
      }
    }
  }

  #file(caller: Caller, name: string, stored: StoredVersion): Promise<ModelFile> {
    // The id has the name, so that a key of one model can't stand for the file of another.
    const id = `${name}/${stored.version}/${stored.upload}`;
    const cached = this.#files.get(id);
    const file = cached ?? this.#load(id, readModelFile(caller.cairn, name, stored));
    this.#files.delete(id);
    this.#files.set(id, file);
    if (this.#files.size > MAX_LOADED_MODELS) this.#files.delete(this.#files.keys().next().value!);
    if (cached === undefined) return file;
    return cached.catch((error: unknown) => {
      if (isRefusalWith(error, 'model_damaged')) throw error;
      // The shared read may have failed because of another caller's token. The failed read has left the cache.
      return this.#file(caller, name, stored);
    });
  }

  async #load(id: string, bytes: Promise<Uint8Array>): Promise<ModelFile> {
    try {
      return { id, bytes: await bytes };
    } catch (error) {
      this.#files.delete(id);
      throw error;
    }
  }
}

const MAX_KNOWN_KEYS = 64;

/**
 * Each call reads its model's `current`, or the version that it names, with the caller's client.
 * That read checks the caller's rights, and no call after an answered change sees the state before
 * it (models-are-whole). It would also be most of a call's cost. So the calls of one client that
 * arrive before a read is sent share that read. A read that is under way never serves a later call.
 *
 * It reads for one client, so nothing that it remembers reaches a caller with other rights.
 */
export class VersionReader {
  readonly #cairn: CairnClient;
  readonly #unsent = new Map<string, Promise<StoredVersion>>();
  /** The version that a key stood for at one of its revisions. */
  readonly #known = new Map<string, { readonly revision: number; readonly stored: StoredVersion }>();

  constructor(cairn: CairnClient) {
    this.#cairn = cairn;
  }

  /** Without `version` it reads the current one. */
  read(name: string, version: number | undefined): Promise<StoredVersion> {
    const key = version === undefined ? currentKey(name) : versionKey(name, version);
    return this.#unsent.getOrInsertComputed(key, async () => {
      await new Promise((resolve) => setImmediate(resolve));
      this.#unsent.delete(key);
      return this.#readNow(key, name, version);
    });
  }

  async #readNow(key: string, name: string, wanted: number | undefined): Promise<StoredVersion> {
    for (;;) {
      const entry = await this.#cairn.get(key);
      if (entry === null) throw notFound(name, wanted);
      const known = this.#known.get(key);
      if (known?.revision === entry.revision) return known.stored;
      const version = wanted ?? currentOf(name, entry.value).version;
      // The third key has no value. Reading it checks that this caller may read the parts, which may be cached.
      const [again, value] = await this.#cairn.getMany([key, versionKey(name, version), partsPrefix(name)]);
      if (again?.revision !== entry.revision) continue;
      if (!value) throw damaged(name, `its current version ${version} is missing`);
      const stored = modelVersionOf(name, version, value.value);
      if (this.#known.size >= MAX_KNOWN_KEYS) this.#known.clear();
      this.#known.set(key, { revision: entry.revision, stored });
      return stored;
    }
  }
}
