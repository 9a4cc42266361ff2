import type { ClusterStatus } from '../../../src/base/cluster-json.ts';
import type { Cluster } from '../cluster.ts';
import { sleep } from '../system.ts';
import { ChaosViolation } from '../violation.ts';
import { zoneOf } from './geography.ts';
import { settled, spreadOverZones } from './placement.ts';

const POLL_INTERVAL_MS = 500;

/**
 * Restarts one node after the other with its `--zone`. No replica may move before the last node has
 * its zone, and then each may move only to the node where it stays. Returns a line for people.
 */
export async function addZones(cluster: Cluster): Promise<string> {
  const before = replicasOf(await settled(cluster));
  const last = cluster.names.at(-1)!;
  for (const node of cluster.others(last)) {
    await restartWithZone(cluster, node);
    const early = [...replicasOf(await settled(cluster))].find((replica) => !before.has(replica));
    if (early !== undefined) throw new ChaosViolation(`${early} is new, although ${last} has no zone yet`);
  }
  await restartWithZone(cluster, last);
  const startedMs = performance.now();
  const spread = spreadOverZones(cluster);
  const seen = await replicasUntil(cluster, spread);
  const after = replicasOf(await spread);
  const passing = [...seen].find((replica) => !before.has(replica) && !after.has(replica));
  if (passing !== undefined) throw new ChaosViolation(`data moved twice: ${passing} came and went`);
  const moved = [...after].filter((replica) => !before.has(replica)).length;
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  return `zones added by a rolling restart: no replica moved before the last node, then ${moved} of ${after.size} moved once, in ${seconds} s`;
}

async function restartWithZone(cluster: Cluster, node: string): Promise<void> {
  await cluster.kill(node, 'SIGTERM');
  cluster.zones.set(node, zoneOf(node));
  await cluster.start(node);
}

/** All replicas that the first node shows until `end` settles. */
async function replicasUntil(cluster: Cluster, end: Promise<unknown>): Promise<Set<string>> {
  const seen = new Set<string>();
  const ended = end.then(() => true);
  ended.catch(() => undefined);
  do {
    const status = await cluster.status(cluster.names[0]!);
    if (status !== null) for (const replica of replicasOf(status)) seen.add(replica);
  } while ((await Promise.race([ended, sleep(POLL_INTERVAL_MS)])) !== true);
  return seen;
}

function replicasOf({ partitions }: ClusterStatus): Set<string> {
  return new Set(
    partitions.flatMap(({ partition, replicas }) => replicas.map((node) => `partition ${partition} on ${node}`)),
  );
}
