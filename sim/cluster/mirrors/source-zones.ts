// In a run with zones and mirrors, the source and its standby each have one node in each of three zones.
// When all other faults are over, the source loses a zone.

import { Prng } from '../../prng.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { PlannedFault } from '../fault-plan.ts';
import { keyIn } from '../zones/key-in.ts';
import { ROUND_TRIPS_MS } from '../zones/scenario.ts';
import { linksOf, zonesIn, type ZoneLayout } from '../zones/zone-layout.ts';
import { PROBE_EVERY_MS, SERVES_WITHIN_MS } from '../zones/zone-loss.ts';
import { ZONE_LOSSES, ZonedCluster, type ZoneLoss } from '../zones/zoned-cluster.ts';
import type { MirrorWorld } from './mirror-world.ts';

const ZONES = 'abc';
const LOSS_NUMBER = 200;

export function drawLayout(prng: Prng): ZoneLayout {
  return { zones: ZONES, roundTripsMs: linksOf(ZONES, () => prng.pick(ROUND_TRIPS_MS)) };
}

export function drawZoneLoss(prng: Prng, atMs: number): PlannedFault<ZoneLoss> {
  return { number: LOSS_NUMBER, atMs, fault: prng.pick(ZONE_LOSSES), durationMs: 0, dice: prng.uint32() };
}

/** The other zones must serve, and the mirrors must follow them, while the zone is still away. */
export async function loseZone(world: MirrorWorld, { fault, dice }: PlannedFault<ZoneLoss>): Promise<void> {
  const { source, scheduler, reached } = world;
  const prng = new Prng(dice);
  const layout = world.zones!;
  const zones = new ZonedCluster(source.cluster, scheduler, layout);
  const zone = prng.pick(zonesIn(layout.zones));
  await world.run(zones.settled());
  if (prng.chance(0.5)) {
    await world.run(zones.setLeaderZone(zone));
    await world.run(zones.ledFrom(zone));
    reached.count('leaders gathered in the leader zone');
  }
  reached.count(`fault ${fault}`);
  const undo = zones.lose(zone, fault);
  source.avoided = zones.hostsIn(zone);
  await checkServes(world, zone);
  await world.catchUp();
  reached.count('mirrors that followed a source without a zone');
  source.avoided = [];
  await world.run(Promise.resolve(undo()));
}

async function checkServes(world: MirrorWorld, zone: string): Promise<void> {
  const { source, writers } = world;
  const { groups } = source.cluster;
  const unwritten = new Set(Array.from({ length: groups }, (_, partition) => keyIn(partition, groups, 'a/probe')));
  for (let waitedMs = 0; unwritten.size > 0; waitedMs += PROBE_EVERY_MS) {
    if (waitedMs >= SERVES_WITHIN_MS) {
      const problem = `${waitedMs} ms after the loss of zone ${zone}, ${[...unwritten].join(', ')} can't be written`;
      throw new InvariantViolation('zones-bear-one-loss', problem);
    }
    for (const key of unwritten) {
      void writers.write(source, 'single', [{ key, value: '0' }]).then((answer) => answer && unwritten.delete(key));
    }
    await world.pass(PROBE_EVERY_MS);
  }
}
