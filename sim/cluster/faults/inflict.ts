import type { CairnError } from '../../../src/base/errors.ts';
import type { Prng } from '../../prng.ts';
import type { ClientHistory } from '../client-history.ts';
import type { Host } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';

/** Undoes a fault. The run continues until the returned promise resolves. */
export type Undo = () => Promise<void> | void;

/** Causes one fault in a cluster. Null if that is not possible now. */
export type Inflict = (cluster: SimCluster, prng: Prng, history: ClientHistory) => Undo | null;

/** Starts a node that is down. Another fault may have started it, or may keep it down. */
export async function restart(cluster: SimCluster, host: Host): Promise<void> {
  if (host.isDown && !host.isOut) await cluster.start(host);
}

/** Asks the cluster to remove the node until the node has left, but at most 100 times. */
export async function askToLeave(cluster: SimCluster, host: Host): Promise<void> {
  const nodeId = host.name;
  host.isLeaving = true;
  for (let asked = 0; asked < 100; asked++) {
    const answer = cluster
      .otherThan(host)
      ?.request({ kind: 'state', nodeId, state: 'leaving' })
      .catch((error: CairnError) => error.code);
    // The node that is asked may be killed.
    if ((await Promise.race([answer, cluster.sleep(1000)])) === 'node_not_found' || host.isGone) return;
    await cluster.sleep(200);
  }
}

/** Removes a node whose disk is lost, and lets it join again with an empty one. */
export async function joinAnew(cluster: SimCluster, host: Host): Promise<void> {
  await askToLeave(cluster, host);
  host.isLeaving = false;
  await restart(cluster, host);
}

/** Cuts all links between `some` and `others`. Returns a function that heals them. */
export function cutPairs(cluster: SimCluster, some: readonly string[], others: readonly string[]): () => void {
  const pairs = some.flatMap((a) => others.flatMap((b) => [[a, b] as const, [b, a] as const]));
  for (const [from, to] of pairs) cluster.network.cut(from, to);
  return () => pairs.forEach(([from, to]) => cluster.network.heal(from, to));
}
