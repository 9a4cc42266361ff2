import type { Prng } from '../../prng.ts';
import { drawSwarm, mostlyTransactions, withTransactions, type Fault, type Swarm } from '../swarm.ts';
import { linksOf, zonesIn, type ZoneLayout } from './zone-layout.ts';
import { ZONE_LOSSES, type ZoneLoss } from './zoned-cluster.ts';

export interface PlannedLoss {
  readonly zone: string;
  readonly loss: ZoneLoss;
  /** How long the zone stays down after the other zones have shown that they serve. */
  readonly extraMs: number;
}

/** One run with zones. */
export interface ZoneScenario {
  readonly layout: ZoneLayout;
  /**
   * `swarm.nodes` is the number of initial members. The other nodes of the layout join later. The swarm's faults come
   * before the zone losses.
   */
  readonly swarm: Swarm;
  readonly leaderZone: string | null;
  readonly losses: readonly PlannedLoss[];
}

const ZONES = ['abc', 'abc', 'aabbcc', 'abcde', 'aabcd', 'aaabc', 'aabbc'];
export const ROUND_TRIPS_MS: readonly number[] = [30, 30, 80, 150, 150];
const MAX_LOSSES = 3;
/** The other faults assume fast links, or lose a disk, which is too much together with a lost zone. */
const FAULTS: ReadonlySet<Fault> = new Set([
  'kill',
  'power-loss',
  'all-power-loss',
  'pause',
  'split',
  'one-way-cut',
  'bridge',
  'isolate-leader',
  'break-connections',
  'half-open',
  'slow-link',
  'clock-jump',
  'slow-log',
  'leader-transfer',
]);

export function drawScenario(prng: Prng): ZoneScenario {
  const zones = prng.pick(ZONES);
  const names = zonesIn(zones);
  const arrival = prng.pick(['founded', 'founded', 'named', 'joined'] as const);
  const layout: ZoneLayout = {
    zones,
    roundTripsMs: linksOf(zones, () => prng.pick(ROUND_TRIPS_MS)),
    startsUnnamed: arrival === 'named',
    ...(prng.chance(0.3) && { deadAfterMs: 3000 }),
  };
  // The last zone joins, if the others have the three nodes of a replica set.
  const founders = arrival === 'joined' ? Math.max(3, zones.indexOf(names.at(-1)!)) : zones.length;
  const first = prng.below(names.length);
  return {
    layout,
    swarm: drawZoneSwarm(prng, founders),
    leaderZone: prng.chance(0.5) ? prng.pick(names) : null,
    losses: Array.from({ length: MAX_LOSSES }, (_, i) => ({
      zone: names[(first + i) % names.length]!,
      loss: prng.pick([...ZONE_LOSSES]),
      extraMs: prng.pick([0, 0, 4000]),
    })),
  };
}

function drawZoneSwarm(prng: Prng, nodes: number): Swarm {
  const drawn = drawSwarm(prng);
  const workload = (prng.chance(0.3) ? mostlyTransactions : withTransactions)(drawn.workload, prng);
  return {
    nodes,
    groups: prng.pick([2, 4, 8]),
    replicationFactor: 3,
    hasMessageFaults: false,
    faults: new Set([...drawn.faults].filter((fault) => FAULTS.has(fault))),
    faultEveryMs: Math.max(drawn.faultEveryMs, 1000),
    // A window of a few hundred bytes per round trip would make slow links unusable.
    limits: {
      ...drawn.limits,
      inFlightBytes: 1 << 20,
      // A follower that needs entries from the leader's disk gets one append per round trip.
      entriesPerMessage: Math.max(drawn.limits.entriesPerMessage, 10),
      sendQueueBytes: 1 << 20,
      windowBytes: 1 << 16,
      requestsUnderWay: 16_384,
    },
    workload,
  };
}

export function describeScenario({ layout, swarm, leaderZone }: ZoneScenario): string {
  const { zones, roundTripsMs, startsUnnamed } = layout;
  return [
    `zones ${zones}`,
    ...Object.entries(roundTripsMs).map(([pair, ms]) => `${pair} ${ms} ms`),
    ...(startsUnnamed === true ? ['named by a rolling restart'] : []),
    ...(swarm.nodes < zones.length ? [`${zones.slice(swarm.nodes)} join`] : []),
    ...(leaderZone === null ? [] : [`leader zone ${leaderZone}`]),
  ].join(', ');
}
