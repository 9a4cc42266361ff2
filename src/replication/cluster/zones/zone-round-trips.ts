import type { ZoneRoundTrip } from '../../../base/cluster-json.js';

/**
 * Returns one round trip for each pair of zones, sorted by name. It is the lower median of the
 * measurements, so that one busy node does not pass for a slow link.
 */
export function medianRoundTrips(measured: readonly ZoneRoundTrip[]): ZoneRoundTrip[] {
  const byPair = new Map<string, ZoneRoundTrip[]>();
  for (const trip of measured) {
    const pair = `${trip.from} ${trip.to}`;
    byPair.set(pair, [...(byPair.get(pair) ?? []), trip]);
  }
  return [...byPair.keys()]
    .toSorted((a, b) => (a < b ? -1 : 1))
    .map((pair) => {
      const trips = byPair.get(pair)!.toSorted((a, b) => a.ms - b.ms);
      return trips[(trips.length - 1) >> 1]!;
    });
}
