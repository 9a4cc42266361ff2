import type { Prng } from '../../prng.ts';
import type { Host } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { cutPairs, joinAnew, restart, type Inflict } from './inflict.ts';
import { isMajorityWithout } from './majority.ts';

/** With this many nodes, a group can continue without the paused node, and then without the node that lost its disk. */
const ENOUGH_NODES = 5;
/** How long to wait until an added node votes, and until the groups continue without the paused node. */
const MOVED_MS = 15_000;
const POLL_INTERVAL_MS = 50;
const PROBES = 10;
const PROBE_EVERY_MS = 30;

/**
 * Pauses a leader for so long that another member of its group loses its disk, is removed and joins
 * again with an empty one. After the pause the leader may reach only the new directory of the
 * member that it knew. This takes longer than other faults, so it comes once a run.
 */
export const pauseForLong: Inflict = (cluster, prng) => {
  if (!cluster.changesNodes || cluster.hasLostDisk || cluster.damaged !== null) return null;
  cluster.hasLostDisk = true;
  const staged = stage(cluster, prng);
  // The undo function reports an error. Until then it must not count as unhandled.
  staged.catch(() => undefined);
  return () => staged;
};

async function stage(cluster: SimCluster, prng: Prng): Promise<void> {
  while (cluster.hosts.length < ENOUGH_NODES) void restart(cluster, cluster.add(`n${cluster.nextNumber()}`));
  await until(cluster, () => leadersWithAddedVoters(cluster).length > 0);
  const found = leadersWithAddedVoters(cluster);
  if (found.length === 0) return;
  const { leader, voter } = prng.pick(found);
  const { machine } = leader;
  machine.events.pause();
  const names = [leader.name, voter.name];
  if (await until(cluster, () => isMajorityWithout(cluster, names) && cluster.isSafeWithout(voter, leader))) {
    cluster.loseDisk(voter);
    await joinAnew(cluster, voter);
    // Otherwise the leader was killed meanwhile.
    if (leader.machine === machine) cluster.reached.count('pauses that outlasted a data directory');
  }
  const others = cluster.names.filter((name) => !names.includes(name));
  const heal = prng.chance(0.7) ? cutPairs(cluster, [leader.name], others) : null;
  machine.events.resume(prng.chance(0.5), prng.chance(0.5) ? prng : undefined);
  for (let i = 0; i < PROBES; i++) {
    cluster.probe(leader.name);
    await cluster.sleep(PROBE_EVERY_MS);
  }
  heal?.();
}

/** Waits for the condition. Returns whether it was met in time. */
async function until(cluster: SimCluster, isSo: () => boolean): Promise<boolean> {
  for (let waitedMs = 0; waitedMs < MOVED_MS; waitedMs += POLL_INTERVAL_MS) {
    if (isSo()) return true;
    await cluster.sleep(POLL_INTERVAL_MS);
  }
  return false;
}

/**
 * Returns leaders, each with a voter of its group that joined later. `peers.json` also identifies the initial members,
 * which could hide a bug.
 */
function leadersWithAddedVoters(cluster: SimCluster): { leader: Host; voter: Host }[] {
  const isThere = ({ running, isOut, machine }: Host): boolean =>
    running !== null && !isOut && !machine.events.isPaused;
  return Array.from({ length: cluster.groups }, (_, partition) => {
    const leader = cluster.leaderOf(partition);
    if (leader === undefined || !isThere(leader)) return [];
    const { members } = leader.running!.node.host.groups[partition]!.raft.configuration;
    const added = members.filter(({ incarnation, incoming }) => incarnation !== '' && incoming === 'voter');
    return cluster.hosts
      .filter((host) => host !== leader && isThere(host) && added.some(({ nodeId }) => nodeId === host.name))
      .map((voter) => ({ leader, voter }));
  }).flat();
}
