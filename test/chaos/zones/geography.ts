export const ZONES = ['a', 'b', 'c'] as const;
export type Zone = (typeof ZONES)[number];

/** The links between zones, in the order of `--round-trips`. */
export const LINKS = [
  ['a', 'b'],
  ['a', 'c'],
  ['b', 'c'],
] as const;

/** Which nodes are in which zone, and how far the zones are apart. */
export class Geography {
  readonly nodes: readonly string[];
  readonly #roundTripsMs: readonly number[];

  /** `roundTripsMs` has one number for each of LINKS. */
  constructor(nodesPerZone: number, roundTripsMs: readonly number[]) {
    this.nodes = ZONES.flatMap((zone) => Array.from({ length: nodesPerZone }, (_, i) => `${zone}${i + 1}`));
    this.#roundTripsMs = roundTripsMs;
  }

  nodesIn(zone: Zone): string[] {
    return this.nodes.filter((node) => zoneOf(node) === zone);
  }

  roundTripMs(from: Zone, to: Zone): number {
    return this.#roundTripsMs[LINKS.findIndex((link) => link.join() === [from, to].sort().join())]!;
  }

  /** The zone that completes a quorum first. */
  nearestTo(zone: Zone): Zone {
    return otherZones(zone).sort((one, other) => this.roundTripMs(zone, one) - this.roundTripMs(zone, other))[0]!;
  }
}

/** A node's name begins with its zone. */
export function zoneOf(node: string): Zone {
  return node[0] as Zone;
}

export function otherZones(zone: Zone): Zone[] {
  return ZONES.filter((other) => other !== zone);
}

/** The first three bytes of the addresses in the zone. */
export function subnetOf(zone: Zone): string {
  return `10.78.${ZONES.indexOf(zone) + 1}`;
}

export function bridgeOf(zone: Zone): string {
  return `zone-${zone}`;
}
