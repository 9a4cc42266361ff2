import { DamagedTables } from './damaged-tables.js';
import { joinAnew, restart, type Inflict } from './inflict.js';

/** Many faults end sooner than a node starts again, and no client would have read there. */
const MIN_DAMAGED_MS = 1_000;

/**
 * Flips bits in one node's tables, while it runs or while it is down. docs/operate/repair.md promises that
 * reads of a damaged block fail and never show wrong data, and that a node refuses to start if it
 * can't open a table. Later the files are copied from a good disk, or the node is replaced.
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
    // Its start was refused, and then the tables were repaired.
    if (damage === null || host.damagedTables !== damage || host.isGone) return;
    if (cluster.changesNodes && prng.chance(0.5) && cluster.isSafeWithout(host)) {
      cluster.hasLostDisk = true;
      cluster.loseDisk(host);
      cluster.reached.count('nodes with a damaged table replaced');
      return joinAnew(cluster, host);
    }
    if (!host.isDown) cluster.kill(host, 'exit');
    cluster.repairTables(host);
    return restart(cluster, host);
  };
};
