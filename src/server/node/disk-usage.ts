// Says what a node's disk holds beside live data. The indexes of the tables give the size of each namespace. Old and
// live versions share their blocks, so a sample estimates the history.

import type { DiskUsageJson } from '../../base/diagnosis-json.ts';
import { xxHash32 } from '../../base/hash.ts';
import { isAbsentAt } from '../../storage/lsm/record.ts';
import {
  EXPIRIES,
  INDEXES,
  LATEST,
  namespaceOf,
  readSpace,
  replicaOf,
  RETRIES,
  SPACE_BYTES,
  USER_DATA,
} from '../../storage/lsm/row-key.ts';
import { Slice } from '../../ports/slice.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Node } from './node.ts';

type StoredNode = Pick<Node, 'engine' | 'host' | 'log' | 'identity'>;
export type TableContent = 'values' | 'indexes' | 'remembered_responses' | 'other';

const CONTENTS: Readonly<Record<number, TableContent>> = {
  [USER_DATA]: 'values',
  [INDEXES]: 'indexes',
  [EXPIRIES]: 'indexes',
  [RETRIES]: 'remembered_responses',
};
/** The share of the history is then right within about 3 % of the values. */
const SAMPLES = 1024;
const MIN_STRIDE_BYTES = 1024;

/** `other` includes the indexes and filters of the table files, and the rows of replicas that have left the node. */
export function tableBytesOf({ engine, host }: StoredNode): Record<TableContent, number> {
  const present = new Set(host.groups.flatMap(({ isPresent, replicaId }) => (isPresent ? replicaId : [])));
  const sizes = { values: 0, indexes: 0, remembered_responses: 0 };
  let other = engine.stats().levels.reduce((sum, { bytes }) => sum + bytes, 0);
  for (const [space, bytes] of engine.bytesBySpace()) {
    const content = CONTENTS[namespaceOf(space)] ?? 'other';
    if (content === 'other' || !present.has(replicaOf(space))) continue;
    sizes[content] += bytes;
    other -= bytes;
  }
  return { ...sizes, other };
}

export async function diskUsageOf(node: StoredNode, clock: Clock): Promise<DiskUsageJson> {
  const { engine, log, identity } = node;
  const tables = tableBytesOf(node);
  const unflushedBytes = unflushedBytesOf(node);
  const historyBytes = Math.round(tables.values * (await historyShare(node, clock)));
  const freeBytes = await engine.space.freeBytes(Infinity);
  return {
    nodeId: identity.nodeId,
    liveBytes: tables.values - historyBytes + unflushedBytes,
    historyBytes,
    indexBytes: tables.indexes,
    rememberedResponseBytes: tables.remembered_responses,
    logBytes: log.usage.heldBytes,
    ballastBytes: engine.space.ballastBytes,
    otherBytes: tables.other,
    freeBytes: Number.isFinite(freeBytes) ? freeBytes : null,
  };
}

/** Recent writes are in no table, and they may be all the data of a small node. */
function unflushedBytesOf({ engine, host }: StoredNode): number {
  return [...engine.unflushedBytesBySpace(host.wallClock)]
    .filter(([space]) => namespaceOf(space) === USER_DATA)
    .reduce((sum, [, bytes]) => sum + bytes, 0);
}

/** The share of the stored versions that are overwritten, deleted or expired. */
async function historyShare({ engine, host }: StoredNode, clock: Clock): Promise<number> {
  const replicas = host.groups.flatMap(({ isPresent, replicaId }) => (isPresent ? replicaId : []));
  const totalBytes = replicas.reduce((sum, replicaId) => sum + engine.splits.replicaBytes(replicaId), 0);
  const strideBytes = Math.max(MIN_STRIDE_BYTES, totalBytes / SAMPLES);
  const slice = new Slice(clock);
  let [versions, old] = [0, 0];
  for (const replicaId of replicas) {
    await engine.splits.sampleVersions(replicaId, strideBytes, async ({ rowKey, revision }) => {
      if (slice.isOver) await slice.turn();
      const space = readSpace(rowKey, 0);
      if (namespaceOf(space) !== USER_DATA) return;
      const key = rowKey.subarray(SPACE_BYTES);
      const newest = await engine.read(space, key, xxHash32(key, 0, key.length), LATEST);
      versions++;
      if (newest?.revision !== revision || isAbsentAt(newest.record, 0, host.wallClock)) old++;
    });
  }
  return old / Math.max(1, versions);
}
