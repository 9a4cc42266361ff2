import { FEW_SEGMENTS } from '../../../src/replication/groups/log-release.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { isKeptForReaders } from './node-bounds.ts';

const FLUSH_MS = 5_000;

/**
 * When everything is committed and applied, a flush leaves nothing that only the log has. So each node must release all
 * log segments except a few that it always keeps.
 */
export async function checkLogsShrink({ hosts }: SimCluster, scheduler: Scheduler): Promise<void> {
  const nodes = hosts.flatMap(({ name, running }) => (running === null ? [] : [{ name, node: running.node }]));
  await scheduler.run(Promise.all(nodes.map(({ node }) => node.engine.flush())), FLUSH_MS);
  const isSmall = ({ node }: (typeof nodes)[number]): boolean =>
    node.log.segmentCount <= FEW_SEGMENTS || isKeptForReaders(node);
  if (await scheduler.runUntil(() => nodes.every(isSmall), FLUSH_MS)) return;
  const kept = nodes.filter((each) => !isSmall(each)).map(({ name, node }) => `${name} has ${node.log.segmentCount}`);
  throw new Error(
    `Rule recycled-bytes-stay-dead: expected at most ${FEW_SEGMENTS} log segments after a flush, ${kept.join(', ')}`,
  );
}
