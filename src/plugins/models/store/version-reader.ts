// Each call reads its model's `current`, or the version that it names, with the caller's client.
// That read checks the caller's rights, and no call after an answered change sees the state before
// it (models-are-whole). It would also be most of a call's cost. So the calls of one client that
// arrive before a read is sent share that read. A read that is under way never serves a later call.

import type { CairnClient } from '../../../client/index.js';
import {
  currentKey,
  currentOf,
  damaged,
  notFound,
  partsPrefix,
  storedVersionOf,
  versionKey,
  type StoredVersion,
} from './keys.js';

const MAX_KNOWN_KEYS = 64;

/** It reads for one client, so nothing that it remembers reaches a caller with other rights. */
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
    let read = this.#unsent.get(key);
    if (read === undefined) {
      read = new Promise((resolve) => setImmediate(resolve)).then(() => {
        this.#unsent.delete(key);
        return this.#readNow(key, name, version);
      });
      this.#unsent.set(key, read);
    }
    return read;
  }

  async #readNow(key: string, name: string, wanted: number | undefined): Promise<StoredVersion> {
    for (;;) {
      const entry = await this.#cairn.get(key);
      if (entry === null) throw notFound(name, wanted);
      const known = this.#known.get(key);
      if (known?.revision === entry.revision) return known.stored;
      const version = wanted ?? currentOf(name, entry.value).version;
      // The third key has no value. Its read refuses a caller who may not read the parts, which another may have cached.
      const [again, value] = await this.#cairn.getMany([key, versionKey(name, version), partsPrefix(name)]);
      if (again?.revision !== entry.revision) continue;
      if (!value) throw damaged(name, `its current version ${version} is missing`);
      const stored = storedVersionOf(name, version, value.value);
      if (this.#known.size >= MAX_KNOWN_KEYS) this.#known.clear();
      this.#known.set(key, { revision: entry.revision, stored });
      return stored;
    }
  }
}
