/**
 * How the engine names data.
 *
 * - space: the replica and the namespace of a row as one number, `replicaId * 256 + namespace`.
 *   Users' data has one namespace and Cairn's own data has others, so no user key can name a row of
 *   the system.
 * - row key: 4 bytes space big endian, then the key (1 to 4,096 bytes of any value). All rows of a
 *   replica lie together.
 * - internal key (tables only): row key, then 8 bytes: the bitwise complement of the revision, big
 *   endian. So versions of one row are ordered newest first. Internal keys are compared as (row
 *   key, trailer), never as one run of bytes, because one row key may be a prefix of another.
 */
import type { Revision } from '../../base/times.ts';

export const SPACE_BYTES = 4;
const NAMESPACES = 256;
/** A row key begins with the replica id. The rest is the same on every node. */
export const REPLICA_ID_BYTES = 3;
/** All replica ids are below this. */
export const REPLICA_ID_LIMIT = 2 ** 24;
export const REVISION_TRAILER_BYTES = 8;
export const MAX_USER_KEY_BYTES = 4096;
export const MAX_ROW_KEY_BYTES = SPACE_BYTES + MAX_USER_KEY_BYTES;
/** Namespaces, below 256. */
export const USER_DATA = 0;
export const CLUSTER_DATA = 1;
/** Intents and commit records of transactions (database/transactions/records.ts). */
export const TRANSACTIONS = 2;
/** Idempotency records: the responses to writes that may be retried (database/writes/idempotency/). */
export const RETRIES = 3;
/** The keys that have an expiry, ordered by expiry time (database/commands/expiry-rows.ts). */
export const EXPIRIES = 4;
/** The rows of secondary indexes, and the progress of their builds. */
export const INDEXES = 5;
/** The keys of each lease of the etcd keyspace (database/commands/etcd/layout.ts). */
export const ATTACHMENTS = 6;
export const MAX_INTERNAL_KEY_BYTES = MAX_ROW_KEY_BYTES + REVISION_TRAILER_BYTES;
/** A read at this revision finds the newest version. */
export const LATEST: Revision = Number.MAX_SAFE_INTEGER;

export function spaceOf(replicaId: number, namespace: number): number {
  return replicaId * NAMESPACES + namespace;
}

export function replicaOf(space: number): number {
  return Math.floor(space / NAMESPACES);
}

export function namespaceOf(space: number): number {
  return space % NAMESPACES;
}

/** Whether ranges or queries read the space, and should seek over its runs of deleted rows. */
export function isScannedByUsers(space: number): boolean {
  const namespace = namespaceOf(space);
  return namespace === USER_DATA || namespace === INDEXES;
}

export function writeSpace(target: Uint8Array, offset: number, space: number): void {
  target[offset] = space >>> 24;
  target[offset + 1] = space >>> 16;
  target[offset + 2] = space >>> 8;
  target[offset + 3] = space;
}

export function readSpace(source: Uint8Array, offset: number): number {
  return (
    ((source[offset]! << 24) | (source[offset + 1]! << 16) | (source[offset + 2]! << 8) | source[offset + 3]!) >>> 0
  );
}

/** The id of the replica that a row key belongs to. */
export function readReplicaId(source: Uint8Array, offset: number): number {
  return (source[offset]! << 16) | (source[offset + 1]! << 8) | source[offset + 2]!;
}

/** Whether old versions of the row may be read. Its key begins at `start`. */
export function hasHistory(rowKey: Uint8Array, start: number): boolean {
  return rowKey[start + REPLICA_ID_BYTES] !== RETRIES;
}

/** Whether old versions of the rows of this space are kept. */
export function spaceHasHistory(space: number): boolean {
  return namespaceOf(space) !== RETRIES;
}

/**
 * Whether most rows of the space are deleted soon after they were put. Only their newest state may
 * be read.
 */
export function isShortLived(space: number): boolean {
  return namespaceOf(space) === TRANSACTIONS;
}

export function makeRowKey(space: number, key: Uint8Array): Uint8Array {
  const rowKey = new Uint8Array(SPACE_BYTES + key.length);
  writeSpace(rowKey, 0, space);
  rowKey.set(key, SPACE_BYTES);
  return rowKey;
}

/** A row key before all rows of a replica. All of them are before the start of the next replica. */
export function replicaStart(replicaId: number): Uint8Array {
  return makeRowKey(spaceOf(replicaId, 0), new Uint8Array(0));
}

/** Puts a replica id before a key that begins with its namespace, as keys do between nodes. */
export function rowOfReplica(replicaId: number, key: Uint8Array): Uint8Array {
  const rowKey = new Uint8Array(REPLICA_ID_BYTES + key.length);
  rowKey.set([replicaId >>> 16, replicaId >>> 8, replicaId]);
  rowKey.set(key, REPLICA_ID_BYTES);
  return rowKey;
}

/** Writes the 8-byte trailer that orders versions newest first. */
export function writeRevisionTrailer(target: Uint8Array, offset: number, revision: Revision): void {
  const high = ~Math.floor(revision / 0x1_0000_0000);
  const low = ~(revision >>> 0);
  target[offset] = high >>> 24;
  target[offset + 1] = high >>> 16;
  target[offset + 2] = high >>> 8;
  target[offset + 3] = high;
  target[offset + 4] = low >>> 24;
  target[offset + 5] = low >>> 16;
  target[offset + 6] = low >>> 8;
  target[offset + 7] = low;
}

export function readRevisionTrailer(source: Uint8Array, offset: number): Revision {
  const high = ~readSpace(source, offset) >>> 0;
  const low = ~readSpace(source, offset + 4) >>> 0;
  return high * 0x1_0000_0000 + low;
}
