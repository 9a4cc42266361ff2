// The size of a partition's tables does not say whether a split would help. Old versions disappear by themselves, every
// child gets all idempotency records, and the keys of one hash tag stay together. So a node samples the tables of its
// large replicas, and counts only the live rows that a split would divide (rule splits-follow-growth).

import { errorOrThrow } from '../../base/errors.ts';
import { xxHash32 } from '../../base/hash.ts';
import { DiskError } from '../../ports/disk.ts';
import { Slice } from '../../ports/slice.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { isAbsentAt } from '../../storage/lsm/record.ts';
import {
  EXPIRIES,
  INDEXES,
  LATEST,
  namespaceOf,
  readSpace,
  SPACE_BYTES,
  USER_DATA,
} from '../../storage/lsm/row-key.ts';
import { ChildRouter } from './row-routing.ts';
import type { SplitTuning } from './tuning.ts';

interface SizeOptions extends Pick<ClusterContext, 'host' | 'engine' | 'clock'> {
  readonly splitTuning: SplitTuning;
}

/** A large partition stays large down to this share of the limit, so that sampling errors do not withdraw a split. */
const HYSTERESIS = 0.85;
const SAMPLES_PER_LIMIT = 256;
const MAX_SAMPLES = 4096;
const MIN_STRIDE_BYTES = 1024;

/** The partitions on this node that exceed `maxPartitionBytes`. `previous` is the result of the previous call. */
export async function findLargePartitions(options: SizeOptions, previous: readonly number[]): Promise<number[]> {
  const { host, engine, splitTuning } = options;
  const large: number[] = [];
  for (const { partition, replicaId, isPresent } of host.groups) {
    const limit = splitTuning.maxPartitionBytes * (previous.includes(partition) ? HYSTERESIS : 1);
    const tableBytes = isPresent ? engine.splits.replicaBytes(replicaId) : -Infinity;
    if (tableBytes <= limit) continue;
    const strideBytes = Math.max(limit / SAMPLES_PER_LIMIT, tableBytes / MAX_SAMPLES, MIN_STRIDE_BYTES);
    try {
      if ((await divisibleBytes(options, partition, replicaId, strideBytes)) > limit) large.push(partition);
    } catch (error) {
      // The other replicas of an unreadable partition report its size.
      if (!(error instanceof DiskError)) errorOrThrow(error);
    }
  }
  return large;
}

/** Estimates twice the live bytes of the smaller of two children. A large hash tag only adds to the larger child. */
async function divisibleBytes(
  { host, engine, clock }: SizeOptions,
  partition: number,
  replicaId: number,
  strideBytes: number,
): Promise<number> {
  const router = new ChildRouter({ partitionCount: 2 * host.groups.length });
  const slice = new Slice(clock);
  let [left, right] = [0, 0];
  await engine.splits.sampleVersions(replicaId, strideBytes, async ({ rowKey, revision }) => {
    if (slice.isOver) await slice.turn();
    const space = readSpace(rowKey, 0);
    const namespace = namespaceOf(space);
    if (namespace !== USER_DATA && namespace !== INDEXES && namespace !== EXPIRIES) return;
    const key = rowKey.subarray(SPACE_BYTES);
    const newest = await engine.read(space, key, xxHash32(key, 0, key.length), LATEST);
    if (newest?.revision !== revision || isAbsentAt(newest.record, 0, host.wallClock)) return;
    const record = { value: newest.record, valueStart: 0, valueLength: newest.record.length };
    const child = router.childOf({ namespace, key, keyStart: 0, keyLength: key.length, ...record });
    if (child === 2 * partition) left++;
    else if (child === 2 * partition + 1) right++;
  });
  return 2 * Math.min(left, right) * strideBytes;
}
