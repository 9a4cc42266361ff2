// Every node of a mirror reports its own lag, because each answers stale reads by itself. A source
// reports the lag of its standbys too: their metrics may be out of reach together with their region.

import type { MirrorStatusJson } from '../../base/mirror-json.ts';
import type { Metrics } from './metrics.ts';

const ROLES = ['source', 'edge', 'standby'] as const;
const STATES = ['copying', 'following', 'offline', 'diverged'] as const;

export function observeMirror(metrics: Metrics, clusterId: string, status: () => MirrorStatusJson): void {
  metrics.gauge(
    'cairn_mirror_role',
    "The mirroring role of this node's cluster: 1 for the current role, which is source, edge or standby",
    ['role'],
    () => {
      const current = status().role;
      return ROLES.map((role) => ({ labels: { role }, value: Number(role === current) }));
    },
  );
  const states =
    'The state of a mirror as this node knows it: 1 for the current state, which is copying, following, ' +
    'offline or diverged';
  metrics.gauge('cairn_mirror_state', states, ['state'], () => {
    const current = status().state;
    if (current === undefined) return [];
    return STATES.map((state) => ({ labels: { state }, value: Number(state === current) }));
  });
  const lag = 'Upper bound on how many seconds this mirror node is behind its source; absent while the lag is unknown';
  metrics.gauge('cairn_mirror_lag_seconds', lag, ['cluster_id'], () => {
    const { role, stalenessMs } = status();
    return role === 'source' || stalenessMs === undefined
      ? []
      : [{ labels: { cluster_id: clusterId }, value: stalenessMs / 1000 }];
  });
  const unfenced = '1 after a forced promotion of this cluster, while the old source may still take writes';
  metrics.gauge('cairn_mirror_unfenced_source', unfenced, ['cluster_id'], () => [
    { labels: { cluster_id: clusterId }, value: Number(status().unfencedSource === true) },
  ]);
  const warnings = 'Number of warnings that `cairn mirror status` shows at this node';
  metrics.gauge('cairn_mirror_warnings', warnings, ['cluster_id'], () => [
    { labels: { cluster_id: clusterId }, value: status().warnings?.length ?? 0 },
  ]);
  const standbyLag =
    'Age in seconds of the newest revision that a standby has confirmed; reported by every node of its source';
  metrics.gauge('cairn_standby_lag_seconds', standbyLag, ['cluster_id', 'standby'], () =>
    (status().standbys ?? []).map(({ name, lagSeconds }) => ({
      labels: { cluster_id: clusterId, standby: name },
      value: lagSeconds,
    })),
  );
}
