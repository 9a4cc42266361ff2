import { computed } from '@preact/signals';
import * as calls from '../../client/management/calls.ts';
import { noteClockSteps, noteClusterTime } from '../api/cluster-time.ts';
import { currentMirror } from '../api/mirror.ts';
import { isMissingRight, send } from '../api/request.ts';
import { route, type View } from '../state/address.ts';
import { poller } from '../state/poll.ts';
import { hasRight, type Right } from '../state/session.ts';
import { clusterState, healthOf, type ClusterState, type Health } from './health.ts';
import { healthAfter, stateAfter } from './failed-poll.ts';

const EVERY_MS = 1_500;
/** Other views show only the health summary, and poll less often. */
const ELSEWHERE_MS = 5_000;

async function read(signal: AbortSignal): Promise<ClusterState> {
  const views = await send(calls.getNodeStatuses, { signal });
  noteClockSteps(views.items[0]!.nodes[0]?.clockSteps);
  noteClusterTime(views.items[0]!.revision);
  return clusterState(views);
}

/** A right may come back, so a refusal ends the polling only in the header of a user who has no such view. */
function pauseMs(view: View, right: Right, error: unknown): number | null {
  if (route.peek().view === view) return EVERY_MS;
  return isMissingRight(error) && !hasRight(right) ? null : ELSEWHERE_MS;
}

const cluster = poller(read, (error) => pauseMs('cluster', 'metrics', error));
export const backupPoller = poller(
  (signal) => send(calls.getBackup, { signal }),
  (error) => pauseMs('backups', 'backup', error),
);

export const clusterError = cluster.error;
export const readClusterAgain = (): void => void cluster.refresh();

export function followCluster(): () => void {
  const stops = [cluster.follow(), backupPoller.follow()];
  return () => stops.forEach((stop) => stop());
}

export const currentCluster = computed((): ClusterState | null => {
  const [state, error] = [cluster.value.value, cluster.error.value];
  return state === null || error === null ? state : stateAfter(error, state);
});

/** Null before the first response, and if the user may not see the cluster. */
export const currentHealth = computed((): Health | null => {
  const [state, error] = [cluster.value.value, cluster.error.value];
  if (error !== null) return isMissingRight(error) ? null : healthAfter(error, state);
  if (state === null) return null;
  const health = healthOf(state);
  const trouble = backupPoller.value.value?.trouble;
  // The backup of a mirror waits for a promotion, and reports that as trouble.
  const isFailing = typeof trouble === 'string' && currentMirror.value?.role === 'source';
  if (!isFailing || health.level === 'bad' || health.level === 'warning') return health;
  return {
    level: 'warning',
    sentence: 'The backup is failing',
    advice: 'The cluster serves. The Backups page shows the cause.',
  };
});
