import type { Prng } from '../../prng.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { Host } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { ZONE_SLOWNESS } from '../zones/zone-layout.ts';
import { DamagedTables, verifyTables } from './damaged-tables.ts';
import { joinAnew, restart, type Inflict } from './inflict.ts';

/**
 * The damage lasts at least this long. Many faults would otherwise end before the node has restarted and served a read.
 */
const MIN_DAMAGED_MS = 1_000;
/** Includes the time until all other faults have ended, and the longest pause between two attempts of a repair. */
const REPAIR_MS = 60_000;
const VERIFY_EVERY_MS = 300;

/** A repair takes a round trip for each page, and simulated pages are so small that it may need hundreds. */
export function repairLimitMs({ zones }: SimCluster): number {
  return zones === undefined ? REPAIR_MS : ZONE_SLOWNESS * REPAIR_MS;
}

/**
 * Flips bits in one node's tables, while it runs or while it is down. No read may show wrong data, and the node
 * must repair itself. If it has the only copy of a partition, an operator puts the files back or replaces the node.
 */
export const damageTables: Inflict = (cluster, prng) => {
  const isAllowed = (): boolean => !cluster.hasLostDisk && cluster.hasAllVoters;
  if (!isAllowed()) return null;
  const host = (cluster.damaged ??= prng.pick([...cluster.hosts]));
  const { running } = host;
  if (running === null || host.damagedTables !== null) return null;
  const { scheduler } = host.machine;
  let isOver = false;
  let damage: DamagedTables | null = null;
  const flip = (): void => {
    if (isOver || host.running !== running || host.damagedTables !== null || !isAllowed()) return;
    damage = new DamagedTables(host.machine.disk, prng);
    if (damage.count === 0) return;
    host.damagedTables = damage;
    damage.isRepairable = isRepairable(cluster);
    // After a restart no block is in memory.
    if (!prng.chance(0.7)) return;
    cluster.kill(host, 'exit');
    void restart(cluster, host);
  };
  // Otherwise the keys that clients read are in the memtable, and hardly a read meets the damage.
  running.node.engine.flush().then(
    () => scheduler.schedule(0, flip),
    () => undefined,
  );
  return async () => {
    await new Promise<void>((resolve) => scheduler.schedule(MIN_DAMAGED_MS, resolve));
    isOver = true;
    // The node refused to start, and its tables have already been restored.
    if (damage === null || host.damagedTables !== damage || host.isGone) return;
    await awaitRepair(cluster, host, damage);
    if (host.damagedTables === damage && !host.isGone) await repairByHand(cluster, host, prng);
  };
};

/** Whether each group has three voters on nodes that will come back. */
function isRepairable({ hosts }: SimCluster): boolean {
  return hosts.every(({ isOut, running }) => {
    if (isOut || running === null) return !isOut;
    const { host } = running.node;
    return host.allGroups.every(
      ({ appliedIndex, isPresent, raft }) => !isPresent || appliedIndex === 0 || raft.configuration.voters.length >= 3,
    );
  });
}

/** Verifies the node's tables until all are intact. Gives up if the cluster loses what a repair needs. */
async function awaitRepair(cluster: SimCluster, host: Host, damage: DamagedTables): Promise<void> {
  for (let waitedMs = 0; waitedMs < repairLimitMs(cluster); waitedMs += VERIFY_EVERY_MS) {
    if (host.damagedTables !== damage || host.isGone || !isRepairable(cluster)) return;
    const { running } = host;
    // The promise never settles if the node is killed.
    void (running && verifyTables(running))?.then((areIntact) => {
      if (!areIntact || host.running !== running || host.damagedTables !== damage) return;
      host.damagedTables = null;
      cluster.reached.count('nodes that repaired their tables');
    });
    await cluster.sleep(VERIFY_EVERY_MS);
  }
  const left = JSON.stringify(host.running?.node.engine.damage.tables);
  throw new InvariantViolation('Rule holes-are-repaired', `${host.name} still has damaged tables: ${left}`);
}

function repairByHand(cluster: SimCluster, host: Host, prng: Prng): Promise<void> {
  if (cluster.changesNodes && prng.chance(0.5) && cluster.isSafeWithout(host)) {
    cluster.hasLostDisk = true;
    cluster.loseDisk(host);
    cluster.reached.count('nodes with a damaged table replaced');
    return joinAnew(cluster, host);
  }
  if (!host.isDown) cluster.kill(host, 'exit');
  cluster.repairTables(host);
  return restart(cluster, host);
}
