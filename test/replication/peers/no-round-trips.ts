import type { RoundTrips } from '../../../src/replication/peers/round-trips.ts';

/** For a node without peers. */
export const NO_ROUND_TRIPS: RoundTrips = { toMs: () => 0, fastestMs: () => Infinity, longestMs: 0 };
