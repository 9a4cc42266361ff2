// A node joins a cluster with one large partition, while a client writes at a fixed rate. The values are random text,
// which the tables cannot compress. They are large, so that loading costs little.
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterStatus } from '../../../src/base/cluster-json.ts';
import { diskSpaceSync } from '../../../src/platform/disk/disk-space.ts';
import { neededBytes } from '../../../src/server/config/default-sizes.ts';
import { metric, readStatus, settle, startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { diskBytes } from '../../runner/data-files.ts';
import { localPort } from '../../runner/loopback.ts';
import { Unavailable, type Bench, type Figure, type Row } from '../../runner/row.ts';
import { plainFigure } from '../../runner/statistics.ts';
import { BYTES_PER_GB, stopwatch } from './capacity-run.ts';
import { checkValues, keyOf, load, PacedCalls, put, tally, valueOf, type Written } from './random-values.ts';
import { CACHE_FLAGS, CACHE_MB } from './stores.ts';

const MIB = 1 << 20;
const DOCUMENTED_MB = neededBytes({ memtableSizeBytes: 100 * MIB, blockCacheSizeBytes: CACHE_MB * MIB }) / MIB;
const LOADED_VALUE_BYTES = 1_000_000;
/** 5 MB/s. */
const [WRITTEN_VALUE_BYTES, WRITES_PER_SECOND] = [100_000, 50];
/** The new node has caught up when it lacks at most the writes of one second. */
const MAX_LAG_ENTRIES = WRITES_PER_SECOND;
/** Two replicas, with room for their logs and compactions. */
const DISK_PER_PARTITION = 4;
const TIMEOUT_MS = 60 * 60_000;
const PROGRESS_MS = 60_000;
const POLL_MS = 500;

async function run({ folder, partitionGigabytes, report, say }: Bench): Promise<readonly Figure[]> {
  const neededGigabytes = DISK_PER_PARTITION * partitionGigabytes;
  if (diskSpaceSync(folder).freeBytes < neededGigabytes * BYTES_PER_GB)
    throw new Unavailable(`needs ${neededGigabytes} GB of free disk space: lower --partition-gb`);
  const port = await localPort(2);
  const start = (i: number, ...flags: readonly string[]): Promise<CairnNode> =>
    startCairn(path.join(folder, `n${i}`), [
      ...CACHE_FLAGS,
      `--node-id=n${i}`,
      `--peer-port=${port + i - 1}`,
      ...flags,
    ]);
  const first = await start(1, '--partitions=1', `--cluster=n1=127.0.0.1:${port}`);
  const keyCount = Math.ceil((partitionGigabytes * BYTES_PER_GB) / LOADED_VALUE_BYTES);
  const loading = stopwatch();
  const retries = await load(first, keyCount, LOADED_VALUE_BYTES);
  await settle(first);
  say(
    `loaded ${keyCount} values in ${loading().seconds.toFixed(0)} s, ${(diskBytes(path.join(folder, 'n1')) / BYTES_PER_GB).toFixed(1)} GB on disk`,
  );
  if (retries.length > 0) say(`the load has retried ${retries.length} writes, which do not count: ${tally(retries)}`);

  first.child.resetPeak();
  const acknowledged: Written[] = [];
  const writer = new PacedCalls(WRITES_PER_SECOND, async (id, agent) => {
    // The new keys lie all over the partition.
    const key = `${keyOf((id * 7919) % keyCount)}:${id}`;
    const failure = await put(first, agent, key, valueOf(id, WRITTEN_VALUE_BYTES));
    if (failure === null) acknowledged.push({ key, id });
    return failure;
  });
  const elapsed = stopwatch();
  const second = await start(2, `--join=127.0.0.1:${port}`);
  const sayProgress = (lag: number): void =>
    say(`the new node lacks ${lag} entries; failed writes: ${tally(writer.failures)}`);
  await untilCaughtUp(first, second, MAX_LAG_ENTRIES, sayProgress).finally(() => writer.stop());
  const { seconds, cpuSeconds } = elapsed();
  const peaks = [first, second].map(({ child }) => Math.round(child.peakMegabytes()));
  const times = await writer.times();
  const { failures } = writer;

  const rate = ((acknowledged.length * WRITTEN_VALUE_BYTES) / seconds / 1e6).toFixed(1);
  const percentile = (share: number): number => times[Math.floor(share * (times.length - 1))]!;
  const figures: readonly Figure[] = [
    {
      ...plainFigure('join-partition', `a node joins a partition of ${partitionGigabytes} GB`, 's', [seconds]),
      against: `${cpuSeconds.toFixed(1)} s of CPU`,
    },
    {
      ...plainFigure('join-partition-memory', 'peak memory during the join', 'MB', [Math.max(...peaks)]),
      against: `sender ${peaks[0]}, receiver ${peaks[1]}`,
      bar: { reach: DOCUMENTED_MB, aim: 700, better: 'lower' },
    },
    {
      ...plainFigure('join-partition-writes', 'p99 of writes during the join', 'ms', [percentile(0.99)]),
      against: `${times.length} writes, ${rate} MB/s, ${failures.length} failed, slowest ${percentile(1).toFixed(0)} ms`,
    },
  ];
  for (const figure of figures) report(figure);
  say(`the sender has sent ${await metric(first, 'cairn_snapshots_sent_total')} snapshots`);
  if (failures.length > 0) say(`failed writes: ${tally(failures)}`);
  const index = await untilCaughtUp(first, second, 0, sayProgress);
  const loaded = Array.from({ length: keyCount }, (_, id) => ({ key: keyOf(id), id }));
  await checkValues(second, loaded, LOADED_VALUE_BYTES);
  await checkValues(second, acknowledged, WRITTEN_VALUE_BYTES);
  say(`the new node has applied all ${index} entries, and has the sampled values from before and during the join`);
  if (failures.length > 0) throw new Error(`${failures.length} writes have failed during the join`);
  return [];
}

/** Resolves with the joiner's applied index, when its replica is a member and lacks at most `maxLag` entries. */
async function untilCaughtUp(
  first: CairnNode,
  joiner: CairnNode,
  maxLag: number,
  onProgress: (lag: number) => void,
): Promise<number> {
  const statusOf = async (node: CairnNode): Promise<ClusterStatus> =>
    JSON.parse(await readStatus(node, 'cluster')) as ClusterStatus;
  const deadline = performance.now() + TIMEOUT_MS;
  let reportedMs = performance.now();
  while (performance.now() < deadline) {
    await sleep(POLL_MS);
    // On a busy machine a request may fail.
    const statuses = await Promise.all([statusOf(joiner), statusOf(first)]).catch(() => null);
    if (statuses === null || !statuses.every((status) => 'partitions' in status)) continue;
    const [{ nodeId, partitions: joined }, { partitions, members }] = statuses;
    const { appliedIndex } = joined[0]!;
    const { commitIndex, replicas } = partitions[0]!;
    const isSettled = members !== null && members.waiting + members.moving === 0 && replicas.includes(nodeId);
    if (isSettled && appliedIndex > 0 && commitIndex - appliedIndex <= maxLag) return appliedIndex;
    if (performance.now() - reportedMs < PROGRESS_MS) continue;
    reportedMs = performance.now();
    onProgress(commitIndex - appliedIndex);
  }
  const logs = [first, joiner].map(({ child }) => child.lastLines()).join('\n');
  throw new Error(`expected the node to catch up within ${TIMEOUT_MS / 1000} s:\n${logs}`);
}

export const largePartition: Row = { name: 'join-partition', title: 'joining a large partition', isLong: true, run };
