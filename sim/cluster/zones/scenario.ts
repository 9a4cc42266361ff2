import type { Prng } from '../../prng.js';
import { drawSwarm, mostlyTransactions, withTransactions, type Fault, type Swarm } from '../swarm.js';
import { linksOf, zonesIn, type ZoneLayout } from './zone-layout.js';
import { ZONE_LOSSES, type ZoneLoss } from './zoned-cluster.js';

export interface PlannedLoss {
  readonly zone: string;
  readonly loss: ZoneLoss;
  /** The zone stays away so long after the others have shown that they serve. */
  readonly extraMs: number;
}

/** One run with zones. */
export interface ZoneScenario {
  readonly layout: ZoneLayout;
  /** Its `nodes` found the cluster, and the other nodes of the layout join. Its faults come before the losses. */
  readonly swarm: Swarm;
  readonly leaderZone: string | null;
  readonly losses: readonly PlannedLoss[];
}

const ZONES = ['abc', 'abc', 'aabbcc', 'abcde', 'aabcd', 'aaabc', 'aabbc'];
export const ROUND_TRIPS_MS: readonly number[] = [30, 30, 80, 150, 150];
const MAX_LOSSES = 3;
/** The others assume fast links, or take a disk that a loss of a zone would add to. */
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
    // A window of some hundred bytes for each round trip would be no network.
    limits: {
      ...drawn.limits,
      inFlightBytes: 1 << 20,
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
