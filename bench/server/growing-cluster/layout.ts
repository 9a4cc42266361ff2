// Reads which nodes lead and store each partition of a cluster.
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { ClusterStatus } from '../../../src/base/cluster-json.ts';
import type { CairnCluster } from '../../runner/cairn-cluster.ts';
import { readStatus } from '../../runner/cairn-node.ts';

const POLL_MS = 500;
const STABLE_POLLS = 10;
const SETTLE_TIMEOUT_MS = 180_000;

export interface Layout {
  /** Each number is an index into the cluster's nodes. The first node stands for a leader that is not known. */
  readonly partitions: readonly { readonly leader: number; readonly voters: readonly number[] }[];
  /** True if every partition has a leader, no split is planned or running, and no replica has to move. */
  readonly isSettled: boolean;
}

export async function readLayout({ nodes, names }: CairnCluster): Promise<Layout> {
  const { partitions, members, splits } = JSON.parse(await readStatus(nodes[0]!, 'cluster')) as ClusterStatus;
  const indexOf = (name: string | null): number => (name === null ? 0 : names.indexOf(name));
  const isSplitting = splits?.split !== null || splits.planned !== undefined;
  const isMoving = members === null || members.waiting + members.moving > 0;
  return {
    partitions: partitions.map(({ leader, voters }) => ({ leader: indexOf(leader), voters: voters.map(indexOf) })),
    isSettled: !isSplitting && !isMoving && partitions.every(({ leader }) => leader !== null),
  };
}

/** Waits until the layout has been settled and unchanged for STABLE_POLLS polls in a row. */
export async function stableLayout(cluster: CairnCluster): Promise<Layout> {
  const endMs = performance.now() + SETTLE_TIMEOUT_MS;
  let layout = await readLayout(cluster);
  for (let stable = 0; stable < STABLE_POLLS;) {
    if (performance.now() > endMs) {
      throw new Error(`a cluster did not settle within ${SETTLE_TIMEOUT_MS / 1000} s: ${JSON.stringify(layout)}`);
    }
    await sleep(POLL_MS);
    const next = await readLayout(cluster);
    stable = next.isSettled && isDeepStrictEqual(next, layout) ? stable + 1 : 0;
    layout = next;
  }
  return layout;
}
