import { FlippedRecord } from '../flipped-record.ts';
import { DEFAULT_LOG_WRITE_MS, type Host } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { NEVER_MS } from './hanging-log.ts';
import { restart, type Inflict } from './inflict.ts';
import { isMajorityWithout } from './majority.ts';

/**
 * Keeps one node dead, or its log hanging, after all other faults have healed. The node returns when the others have
 * shown that they serve without it (rule recovery-within-5-s). This happens at most once in a run.
 */
export const beginOutage: Inflict = (cluster, prng) => {
  const host = prng.pick([...cluster.hosts]);
  if (nodeThatIsOut(cluster) !== undefined || host.isDown) return null;
  host.isOut = true;
  const end = prng.pick(['exit', 'power-loss', 'hanging log'] as const);
  if (end !== 'hanging log') cluster.kill(host, end);
  return () => {};
};

/**
 * Flips a bit in one node's log while another node is dead, and then fails the power of all. So
 * there is no leader that could repair the damaged log.
 */
export const flipBesideDeadNode: Inflict = (cluster, prng) => {
  if (cluster.hasLostDisk || !cluster.hasAllVoters || nodeThatIsOut(cluster) !== undefined) return null;
  const host = (cluster.damaged ??= prng.pick([...cluster.hosts]));
  const others = cluster.hosts.filter((other) => other !== host && other.running !== null);
  if (host.running === null || others.length === 0) return null;
  const dead = prng.pick(others);
  dead.isOut = true;
  cluster.kill(dead, 'exit');
  cluster.kill(host, 'exit');
  host.flipped = FlippedRecord.in(host.machine.disk, prng);
  const up = cluster.hosts.filter(({ isDown }) => !isDown);
  for (const other of up) cluster.kill(other, 'power-loss');
  return async () => {
    await Promise.all([host, ...up].map((each) => restart(cluster, each)));
  };
};

export function nodeThatIsOut({ hosts }: SimCluster): Host | undefined {
  return hosts.find(({ isOut }) => isOut);
}

/**
 * Call this when all other faults have healed. Resolves with whether a node stays out of service. A node that the
 * majority needs is brought back.
 */
export async function outlastsHealing(cluster: SimCluster): Promise<boolean> {
  const host = nodeThatIsOut(cluster);
  if (host === undefined) return false;
  if (!isMajorityWithout(cluster, [host.name])) {
    await endOutage(cluster);
    return false;
  }
  // The log starts to hang only now. After a long hang the process would have exited, and would lead no group.
  host.logWriteMs = NEVER_MS;
  return true;
}

export async function endOutage(cluster: SimCluster): Promise<void> {
  const host = nodeThatIsOut(cluster);
  if (host === undefined) return;
  host.isOut = false;
  host.logWriteMs = DEFAULT_LOG_WRITE_MS;
  if (!host.isDown) cluster.kill(host, 'exit');
  await restart(cluster, host);
}
