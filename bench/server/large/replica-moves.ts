// The time and the peak memory of a cluster that copies replicas: a node that has missed half of the
// data catches up, a fourth node joins, and the fourth node is removed again.
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterStatus } from '../../../src/base/cluster-json.ts';
import { neededBytes } from '../../../src/server/config/default-sizes.ts';
import { compiled } from '../../runner/c-program.ts';
import { MANY_PARTITIONS } from '../../runner/cairn-cluster.ts';
import { startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { localPort } from '../../runner/loopback.ts';
import type { Bench, Figure, Row } from '../../runner/row.ts';
import { plainFigure } from '../../runner/statistics.ts';
import { stopwatch } from './capacity-run.ts';
import { shuffledIds } from './documents.ts';
import { CACHE_MB, CACHE_FLAGS, cairnStore, LARGE_BATCHES, load } from './stores.ts';

const MIB = 1 << 20;
const DOCUMENTED_MB = neededBytes({ memtableSizeBytes: 100 * MIB, blockCacheSizeBytes: CACHE_MB * MIB }) / MIB;
const TIMEOUT_MS = 30 * 60_000;
const POLL_MS = 500;

async function run(bench: Bench): Promise<readonly Figure[]> {
  compiled('replay');
  const ids = shuffledIds(bench.keys ?? (bench.quick ? 20_000 : 2_000_000));
  const firstPort = await localPort(4);
  const cluster = `--cluster=${[0, 1, 2].map((i) => `n${i + 1}=127.0.0.1:${firstPort + i}`).join(',')}`;
  // With the default count, the fourth node would cause a split.
  const layout = `--partitions=${bench.partitions ?? MANY_PARTITIONS}`;
  const start = (i: number, membership = cluster): Promise<CairnNode> => {
    const flags = [...CACHE_FLAGS, layout, `--node-id=n${i + 1}`, `--peer-port=${firstPort + i}`, membership];
    return startCairn(path.join(bench.folder, `n${i + 1}`), flags);
  };
  const nodes = await Promise.all([start(0), start(1), start(2)]);
  const [first] = nodes;

  await load(cairnStore(first), ids.subarray(0, ids.length / 2), LARGE_BATCHES);
  await nodes.pop()!.child.stop();
  await load(cairnStore(first), ids.subarray(ids.length / 2), LARGE_BATCHES);
  const { partitions: loaded } = await statusOf(first);

  await measure(bench, 'catch-up', 'a node catches up', nodes, async () => {
    nodes.push(await start(2));
    await until(nodes[2], ({ partitions }) => loaded.every((was, i) => partitions[i]!.appliedIndex >= was.commitIndex));
  });
  await measure(bench, 'join', 'a fourth node joins', nodes, async () => {
    nodes.push(await start(3, `--join=127.0.0.1:${firstPort}`));
    await until(first, (status) => isBalanced(status, 4));
  });
  await measure(bench, 'remove', 'the fourth node is removed', nodes, async () => {
    const response = await fetch(`${first.managementUrl}/api/v1/cluster/nodes/n4`, { method: 'DELETE' });
    if (!response.ok) throw new Error(`the removal was rejected: ${await response.text()}`);
    await until(first, (status) => isBalanced(status, 3));
  });
  return [];
}

/** `work` may add to `nodes`. */
async function measure(
  { report }: Bench,
  name: string,
  title: string,
  nodes: readonly CairnNode[],
  work: () => Promise<void>,
): Promise<void> {
  for (const { child } of nodes) child.resetPeak();
  const peaks: number[] = [];
  // A removed node exits, so its peak must be read while it runs.
  const sample = (): void => {
    for (const [i, { child }] of nodes.entries()) peaks[i] = Math.round(child.peakMegabytes()) || (peaks[i] ?? 0);
  };
  const sampler = setInterval(sample, POLL_MS);
  const elapsed = stopwatch();
  await work().finally(() => clearInterval(sampler));
  sample();
  const { seconds, cpuSeconds } = elapsed();
  report({ ...plainFigure(`moves-${name}`, title, 's', [seconds]), against: `${cpuSeconds.toFixed(1)} s of CPU` });
  report({
    ...plainFigure(`moves-${name}-memory`, `peak memory while ${title}`, 'MB', [Math.max(...peaks)]),
    against: `by node: ${peaks.join(', ')}`,
    bar: { reach: DOCUMENTED_MB, aim: 700, better: 'lower' },
  });
}

function isBalanced({ members, partitions }: ClusterStatus, nodeCount: number): boolean {
  const holders = new Set(partitions.flatMap(({ replicas }) => replicas));
  return holders.size === nodeCount && members?.nodes.length === nodeCount && members.waiting + members.moving === 0;
}

async function until(node: CairnNode, holds: (status: ClusterStatus) => boolean): Promise<void> {
  const deadline = performance.now() + TIMEOUT_MS;
  while (!holds(await statusOf(node))) {
    if (performance.now() > deadline) throw new Error(`expected the replicas to arrive within ${TIMEOUT_MS / 1000} s`);
    await sleep(POLL_MS);
  }
}

async function statusOf({ managementUrl }: CairnNode): Promise<ClusterStatus> {
  const response = await fetch(`${managementUrl}/api/v1/cluster`, { headers: { connection: 'close' } });
  return (await response.json()) as ClusterStatus;
}

export const replicaMoves: Row = { name: 'moves', title: 'catching up, joining and removing', isLong: true, run };
