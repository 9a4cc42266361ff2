import type { Fault, Swarm } from './swarm.ts';

/** Every twelfth seed has a cluster of one or two nodes. */
const SMALL_EVERY = 12;

/** Faults come at least this often, so that a clock jumps in most of these runs. */
const SELDOM_MS = 400;

const OF_ONE_NODE: ReadonlySet<Fault> = new Set([
  'kill',
  'power-loss',
  'all-power-loss',
  'pause',
  'clock-jump',
  'clock-drift',
  'disk-full',
  'disk-error',
  'slow-log',
  'hanging-log',
  'slow-reader',
]);

const OF_TWO_NODES: ReadonlySet<Fault> = new Set([
  ...OF_ONE_NODE,
  'one-way-cut',
  'split',
  'break-connections',
  'half-open',
  'slow-link',
  'narrow-link',
  'leader-transfer',
]);

/**
 * Some seeds have a cluster of one node, which follows its own clock, or of two, where a wrong
 * clock has no majority against it. Both have fewer faults, as data that one of two disks has lost
 * may be gone.
 */
export function asSmallCluster(seed: number, swarm: Swarm): Swarm {
  if (seed % SMALL_EVERY !== 1) return swarm;
  const nodes = seed % (2 * SMALL_EVERY) === 1 ? 2 : 1;
  const possible = nodes === 1 ? OF_ONE_NODE : OF_TWO_NODES;
  const faults = new Set([...swarm.faults].filter((fault) => possible.has(fault)));
  // Small clusters are there to test wrong clocks.
  faults.add('clock-jump');
  return { ...swarm, nodes, faults, faultEveryMs: Math.min(swarm.faultEveryMs, SELDOM_MS) };
}
