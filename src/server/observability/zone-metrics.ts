import type { ZoneEntry, ZoneStatus } from '../../base/cluster-json.ts';
import type { Sample } from './durations.ts';
import type { Metrics } from './metrics.ts';

/**
 * Adds the zones as this node sees them. Every node reports all zones, so alerts need the cluster
 * of each value to compare them.
 */
export function observeZones(metrics: Metrics, clusterId: string, status: () => ZoneStatus | null): void {
  const labels = ['cluster_id', 'zone'];
  const each = (value: (zone: ZoneEntry) => number, more = {}): Sample[] =>
    (status()?.items ?? []).map((zone) => ({
      labels: { cluster_id: clusterId, zone: zone.name, ...more },
      value: value(zone),
    }));
  metrics.gauge(
    'cairn_zone_may_fail',
    '1 if every group would keep a majority of its voters if that zone failed in addition to the nodes that are down',
    labels,
    () => each(({ mayFail }) => Number(mayFail)),
  );
  metrics.gauge(
    'cairn_zone_nodes',
    'Nodes of that zone that this node reaches (up) or not (down)',
    [...labels, 'state'],
    () => [
      ...each(({ nodes, down }) => nodes.length - down.length, { state: 'up' }),
      ...each(({ down }) => down.length, { state: 'down' }),
    ],
  );
  metrics.gauge('cairn_zone_leaders', 'Partitions that nodes of that zone lead', labels, () =>
    each(({ partitionsLed }) => partitionsLed),
  );
  metrics.gauge(
    'cairn_zone_round_trip_seconds',
    "Median round-trip time from this node to the nodes of a zone; from is this node's zone",
    ['cluster_id', 'from', 'to'],
    () =>
      (status()?.roundTrips ?? []).map(({ from, to, ms }) => ({
        labels: { cluster_id: clusterId, from, to },
        value: ms / 1000,
      })),
  );
}
