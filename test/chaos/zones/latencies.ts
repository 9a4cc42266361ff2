import { percentile } from '../system.ts';
import type { Figure } from './figure.ts';
import type { Zone } from './geography.ts';
import { endpointsOf, type ZoneWorld } from './world.ts';

/** The most round trips that the median call may take. */
const LIMITS = [
  ['PUT', 1.2],
  ['GET', 1.2],
  ['transaction', 2.5],
  ['scan', 2.5],
  ['HTTP PUT', 1.2],
  // It commits twice: the reservation of its key, then the write.
  ['PUT with Idempotency-Key', 2.5],
] as const;
/** A round has about ten round trips. Far zones get fewer rounds, as their times vary less. */
const MIN_ROUNDS = 5;
const ROUND_TRIP_BUDGET_MS = 600;
const MAX_ROUNDS = 20;

/**
 * Times the calls of an application in the leader zone. Their unit is the round trip to the nearest
 * other zone, as a quorum needs no more.
 */
export async function measureLatencies({ geography, cluster, applications }: ZoneWorld, zone: Zone): Promise<Figure[]> {
  const nearest = geography.nearestTo(zone);
  const affordable = Math.round(ROUND_TRIP_BUDGET_MS / geography.roundTripMs(zone, nearest));
  const rounds = Math.min(MAX_ROUNDS, Math.max(MIN_ROUNDS, affordable));
  const nodes = geography.nodesIn(zone);
  const { host, httpPort } = cluster.places.get(nodes[0]!)!;
  const timings = await applications.get(zone)!.call('time', {
    endpoints: endpointsOf(cluster, nodes),
    httpOrigin: `http://${host}:${httpPort}`,
    echoHost: applications.get(nearest)!.address,
    rounds,
  });
  const roundTripMs = percentile(timings.echo, 0.5);
  return LIMITS.map(([kind, limit]) => {
    const [leastMs, medianMs, longestMs] = [0, 0.5, 1].map((share) => percentile(timings[kind], share).toFixed(1));
    return {
      what: `${kind} in leader zone ${zone}`,
      value: percentile(timings[kind], 0.5) / roundTripMs,
      limit,
      unit: 'round trips',
      note: `min ${leastMs}, p50 ${medianMs}, max ${longestMs} ms of ${rounds}; ${zone} to ${nearest} ${roundTripMs.toFixed(1)} ms`,
    };
  });
}
