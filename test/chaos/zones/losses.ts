import { CairnClient } from '../../../src/client/index.ts';
import { milliseconds, sleep } from '../system.ts';
import { ChaosViolation } from '../violation.ts';
import type { Figure } from './figure.ts';
import { otherZones, type Zone } from './geography.ts';
import { endpointsOf, type ZoneWorld } from './world.ts';

/** Rule recovery-within-5-s. */
const SERVING_LIMIT_S = 5;
/** After this time the run ends, as the cluster seems not to recover at all. */
const GIVE_UP_MS = 60_000;
/** The keys that the applications write one after the other begin with it. */
const STEADY_PREFIX = 'steady/';

interface LossKind {
  readonly what: string;
  /** The loss lasts at least this long. */
  readonly shortestMs: number;
  readonly begin: (world: ZoneWorld, zone: Zone) => Promise<unknown>;
  readonly end: (world: ZoneWorld, zone: Zone) => Promise<unknown>;
}

export const LOSSES = {
  kill: {
    what: 'kill -9 of all nodes of the zone',
    shortestMs: 0,
    begin: ({ cluster, geography }, zone) => Promise.all(geography.nodesIn(zone).map((node) => cluster.kill(node))),
    end: ({ cluster, geography }, zone) => Promise.all(geography.nodesIn(zone).map((node) => cluster.start(node))),
  },
  cut: {
    what: 'all packets between the zone and the others are dropped; its nodes and clients go on',
    // The nodes give up a silent connection after 3 s. A shorter cut would only delay its bytes.
    shortestMs: 4000,
    begin: ({ network }, zone) => network.cut(zone),
    end: ({ network }, zone) => network.reconnect(zone),
  },
} as const satisfies Record<string, LossKind>;

export type LossName = keyof typeof LOSSES;

export async function beginSteadyWrites({ applications }: ZoneWorld): Promise<void> {
  for (const [zone, application] of applications) await application.call('beginWriting', `${STEADY_PREFIX}${zone}/`);
}

/**
 * Loses the zone, and brings it back. The figure is the time until each partition has acknowledged
 * a write in both other zones: through a node there, and to the application there.
 */
export async function loseZone(world: ZoneWorld, zone: Zone, name: LossName, label: string): Promise<Figure> {
  const { geography, probes } = world;
  const loss: LossKind = LOSSES[name];
  const survivors = otherZones(zone).map((other) => geography.nodesIn(other)[0]!);
  const lostMs = performance.now();
  await loss.begin(world, zone);
  const [nodesMs, ...applicationsMs] = await Promise.all([
    probes.allWritten(survivors, lostMs, GIVE_UP_MS),
    ...otherZones(zone).map((other) => writtenByApplication(world, other, lostMs)),
  ]);
  const found = await findSteadyWrites(world, survivors[0]!);
  await sleep(lostMs + loss.shortestMs - performance.now());
  await loss.end(world, zone);
  const applicationMs = Math.max(...applicationsMs);
  return {
    what: `serving after ${name} of ${label}`,
    value: Math.max(nodesMs, applicationMs) / 1000,
    limit: SERVING_LIMIT_S,
    unit: 's',
    note: `nodes ${milliseconds(nodesMs)}, applications ${milliseconds(applicationMs)}; ${found} acknowledged writes found`,
  };
}

async function writtenByApplication({ applications }: ZoneWorld, zone: Zone, sinceMs: number): Promise<number> {
  const written = applications.get(zone)!.call('writeAll', `served/${zone}/`);
  if (await Promise.race([written.then(() => false), sleep(GIVE_UP_MS).then(() => true)])) {
    throw new ChaosViolation(
      `Rule recovery-within-5-s: the application in zone ${zone} cannot write to all partitions for ${GIVE_UP_MS} ms`,
    );
  }
  return performance.now() - sinceMs;
}

/**
 * Looks for every write that an application of any zone has had acknowledged, through one node.
 * Returns their number. Throws if one is missing.
 */
export async function findSteadyWrites({ cluster, applications }: ZoneWorld, node: string): Promise<number> {
  const acknowledged = (await Promise.all([...applications.values()].map((each) => each.call('acknowledged')))).flat();
  const missing = new Set(acknowledged);
  const client = new CairnClient({ endpoints: endpointsOf(cluster, [node]), routing: false, deadlineMs: GIVE_UP_MS });
  try {
    for await (const { key } of client.range({ prefix: STEADY_PREFIX })) missing.delete(key);
  } finally {
    await client.close();
  }
  if (missing.size === 0) return acknowledged.length;
  const some = [...missing].slice(0, 10).join(', ');
  throw new ChaosViolation(`Rule answered-is-durable: ${node} lacks ${missing.size} acknowledged writes: ${some}`);
}
