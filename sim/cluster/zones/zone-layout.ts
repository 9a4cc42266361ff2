/** The zones of the nodes of a simulated cluster. Such a cluster has the ticks of production. */
export interface ZoneLayout {
  /** One letter for each node, n1 first: `aabbcc` is three zones of two nodes. */
  readonly zones: string;
  /** The round trips between zones, by pairs of letters in their order: `{ ab: 30, ac: 120, bc: 150 }`. */
  readonly roundTripsMs: Readonly<Record<string, number>>;
  /** The nodes first start without `--zone`. */
  readonly startsUnnamed?: boolean;
  /** As `--dead-after`. By default no node counts as dead within a run. */
  readonly deadAfterMs?: number;
}

/** With zones, the jobs and operators of attached features take this many times as long as in one rack. */
export const ZONE_SLOWNESS = 4;

export function zoneOf({ zones }: ZoneLayout, nodeId: string): string {
  return zones[Number(nodeId.slice(1)) - 1]!;
}

export function zonesIn(zones: string): string[] {
  return [...new Set(zones)];
}

export function roundTripMs(layout: ZoneLayout, a: string, b: string): number {
  const pair = [zoneOf(layout, a), zoneOf(layout, b)].sort((x, y) => x.localeCompare(y));
  return layout.roundTripsMs[pair.join('')] ?? 0;
}

/** A round trip for each pair of zones. */
export function linksOf(zones: string, roundTripOfPair: () => number): ZoneLayout['roundTripsMs'] {
  const names = zonesIn(zones);
  return Object.fromEntries(names.flatMap((a, i) => names.slice(i + 1).map((b) => [a + b, roundTripOfPair()])));
}
