// How evenly one busy client spreads its reads. The nodes count the requests, including the client's probes.
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CairnClient } from '../../src/client/index.ts';
import { startCairnCluster, type CairnCluster } from '../runner/cairn-cluster.ts';
import type { Bar, Bench, Figure, Row } from '../runner/row.ts';
import { plainFigure, sum } from '../runner/statistics.ts';

const SIZES = [4, 6, 9];
const TAGS = 4096;
const BAR: Bar = { reach: 1.2, aim: 1.1, better: 'lower' };
const WARM_UP_SECONDS = 3;
/** A new cluster needs a moment to plan its first split, so one quiet status proves nothing. */
const QUIET_SECONDS = 5;
const SETTLE_LIMIT_SECONDS = 180;

interface Workload {
  /** The label in `cairn_tcp_requests_total`. */
  readonly kind: string;
  readonly callsPerNode: number;
  readonly read: (client: CairnClient, tag: number) => Promise<unknown>;
}

const WORKLOADS: readonly Workload[] = [
  { kind: 'get', callsPerNode: 256, read: (client, tag) => client.get(`{${tag}}:item`) },
  { kind: 'range', callsPerNode: 32, read: (client, tag) => client.rangePage({ prefix: `{${tag}}:` }) },
];

interface Status {
  readonly members: { readonly waiting: number; readonly moving: number };
  readonly splits: { readonly planned?: unknown; readonly split: unknown };
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  for (const size of bench.quick ? SIZES.slice(0, 1) : SIZES) {
    const setting = { ...bench, folder: path.join(bench.folder, String(size)) };
    const cluster = await startCairnCluster(setting, undefined, [], size);
    if (!bench.quick) await untilSettled(cluster);
    const client = new CairnClient({ endpoints: cluster.nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`) });
    try {
      await client.batch(Array.from({ length: TAGS }, (_, tag) => ({ put: `{${tag}}:item`, value: tag })));
      for (const workload of WORKLOADS) bench.report(await measure(bench, cluster, client, workload));
    } finally {
      await client.close();
      await cluster.stop();
    }
  }
  return [];
}

async function measure(bench: Bench, cluster: CairnCluster, client: CairnClient, workload: Workload): Promise<Figure> {
  const { kind, callsPerNode, read } = workload;
  const size = cluster.nodes.length;
  const round = async (seconds: number): Promise<number> => {
    const before = await requestCounts(cluster, kind);
    const endMs = performance.now() + seconds * 1000;
    const readUntilEnd = async (): Promise<void> => {
      while (performance.now() < endMs) await read(client, Math.floor(Math.random() * TAGS));
    };
    await Promise.all(Array.from({ length: size * callsPerNode }, readUntilEnd));
    const counts = (await requestCounts(cluster, kind)).map((count, i) => count - before[i]!);
    bench.say(`${kind}s by node: ${counts.join(', ')}`);
    return (Math.max(...counts) * size) / sum(counts);
  };
  if (!bench.quick) await round(WARM_UP_SECONDS);
  const rounds: number[] = [];
  while (rounds.length < bench.rounds) rounds.push(await round(bench.seconds));
  const title = `${kind}s at the busiest of ${size} nodes, as a multiple of the mean`;
  return { ...plainFigure(`client-balance-${kind}-${size}`, title, 'x', rounds), bar: BAR };
}

function requestCounts({ nodes }: CairnCluster, kind: string): Promise<number[]> {
  const line = new RegExp(`^cairn_tcp_requests_total\\{kind="${kind}",code="ok"\\} (\\d+)`, 'm');
  return Promise.all(
    nodes.map(async ({ managementUrl }) => {
      const metrics = await (await fetch(`${managementUrl}/metrics`)).text();
      return Number(line.exec(metrics)?.[1] ?? 0);
    }),
  );
}

/** Waits until no split is planned or running, and no replica has to move. */
async function untilSettled({ nodes }: CairnCluster): Promise<void> {
  const isQuiet = async (): Promise<boolean> => {
    const { members, splits } = (await (await fetch(`${nodes[0]!.managementUrl}/api/v1/cluster`)).json()) as Status;
    return members.waiting + members.moving === 0 && !splits.planned && !splits.split;
  };
  for (let seconds = 0, quietSeconds = 0; quietSeconds < QUIET_SECONDS; seconds++) {
    if (seconds > SETTLE_LIMIT_SECONDS) throw new Error(`splits or moves did not end within ${SETTLE_LIMIT_SECONDS} s`);
    await sleep(1000);
    // A node has no status while it switches to the new partitions.
    quietSeconds = (await isQuiet().catch(() => false)) ? quietSeconds + 1 : 0;
  }
}

export const clientBalance: Row = {
  name: 'client-balance',
  title: 'how evenly the client spreads gets, and ranges within a hash tag',
  run,
};
