import { setTimeout as sleep } from 'node:timers/promises';
import { binaryLoad, buildBinaryLoad } from '../runner/binary-load.ts';
import { startCairnCluster, type CairnCluster } from '../runner/cairn-cluster.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { ratioFigure } from '../runner/statistics.ts';
import { LONG_WORK, type LongWork } from './long-work.ts';

/**
 * Requests under way on each connection. Further ones wait, and their latency includes the wait.
 */
const OPEN_LOOP_PIPELINE = 64;

/** The GETs and the PUTs that measure the delay. They are so few that they don't delay each other. */
const PROBES = { connections: 6, pipeline: OPEN_LOOP_PIPELINE, keys: 10_000, ratePerSecond: 500 } as const;
const PROBE_OPS = ['get', 'put'] as const;

/** The p99 of each of PROBE_OPS in µs, while the cluster does the work. The work arrives at one node after the other. */
async function p99Beside({ nodes }: CairnCluster, work: LongWork, seconds: number): Promise<number[]> {
  const port = nodes.map(({ clientPort }) => clientPort);
  const endMs = performance.now() + seconds * 1000;
  const repeatWork = async (): Promise<void> => {
    for (let count = 0; performance.now() < endMs; count++) {
      await Promise.all([work.run(nodes[count % nodes.length]!, count), sleep(work.everyMs)]);
    }
  };
  const probes = Promise.all(PROBE_OPS.map((op) => binaryLoad({ ...PROBES, op, port, seconds })));
  const [results] = await Promise.all([probes, repeatWork()]);
  return results.map(({ p99Ms }) => p99Ms * 1000);
}

async function runBesideWork(bench: Bench, size: number): Promise<readonly Figure[]> {
  const { folder, rounds, seconds, say } = bench;
  buildBinaryLoad();
  const clusters: CairnCluster[] = [];
  for (const partitions of [1, 64]) {
    const cluster = await startCairnCluster({ ...bench, folder: `${folder}/${partitions}` }, partitions, [], size);
    const { keys, connections } = PROBES;
    const port = cluster.nodes[0]!.clientPort;
    await binaryLoad({ op: 'put', port, connections, pipeline: 16, keys, requests: keys, sequential: true });
    clusters.push(cluster);
  }
  const figures: Figure[] = [];
  for (const work of LONG_WORK) {
    for (const { nodes } of clusters) await work.prepare?.(nodes[0]!);
    // By cluster and round. The first round only warms up.
    const results: number[][][] = clusters.map(() => []);
    for (let round = 0; round <= rounds; round++) {
      for (const [i, cluster] of clusters.entries()) {
        const p99s = await p99Beside(cluster, work, round === 0 ? 1 : seconds);
        if (round > 0) results[i]!.push(p99s);
      }
    }
    say(`measured beside ${work.title}`);
    PROBE_OPS.forEach((op, i) => {
      const [one = [], many = []] = results.map((byRound) => byRound.map((p99s) => p99s[i]!));
      figures.push(
        ratioFigure(
          `${op}-p99-beside-${work.name}-${size}`,
          `${op.toUpperCase()} p99 beside ${work.title}`,
          { reach: 1, aim: 0.75, better: 'lower' },
          { name: '1 partition', unit: 'us', rounds: one },
          { name: '64 partitions', unit: 'us', rounds: many },
        ),
      );
    });
  }
  for (const cluster of clusters) await cluster.stop();
  return figures;
}

export const besideWork: readonly Row[] = [1, 3].map((size) => ({
  name: `beside-work-${size}`,
  title: `p99 of GET and PUT beside long work on ${size === 1 ? 'one node' : 'three nodes'}, 1 against 64 partitions`,
  isLong: true,
  run: (bench) => runBesideWork(bench, size),
}));
