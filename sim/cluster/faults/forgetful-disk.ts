import { readFileSync } from '../../../src/ports/file-io.ts';
import { looksBegun, RECORD_ALIGNMENT_BYTES, recordSegment } from '../../../src/storage/log/format.ts';
import type { SimDisk } from '../../ports/sim-disk.ts';
import type { Prng } from '../../prng.ts';
import type { Host } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { FlippedRecord } from '../flipped-record.ts';
import { restart, type Inflict } from './inflict.ts';
import { Promises } from './promises.ts';

/** How long to wait until the other nodes are up to date. */
const TIMEOUT_MS = 2000;
const POLL_INTERVAL_MS = 20;

/**
 * Returns the only node whose disk may lose data in this run, because Raft cannot recover what two of three disks have
 * lost. Null if no disk may lose data now.
 */
function forgetful(cluster: SimCluster, prng: Prng): Host | null {
  if (cluster.hasLostDisk || !cluster.hasAllVoters) return null;
  const host = (cluster.damaged ??= prng.pick([...cluster.hosts]));
  return host.running === null || host.damagedTables !== null ? null : host;
}

async function areSoonKnown(cluster: SimCluster, promises: Promises): Promise<boolean> {
  for (let waitedMs = 0; waitedMs < TIMEOUT_MS; waitedMs += POLL_INTERVAL_MS) {
    if (promises.areKnown(cluster)) return true;
    await cluster.sleep(POLL_INTERVAL_MS);
  }
  return false;
}

/**
 * Damages the last record of a log while its node is down. This looks like a write that a crash
 * tore. So the node has lost what it acknowledged last, and can't know it. Or the newest segment is deleted or
 * cut short, which the node notices (rule lost-end-is-damage).
 */
export const loseTail: Inflict = (cluster, prng) => {
  const host = forgetful(cluster, prng);
  if (host === null) return null;
  const promises = new Promises(host);
  cluster.kill(host, 'exit');
  const { machine } = host;
  return async () => {
    const isHarmless = await areSoonKnown(cluster, promises);
    // Another fault may have restarted the node.
    if (isHarmless && host.machine === machine && host.isDown) {
      const isNoticed =
        prng.chance(0.5) &&
        host.flipped === null &&
        (prng.chance(0.5) ? deleteNewestSegment(machine.disk) : cutNewestSegment(machine.disk, prng.unit()));
      if (isNoticed || FlippedRecord.in(machine.disk, prng, 'tail') !== null) {
        cluster.forgot(promises);
        cluster.reached.count(isNoticed ? 'logs that lost their newest segment' : 'logs that lost their tail');
      }
    }
    await restart(cluster, host);
  };
};

/** Returns false if the marker lags. */
export function deleteNewestSegment(disk: SimDisk): boolean {
  const newest = newestSegment(disk);
  if (!disk.blocking.exists(newest.replace(/log$/, 'newest'))) return false;
  disk.blocking.remove(newest);
  return true;
}

/** Keeps about this share of the records. The size is odd, so the node notices the cut at every cluster version. */
export function cutNewestSegment(disk: SimDisk, share: number): boolean {
  const newest = newestSegment(disk);
  const bytes = readFileSync(disk.blocking, newest);
  let lastRecordAt = 0;
  for (let at = 0; at < bytes.length; at += RECORD_ALIGNMENT_BYTES) {
    if (looksBegun(bytes, at, recordSegment(bytes, 0))) lastRecordAt = at;
  }
  if (lastRecordAt > 0) cutFile(disk, newest, (share * lastRecordAt) | 1);
  return lastRecordAt > 0;
}

export function cutFile(disk: SimDisk, path: string, sizeBytes: number): void {
  const file = disk.blocking.open(path, 'write');
  file.truncate(sizeBytes);
  file.sync();
  file.close();
}

export function newestSegment(disk: SimDisk): string {
  return disk.paths().findLast((path) => path.endsWith('.log'))!;
}

/** Rolls a machine's disk back to an earlier state, like restoring the snapshot of a virtual machine. */
export const setDiskBack: Inflict = (cluster, prng) => {
  const host = forgetful(cluster, prng);
  if (host === null) return null;
  const before = new Promises(host);
  const image = host.machine.disk.crashImage(prng);
  return async () => {
    if (host.running === null || host.flipped !== null || host.damagedTables !== null) return;
    const promises = new Promises(host);
    cluster.kill(host, 'exit');
    const { machine } = host;
    const isHarmless = promises.hasMembersOf(before) && (await areSoonKnown(cluster, promises));
    if (isHarmless && host.machine === machine && host.isDown) {
      cluster.setDisk(host, image);
      cluster.forgot(promises);
      cluster.reached.count('disks set back');
    }
    await restart(cluster, host);
  };
};
