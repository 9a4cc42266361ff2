import { CairnError } from '../../../src/base/errors.ts';
import { keyIdText, PLAIN } from '../../../src/base/key-id.ts';
import type { Prng } from '../../prng.ts';
import {
  KEY_BYTES,
  masterKey,
  NO_KEYS,
  type KeyList,
  type MasterKey,
} from '../../../src/encoding/codec/encryption-keys.ts';
import type { Host } from '../host.ts';

/** There are few keys, so that a node often returns to an earlier key. */
const KEY_COUNT = 4;

/** The first line of a key file. */
export type FirstKey = MasterKey | 'plain';

/** The key file of each node, as a careful operator keeps it. A node reads its file at its next start. */
export class KeyFiles {
  readonly keys: readonly MasterKey[];
  /** The key of the backup, which every node always has. Null without an encrypted backup. */
  readonly backupKey: MasterKey | null;
  readonly #files = new WeakMap<Host, KeyList>();
  readonly #prng: Prng;

  constructor(prng: Prng, encryptsBackup: boolean) {
    this.#prng = prng;
    this.keys = Array.from({ length: KEY_COUNT }, () => {
      const secret = new Uint8Array(KEY_BYTES);
      prng.fill(secret);
      return masterKey(secret);
    });
    this.backupKey = encryptsBackup ? this.keys[0]! : null;
  }

  /** Returns the node's key file. By default, half of the nodes start without encryption. */
  of(host: Host): KeyList {
    if (!this.#files.has(host)) this.putFirst(host, this.#prng.chance(0.5) ? 'plain' : this.#prng.pick(this.keys));
    return this.#files.get(host)!;
  }

  putFirst(host: Host, first: FirstKey): void {
    const kept = this.#files.get(host)?.keys ?? (this.backupKey === null ? [] : [this.backupKey]);
    this.#files.set(host, listOf(first, kept));
  }

  /** Deletes the keys that the running node no longer needs. Returns their number. */
  removeUnneeded(host: Host): number {
    const { neededKeys } = host.running!.node.encryption.status();
    const { writingId, keys } = this.of(host);
    const kept = keys.filter(
      (key) => key.id === writingId || key === this.backupKey || neededKeys.includes(keyIdText(key.id)),
    );
    this.#files.set(host, { writingId, keys: kept });
    return keys.length - kept.length;
  }

  /** A file without the key that the running node writes with. Null if it writes in plain. */
  wrongFor(host: Host, prng: Prng): KeyList | null {
    const { key } = host.running!.node.encryption.status();
    if (key === keyIdText(PLAIN)) return null;
    const others = this.keys.filter(({ id }) => keyIdText(id) !== key);
    return prng.pick([NO_KEYS, listOf(prng.pick(others), []), listOf(prng.pick(others), others)]);
  }
}

/** Whether the error says that a key was not given. */
export function isMissingKey(error: unknown): error is CairnError {
  return error instanceof CairnError && error.code === 'configuration' && error.message.includes('is encrypted');
}

function listOf(first: FirstKey, others: readonly MasterKey[]): KeyList {
  if (first === 'plain') return { writingId: PLAIN, keys: others };
  return { writingId: first.id, keys: [first, ...others.filter((key) => key !== first)] };
}
