import type { Revision } from '../../../src/base/times.ts';
import { IndexRows, indexStart, keyOfIndexRow, type Index } from '../../../src/database/commands/index-rows.ts';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import type { Cursor } from '../../../src/storage/lsm/cursor.ts';
import { recordContentType, recordExpiresAt, recordPayloadStart } from '../../../src/storage/lsm/record.ts';
import { INDEXES, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';

/** A replica at an instant. */
export interface ReplicaAt {
  readonly engine: Engine;
  readonly group: Group;
  readonly at: Revision;
}

/** The index rows that the replica has, one line each, in order. Progress rows are left out. */
export async function storedRows(replica: ReplicaAt): Promise<string[]> {
  const lines: string[] = [];
  await visit(replica, INDEXES, indexStart(1), (row) => {
    lines.push(lineOf(keyOf(row), keyOfIndexRow(row), recordExpiresAt(row.value, row.valueStart)));
  });
  return lines.sort();
}

/** The lines that `storedRows` must give, by the values of the replica. */
export async function neededRows(replica: ReplicaAt, indexes: readonly Index[]): Promise<string[]> {
  const lines: string[] = [];
  await visit(replica, USER_DATA, new Uint8Array(0), (row) => {
    const { value, valueStart, valueLength } = row;
    if (recordContentType(value, valueStart) !== '') return;
    const key = keyOf(row);
    const start = recordPayloadStart(value, valueStart, valueLength);
    for (const index of indexes) {
      if (!key.subarray(0, index.prefix.length).equals(index.prefix)) continue;
      const rows = new IndexRows().fill(index, key, value, start, valueStart + valueLength);
      for (let i = 0; i < rows.count; i++) {
        lines.push(lineOf(rows.bytes.subarray(rows.start(i), rows.end(i)), key, recordExpiresAt(value, valueStart)));
      }
    }
  });
  return lines.sort();
}

/** How many progress rows the replica has. */
export async function progressRowCount(replica: ReplicaAt): Promise<number> {
  let count = 0;
  await visit(replica, INDEXES, new Uint8Array(0), (row) => void (count += Number(keyOf(row).readUInt32BE(0) === 0)));
  return count;
}

function keyOf({ key, keyStart, keyLength }: Cursor): Buffer {
  return Buffer.from(key.subarray(keyStart, keyStart + keyLength));
}

function lineOf(row: Uint8Array, key: Uint8Array, expiresAt: Revision): string {
  return `${Buffer.from(key).toString('latin1')} ${Buffer.from(row).toString('hex')} until ${expiresAt}`;
}

async function visit(
  { engine, group, at }: ReplicaAt,
  namespace: number,
  startKey: Uint8Array,
  take: (row: Cursor) => void,
): Promise<void> {
  const cursor = engine.scan({
    spaces: [spaceOf(group.replicaId, namespace)],
    startKey,
    endKey: null,
    at,
    expiryAt: at,
  });
  try {
    while (!cursor.seekToFirst()) await cursor.load();
    while (cursor.valid) {
      take(cursor);
      while (!cursor.next()) await cursor.load();
    }
  } finally {
    cursor.close();
  }
}
