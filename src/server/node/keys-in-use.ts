/**
 * identity.json lists the keys that files of the data directory may be under. A key enters the list
 * before its first byte is written, and leaves when the removal of its last file is durable. So after
 * any crash the list alone tells whether a start has all the keys that it needs, and the start can be
 * refused before it touches a file (rule wrong-key-is-not-damage).
 */
import { CairnError, CorruptionError } from '../../base/errors.ts';
import { keyIdText, parseKeyId, PLAIN, type KeyId } from '../../base/key-id.ts';
import { bugPlanted } from '../../base/mutations.ts';
import {
  changeIdentity,
  IDENTITY_FILE,
  writeIdentity,
  type NodeIdentity,
} from '../../replication/cluster/members/node-identity.ts';
import { NO_KEYS, type KeyList } from '../../encoding/codec/encryption-keys.ts';
import { missingKeys } from '../../encoding/codec/keyring.ts';
import { isOutOfSpace, type SyncDisk } from '../../ports/disk.ts';

/** Returns the listed keys. They include PLAIN if a file may be unencrypted. */
export function keysInUse(dataDir: string, { keysInUse: names, logId }: NodeIdentity): KeyId[] {
  // Without a log id the first start has not ended, and there is no data.
  if (names === undefined) return logId === '' ? [] : [PLAIN];
  return names.map((name) => {
    const id = parseKeyId(name);
    if (id === null) throw new CorruptionError(`${dataDir}/${IDENTITY_FILE}`, 'the id of a key', JSON.stringify(name));
    return id;
  });
}

/** Throws `configuration` unless `keys` can read all files of the directory. */
export function refuseMissingKeys(dataDir: string, identity: NodeIdentity, keys: KeyList = NO_KEYS): void {
  const needed = keysInUse(dataDir, identity).filter((id) => id !== PLAIN);
  if (!needed.every((id) => keys.keys.some((key) => key.id === id))) throw missingKeys(dataDir, needed, keys);
}

/**
 * Lists the first key durably, and returns the new identity. Call it before engine and log open. A
 * directory that has never been encrypted, and is not going to be, stays as it is.
 */
export function enterFirstKey(
  disk: SyncDisk,
  dataDir: string,
  identity: NodeIdentity,
  { writingId }: KeyList = NO_KEYS,
): NodeIdentity {
  if (identity.keysInUse === undefined && writingId === PLAIN) return identity;
  const listed = keysInUse(dataDir, identity);
  if (listed.includes(writingId) || bugPlanted('rotation-key-not-listed')) {
    // The process that changed the list may have been killed before that was durable.
    disk.syncDirectory(dataDir);
    return identity;
  }
  const entered = { ...identity, keysInUse: [...listed, writingId].map(keyIdText) };
  try {
    writeIdentity(disk, dataDir, entered);
  } catch (cause) {
    if (!isOutOfSpace(cause)) throw cause;
    const problem = `${dataDir}: the disk is too full to change the first encryption key to ${keyIdText(writingId)}`;
    throw new CairnError('disk_full', `${problem}; free some space, or put the previous key first again`, { cause });
  }
  return entered;
}

/** Durably takes all keys but this one off the list. */
export function keepOnlyKey(disk: SyncDisk, dataDir: string, keyId: KeyId): void {
  changeIdentity(disk, dataDir, (stored) => ({ ...stored, keysInUse: [keyIdText(keyId)] }));
}
