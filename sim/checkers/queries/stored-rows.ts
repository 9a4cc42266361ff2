// A count relies on index rows alone (rule no-row-outlives-its-value). The log does not show what compactions, snapshots
// and splits make of the rows, and answers try only some read timestamps. So this checker reads all versions that a
// replica has stored, and compares the rows with the values at every timestamp at which a query may read the index.

import { NO_BYTES } from '../../../src/base/bytes.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import type { Node } from '../../../src/server/node/node.ts';
import {
  INDEXES,
  LATEST,
  makeRowKey,
  readSpace,
  SPACE_BYTES,
  spaceOf,
  TRANSACTIONS,
  USER_DATA,
} from '../../../src/storage/lsm/row-key.ts';
import type { Reached } from '../../cluster/reached.ts';
import { InvariantViolation } from '../invariant-violation.ts';
import { shownKey } from './answers.ts';
import { idOf, indexRowsOf } from './index-rows.ts';
import { RowHistory, type LiveRow } from './row-history.ts';
import { rowOf, type Row } from './written-entries.ts';

/** A read that waits for the disk may see a part of a later entry. The next one finds the blocks in the cache. */
const TRIES = 3;

/** Checks the node's replicas, even while clients write. Throws an InvariantViolation. */
export async function checkStoredRows(node: Node, reached: Reached): Promise<void> {
  if (node.indexes.known.length === 0) return;
  const where = node.mirror.status().role === 'source' ? 'source' : 'mirror';
  for (const group of node.host.groups) {
    for (let tries = 0; tries < TRIES && group.isPresent; tries++) {
      const count = await checkReplica(node, group);
      if (count === null) continue;
      reached.count(`timestamps at which the index rows of a ${where} were checked`, count);
      break;
    }
  }
}

/** Resolves with the number of comparisons, or with null if the replica has changed meanwhile. */
async function checkReplica(node: Node, group: Group): Promise<number | null> {
  const { engine, indexes } = node;
  const { replicaId, appliedIndex } = group;
  const { known } = indexes;
  const stored = [...(await versionsIn(node, replicaId, USER_DATA)), ...(await versionsIn(node, replicaId, INDEXES))];
  const history = { [USER_DATA]: new RowHistory(), [INDEXES]: new RowHistory() };
  for (const row of stored) history[row.namespace as keyof typeof history].add(row);
  const intents = liveIntents(await versionsIn(node, replicaId, TRANSACTIONS));
  const byKey = Map.groupBy(
    stored.filter(({ userKey }) => userKey !== undefined),
    ({ userKey }) => Buffer.from(userKey!).toString('latin1'),
  );
  let count = 0;
  let violation: InvariantViolation | null = null;
  for (const index of known) {
    const prefix = Buffer.from(index.prefix).toString('latin1');
    const rowsOfValues = new Map<LiveRow | null, string[]>([[null, []]]);
    for (const [key, versions] of byKey) {
      // A snapshot may already have some rows of a later resolve. A query waits until that entry has been applied.
      if (!key.startsWith(prefix) || intents.some((intent) => intent.includes(key))) continue;
      const rows = new Set(
        versions.flatMap((row) => (row.namespace === INDEXES && idOf(row.key) === index.id ? row.key : [])),
      );
      const changes = [
        ...history[USER_DATA].versionsOf(key),
        ...[...rows].flatMap((row) => history[INDEXES].versionsOf(row)),
      ];
      for (const at of lastInstants(changes)) {
        if (at < engine.history.floor || !(await indexes.isWhole([group], index.id, at))) continue;
        const value = history[USER_DATA].find(key, at);
        const needed = rowsOfValues.getOrInsertComputed(value, () => indexRowsOf(index, value!));
        const found = [...rows].filter((row) => history[INDEXES].find(row, at) !== null);
        const place = `of ${shownKey(key)} @${at} in index "${index.name}" of ${node.service.nodeId}`;
        if (found.some((row) => !needed.includes(row)))
          violation ??= new InvariantViolation('no-row-outlives-its-value', `a row ${place} has no value`);
        else if (found.length < needed.length)
          violation ??= new InvariantViolation('rows-with-their-value', `a row ${place} is missing`);
        count++;
      }
    }
  }
  if (!group.isPresent || group.replicaId !== replicaId || group.appliedIndex !== appliedIndex) return null;
  if (violation !== null) throw violation;
  return count;
}

/** Returns the payloads, which contain the locked keys. The newest version of a row comes first. */
function liveIntents(versions: readonly Row[]): string[] {
  const newest = new Map(versions.toReversed().map(({ key, payload }) => [key, payload]));
  return [...newest].flatMap(([key, payload]) => (key.startsWith('lock/') && payload !== null ? payload : []));
}

/** What a reader finds changes only at revisions and expiries. So one timestamp stands for all back to the last change. */
function lastInstants(versions: readonly Row[]): Set<number> {
  const changes = versions.flatMap(({ revision, expiresAt }) => [revision, expiresAt]);
  return new Set([LATEST, ...changes].map((change) => Math.min(change, LATEST) - 1));
}

async function versionsIn({ engine }: Node, replicaId: number, namespace: number): Promise<Row[]> {
  const space = spaceOf(replicaId, namespace);
  const lower = makeRowKey(space, NO_BYTES);
  const cursor = engine.cursor({ lower, upper: makeRowKey(space + 1, NO_BYTES) });
  const rows: Row[] = [];
  try {
    while (!cursor.seek(lower, LATEST)) await cursor.load();
    while (cursor.valid && readSpace(cursor.key, cursor.keyStart) === space) {
      const { key, keyStart, keyLength, value, valueStart, valueLength, revision } = cursor;
      const ownKey = Buffer.from(key.subarray(keyStart + SPACE_BYTES, keyStart + keyLength));
      rows.push(rowOf(namespace, ownKey, revision, Buffer.from(value.subarray(valueStart, valueStart + valueLength))));
      while (!cursor.next()) await cursor.load();
    }
    return rows;
  } finally {
    cursor.close();
  }
}
