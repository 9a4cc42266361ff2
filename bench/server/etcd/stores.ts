import { startCairnCluster } from '../../runner/cairn-cluster.ts';
import { readStatus, runCommand, startCairn } from '../../runner/cairn-node.ts';
import type { Item } from '../../runner/etcd-requests.ts';
import { Etcd, putAll } from '../../runner/etcd.ts';
import type { Target } from '../../runner/replay.ts';
import type { Bar, Bench, Figure, Series } from '../../runner/row.ts';
import { ratioFigure } from '../../runner/statistics.ts';

/** A cluster that serves etcd's API. */
export interface EtcdStore {
  readonly name: string;
  /** The URLs of all nodes. */
  readonly endpoints: readonly string[];
  leader(): Promise<Target>;
  fill(items: readonly Item[]): Promise<void>;
}

/** Starts Cairn and etcd, and returns them in this order. */
export async function startStores(bench: Bench, nodeCount: 1 | 3): Promise<readonly EtcdStore[]> {
  const etcd = await Etcd.start(bench.folder, nodeCount);
  const reference: EtcdStore = {
    name: 'etcd',
    endpoints: etcd.endpoints,
    leader: () => Promise.resolve(etcd.leader),
    fill: (items) => etcd.fill(items),
  };
  return [await startCairnStore(bench, nodeCount), reference];
}

export async function startCairnStore(bench: Bench, nodeCount: 1 | 3): Promise<EtcdStore> {
  const flags = ['--etcd-port=0'];
  const nodes =
    nodeCount === 1
      ? [await startCairn(bench.folder, flags)]
      : (await startCairnCluster(bench, bench.partitions, flags)).nodes;
  await runCommand(nodes[0]!, 'etcd', 'enable');
  const listed = await Promise.all(nodes.map((node) => readStatus(node, 'ports')));
  const ports = listed.map((text) => (JSON.parse(text) as { ports: { etcd: number } }).ports.etcd);
  const leader = async (): Promise<Target> => {
    const status = JSON.parse(await readStatus(nodes[0]!, 'etcd')) as { leader: string };
    const port = ports.find((_, i) => status.leader === `n${i + 1}`) ?? ports[0]!;
    return { protocol: 'grpc', port, cpuMs: () => nodes.reduce((sum, { child }) => sum + child.cpuMs(), 0) };
  };
  const endpoints = ports.map((port) => `http://127.0.0.1:${port}`);
  return { name: 'Cairn', endpoints, leader, fill: async (items) => putAll(await leader(), items) };
}

/** `rates` has the rounds of Cairn, then those of etcd. */
export function againstEtcd(name: string, title: string, bar: Bar | null, rates: readonly number[][]): Figure {
  const series = (store: string, i: number): Series => ({ name: store, unit: '/s', rounds: rates[i]! });
  return ratioFigure(name, title, bar, series('Cairn', 0), series('etcd', 1));
}

/** Runs `task` for the numbers below `count`, with `concurrency` tasks in flight. */
export async function forEachNumber(
  count: number,
  concurrency: number,
  task: (number: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) await task(next++);
  };
  await Promise.all(Array.from({ length: concurrency }, work));
}

/** The rate of work that handles `count` items. */
export async function perSecond(count: number, work: () => Promise<void>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return (count * 1000) / (performance.now() - startedMs);
}
