// Computes which zones can fail right now without an outage. The desired placement is not enough for that, because
// replicas may still be moving and nodes may already be down. The status therefore uses the actual voters. The node
// also produces the messages, which the `cairn` command, the console and the metrics only display.
import type { Loss, ZoneEntry, ZoneFacts, ZoneRoundTrip, ZoneStatus } from '../../../base/cluster-json.ts';
import { isHarmless, lossWithout, type ActualVoters } from './zone-loss.ts';
import { summaryOf, warningsOf } from './zone-messages.ts';

/** A member of the cluster as this node sees it. */
export interface ZoneNode {
  readonly id: string;
  /** Null if the node has no zone. */
  readonly zone: string | null;
  readonly isUp: boolean;
  /** 0 for a node that drains or leaves. */
  readonly weight: number;
  /** From this node; null if it is not measured. */
  readonly roundTripMs: number | null;
}

export interface ZoneInputs {
  readonly self: string;
  readonly nodes: readonly ZoneNode[];
  readonly voters: ActualVoters;
  /** The leader of each partition, or null. */
  readonly leaders: readonly (string | null)[];
  readonly leaderZone: string | null;
}

/** Needs at least one node with a zone. */
export function zoneStatus(inputs: ZoneInputs): ZoneStatus {
  const { nodes, voters, leaderZone } = inputs;
  const names = [...new Set(nodes.flatMap(({ zone }) => zone ?? []))].toSorted((a, b) => (a < b ? -1 : 1));
  const nodesWithoutZone = nodes.filter(({ zone }) => zone === null).map(({ id }) => id);
  const unknownGroups = [voters.meta, ...voters.partitions].filter((sets) => sets === null).length;
  return withMessages({
    state: nodesWithoutZone.length === 0 ? 'active' : 'incomplete',
    leaderZone,
    nodesWithoutZone,
    items: names.map((name) => entryOf(name, inputs, unknownGroups === 0)),
    stopped: lossWithOnly(nodes, voters),
    unknownGroups,
    roundTrips: medianRoundTrips(measuredRoundTrips(inputs)),
  });
}

/** A node measures only its own round trips. This adds those in the statuses of other nodes. */
export function withRoundTripsOf(own: ZoneStatus, others: readonly ZoneStatus[]): ZoneStatus {
  return withMessages({
    ...own,
    roundTrips: medianRoundTrips([own, ...others].flatMap(({ roundTrips }) => roundTrips)),
  });
}

function withMessages(facts: ZoneFacts): ZoneStatus {
  return { ...facts, summary: summaryOf(facts), warnings: warningsOf(facts) };
}

function entryOf(name: string, { nodes, voters, leaders }: ZoneInputs, areVotersKnown: boolean): ZoneEntry {
  const inside = nodes.filter(({ zone }) => zone === name);
  const ids = inside.map(({ id }) => id);
  // A node without a zone could be located in the failed zone, so it is not counted as a survivor.
  const outside = nodes.filter(({ zone }) => zone !== name && zone !== null);
  const stops = lossWithOnly(outside, voters);
  return {
    name,
    nodes: ids,
    down: inside.filter(({ isUp }) => !isUp).map(({ id }) => id),
    weight: inside.reduce((sum, { weight }) => sum + weight, 0),
    partitionsLed: leaders.filter((leader) => leader !== null && ids.includes(leader)).length,
    mayFail: areVotersKnown && isHarmless(stops),
    stops,
  };
}

/** What loses its quorum if the only survivors are the running nodes among `nodes`. */
function lossWithOnly(nodes: readonly ZoneNode[], voters: ActualVoters): Loss {
  const survivors = new Set(nodes.filter(({ isUp }) => isUp).map(({ id }) => id));
  return lossWithout(voters, (nodeId) => !survivors.has(nodeId));
}

function measuredRoundTrips({ self, nodes }: ZoneInputs): ZoneRoundTrip[] {
  const from = nodes.find(({ id }) => id === self)?.zone ?? null;
  if (from === null) return [];
  return nodes.flatMap(({ zone: to, isUp, roundTripMs: ms }) =>
    to === null || ms === null || !isUp ? [] : { from, to, ms },
  );
}

/**
 * Returns one round trip for each pair of zones, sorted by name. It is the lower median of the
 * measurements, so that one busy node does not pass for a slow link.
 */
function medianRoundTrips(measured: readonly ZoneRoundTrip[]): ZoneRoundTrip[] {
  const byPair = Map.groupBy(measured, ({ from, to }) => `${from} ${to}`);
  return [...byPair.keys()]
    .toSorted((a, b) => (a < b ? -1 : 1))
    .map((pair) => {
      const trips = byPair.get(pair)!.toSorted((a, b) => a.ms - b.ms);
      return trips[(trips.length - 1) >> 1]!;
    });
}
