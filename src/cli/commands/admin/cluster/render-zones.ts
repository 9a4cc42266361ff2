import type { ZoneEntry, ZoneStatus } from '../../../../base/cluster-json.js';
import { table } from '../../../terminal/output.js';

/** A row for each zone, with the round trips from it to all zones, then which of them may fail. */
export function renderZones({ items, leaderZone, roundTrips, summary }: ZoneStatus): string {
  const roundTrip = (zone: ZoneEntry, other: ZoneEntry): string => {
    const trip = roundTrips.find(({ from, to }) => from === zone.name && to === other.name);
    return trip === undefined ? '-' : `${trip.ms.toFixed(1)} ms`;
  };
  const rows = items.map((zone) => [
    zone.name,
    `${zone.nodes.length - zone.down.length} of ${zone.nodes.length}`,
    String(zone.partitionsLed),
    mayFail(zone),
    ...items.map((other) => roundTrip(zone, other)),
  ]);
  const header = ['ZONE', 'NODES UP', 'LEADS', 'MAY FAIL', ...items.map(({ name }) => `TO ${name}`)];
  return `${table(header, rows)}\n${summary}${leaderZone === null ? '' : ` The leader zone is ${leaderZone}.`}\n`;
}

function mayFail(zone: ZoneEntry): string {
  if (zone.down.length === zone.nodes.length) return 'is down';
  return zone.mayFail ? 'yes' : 'NO';
}

/** Sorts nodes by zone, and keeps their order within one. Nodes without a zone come last. */
export function byZone<Node extends { readonly zone?: string }>(nodes: readonly Node[]): Node[] {
  const names = [...new Set(nodes.flatMap(({ zone }) => zone ?? []))].toSorted((a, b) => (a < b ? -1 : 1));
  return [...names, undefined].flatMap((name) => nodes.filter(({ zone }) => zone === name));
}
