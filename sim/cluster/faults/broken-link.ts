// A partial network partition: two nodes cannot reach each other, and both reach all other nodes.

import { AvailabilityChecker, type RequestKind } from '../../checkers/availability.ts';
import type { Prng } from '../../prng.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { cutPairs } from './inflict.ts';

/** Rule leaders-reach-all-nodes applies from this time after a link breaks. */
export const BROKEN_LINK_GRACE_MS = 10_000;
const KINDS: readonly RequestKind[] = ['get', 'put', 'range', 'transaction', 'watch', 'readiness'];
/** A run may have tiny windows and queues, so the requests are few and may take long. */
const DEMAND = { durationMs: 2000, intervalMs: 1000, boundMs: 2000, kinds: KINDS };
const LIMIT_MS = 60_000;

/**
 * Cuts one link of a cluster without other faults, in one or both directions, and checks that every node serves all the
 * same (rule leaders-reach-all-nodes). Cuts nothing if a group has fewer than three voters.
 */
export async function checkBrokenLink(cluster: SimCluster, scheduler: Scheduler, prng: Prng): Promise<void> {
  const hosts = cluster.hosts.filter(({ running }) => running !== null);
  const groups = hosts.flatMap(({ running }) => running!.node.host.allGroups).filter(({ isServing }) => isServing);
  if (groups.some(({ raft }) => raft.configuration.voters.length < 3)) return;
  const from = cluster.leaderOf(0) ?? prng.pick(hosts);
  const to = prng.pick(hosts.filter((host) => host !== from));
  const [a, b] = prng.chance(0.5) ? [from.name, to.name] : [to.name, from.name];
  if (prng.chance(0.5)) cluster.network.cut(a, b);
  else cutPairs(cluster, [a], [b]);
  cluster.reached.count('fault broken-link');
  await scheduler.runFor(BROKEN_LINK_GRACE_MS);
  const checker = new AvailabilityChecker({ scheduler, run: (promise) => scheduler.run(promise, LIMIT_MS) });
  await checker.check({ ...DEMAND, hosts, rule: 'leaders-reach-all-nodes' });
}
