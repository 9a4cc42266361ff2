// Compares the replicas of children with the replica of their parent, on a node that has just prepared a split. This
// file has its own table of where each kind of row belongs, and does not use the product's router.

import { etcdPartition } from '../../src/base/etcd-keys.ts';
import { EXPIRY_PARTITION_AT } from '../../src/database/commands/expiry-rows.ts';
import { keyOfIndexRow } from '../../src/database/commands/index-rows.ts';
import { hashKey } from '../../src/database/commands/key.ts';
import { PROGRESS_PARTITION_AT } from '../../src/database/index-catalog/index-progress.ts';
import { recordPayloadStart } from '../../src/storage/lsm/record.ts';
import { ATTACHMENTS, CLUSTER_DATA, EXPIRIES, INDEXES, RETRIES, USER_DATA } from '../../src/storage/lsm/row-key.ts';

/** A version that a scan has found. */
export interface ScannedRow {
  readonly key: Buffer;
  readonly revision: number;
  readonly record: Buffer;
}

/** What a parent and its children show in one namespace at one revision. */
export interface FamilyScan {
  readonly namespace: number;
  readonly parent: readonly ScannedRow[];
  /** By partition. */
  readonly children: ReadonlyMap<number, readonly ScannedRow[]>;
}

type Placement = number | 'every child' | 'any one child' | 'no child';

/** Returns how the children break rule children-equal-their-parent, or null. `partitions` is the new count. */
export function childrenProblem({ namespace, parent, children }: FamilyScan, partitions: number): string | null {
  const left = new Map(Array.from(children, ([child, rows]) => [child, new Set(rows.map(textOf))]));
  for (const row of parent) {
    const placement = placementOf(namespace, row, partitions);
    const holders = [...left].filter(([child, rows]) => rows.delete(textOf(inChild(namespace, row, child))));
    const found = holders.map(([child]) => child);
    if (isPlaced(placement, found, children.size)) continue;
    const where = typeof placement === 'number' ? `partition ${placement}` : placement;
    return `expected the row ${textOf(row)} in ${where}, found it in [${found.join(', ')}]`;
  }
  for (const [child, [row]] of left) if (row !== undefined) return `partition ${child} has the extra row ${row}`;
  return null;
}

function isPlaced(placement: Placement, holders: readonly number[], childCount: number): boolean {
  if (placement === 'every child') return holders.length === childCount;
  if (placement === 'no child') return holders.length === 0;
  return holders.length === 1 && (placement === 'any one child' || holders[0] === placement);
}

function placementOf(namespace: number, { key, record }: ScannedRow, partitions: number): Placement {
  const partitionOf = (userKey: Uint8Array): number => hashKey(userKey, partitions).partition;
  const name = key.toString('latin1');
  switch (namespace) {
    case USER_DATA:
      return partitionOf(key);
    case EXPIRIES:
      return partitionOf(record.subarray(recordPayloadStart(record, 0, record.length)));
    case INDEXES:
      return isProgress(key) ? 'every child' : partitionOf(userKeyOfIndexRow(key, record));
    case RETRIES:
      if (name.startsWith('count/') || name.startsWith('claims/')) return 'no child';
      if (name.startsWith('w')) return Math.floor(key[1]! / (256 / partitions));
      return name.startsWith('claim/') || name.startsWith('inherited/') ? 'any one child' : 'every child';
    case ATTACHMENTS:
      return etcdPartition(partitions);
    case CLUSTER_DATA:
      return name === 'split-seal' ? 'no child' : 'every child';
    default:
      return 'no child';
  }
}

export function userKeyOfIndexRow(key: Uint8Array, record: Uint8Array): Uint8Array {
  const row = { key, keyStart: 0, keyLength: key.length, value: record, valueStart: 0, valueLength: record.length };
  return keyOfIndexRow(row);
}

/** The keys of some rows name their partition. */
function inChild(namespace: number, row: ScannedRow, child: number): ScannedRow {
  const isExpiry = namespace === EXPIRIES;
  if (!isExpiry && (namespace !== INDEXES || !isProgress(row.key))) return row;
  const key = Buffer.from(row.key);
  key.writeUInt32BE(child, isExpiry ? EXPIRY_PARTITION_AT : PROGRESS_PARTITION_AT);
  return { ...row, key };
}

function isProgress(indexRowKey: Buffer): boolean {
  return indexRowKey.readUInt32BE(0) === 0;
}

function textOf({ key, revision, record }: ScannedRow): string {
  return JSON.stringify([key.toString('latin1'), revision, record.toString('latin1')]);
}
