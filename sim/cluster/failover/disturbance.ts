import type { Prng } from '../../prng.ts';
import type { Host } from '../host.ts';
import type { ServingCluster } from './serving-cluster.ts';

/** A cut and a proxy concern the links between the nodes. The node's links to its clients stay intact. */
export const DISTURBANCES = ['stall', 'cut', 'cut-outgoing', 'cut-incoming', 'hanging disk', 'proxy restart'] as const;

const DURATION_MS = { shortest: 50, longest: 8000 };
/**
 * At these times a client examines its node, a node suspects a peer, followers replace their leader, a client pings,
 * a leader steps down, and connections are given up.
 */
const THRESHOLDS_MS = [350, 700, 1000, 1500, 2000, 3000];

export interface Disturbance {
  readonly kind: (typeof DISTURBANCES)[number];
  /** The role of the disturbed node in partition 0. */
  readonly role: 'leader' | 'follower';
  readonly durationMs: number;
}

export function drawDisturbance(prng: Prng): Disturbance {
  const durationMs = prng.chance(0.6)
    ? prng.pick(THRESHOLDS_MS) + prng.between(-100, 300)
    : prng.between(DURATION_MS.shortest, DURATION_MS.longest);
  return {
    kind: prng.pick(DISTURBANCES),
    role: prng.chance(0.7) ? 'leader' : 'follower',
    durationMs: Math.round(durationMs),
  };
}

/** Resolves when the disturbance has ended. */
export async function disturb(world: ServingCluster, victim: Host, { kind, durationMs }: Disturbance): Promise<void> {
  const { cluster, scheduler, prng } = world;
  const { network } = cluster;
  const others = cluster.names.filter((name) => name !== victim.name);
  if (kind === 'stall') victim.machine.events.pause();
  if (kind === 'hanging disk') victim.logHangsUntilMs = scheduler.nowMs + durationMs;
  if (kind === 'cut' || kind === 'cut-outgoing') for (const other of others) network.cut(victim.name, other);
  if (kind === 'cut' || kind === 'cut-incoming') for (const other of others) network.cut(other, victim.name);
  const restarts = kind === 'proxy restart' ? others.map((other) => network.streams.stopProxy(victim.name, other)) : [];
  await scheduler.runFor(durationMs);
  victim.machine.events.resume(prng.chance(0.5));
  network.streams.heal();
  for (const restart of restarts) restart();
}
