import { computed } from '@preact/signals';
import * as calls from '../../client/management/calls.js';
import { noteClockSteps, noteClusterTime } from '../api/cluster-time.js';
import { ApiError, send } from '../api/request.js';
import { route } from '../state/address.js';
import { poller } from '../state/poll.js';
import { clusterState, healthOf, type ClusterState } from './health.js';

const EVERY_MS = 1_500;
/** Other views show only the health summary, and poll less often. */
const ELSEWHERE_MS = 5_000;

async function read(signal: AbortSignal): Promise<ClusterState> {
  const views = await send(calls.getNodeStatuses, { signal });
  noteClockSteps(views.items[0]!.nodes[0]?.clockSteps);
  noteClusterTime(views.items[0]!.revision);
  return clusterState(views);
}

function pauseMs(error: unknown): number | null {
  if (error instanceof ApiError && error.code === 'forbidden') return null;
  return route.peek().view === 'cluster' ? EVERY_MS : ELSEWHERE_MS;
}

const cluster = poller(read, pauseMs);
export const { value: currentCluster, error: clusterError, follow: followCluster } = cluster;
export const readClusterAgain = (): void => void cluster.refresh();
export const currentHealth = computed(() => (currentCluster.value === null ? null : healthOf(currentCluster.value)));
