import { CairnError } from '../../../src/base/errors.ts';
import type { Prng } from '../../prng.ts';
import { collectItems } from '../../../src/database/reads/scan-items.ts';
import type { Scan } from '../../../src/database/reads/scan.ts';
import { storedText } from '../../checkers/operation.ts';
import type { ScanItem } from '../../checkers/scan.ts';
import type { ScanRange } from '../cluster-client.ts';
import type { PlannedFault } from '../fault-plan.ts';
import type { Running } from '../host.ts';
import { arriving } from '../sim-client.ts';
import { ADMINISTRATOR, type SimCluster } from '../sim-cluster.ts';
import { MIN_KEPT_ENTRIES, type Fault, type Swarm } from '../swarm.ts';
import { cutPairs, type Inflict } from './inflict.ts';

/** No other client has this number. */
const READER = 2000;
const TIMEOUT_MS = 4000;
const LONGEST_REST_MS = 3000;
const MAX_BYTES = 1 << 20;
const ALL: ScanRange = { startKey: '', endKey: null, at: null, pageLimit: 1 };
const FURTHER_TIMES_MS = [1500, 3500, 5500];
const FURTHER_CUT_MS = 1000;
/** A run is calm if its faults are at least this far apart. */
const CALM_MS = 1000;

/** With frequent faults a range read rarely opens at all. So it is the calm runs that usually get short logs. */
export function perhapsWithShortLogs(prng: Prng, swarm: Swarm): Swarm {
  if (swarm.faultEveryMs < CALM_MS || !prng.chance(0.7)) return swarm;
  return { ...swarm, limits: { ...swarm.limits, snapshotAfterEntries: MIN_KEPT_ENTRIES } };
}

/**
 * A snapshot interrupts a range read only if logs are short and the node is cut off for long, which random faults
 * rarely achieve. So each run with short logs gets three extra slow readers.
 */
export function drawSlowReaders(
  prng: Prng,
  { nodes, replicationFactor, limits }: Swarm,
  firstNumber: number,
): PlannedFault<Fault>[] {
  if (Math.min(nodes, replicationFactor) < 3 || limits.snapshotAfterEntries !== MIN_KEPT_ENTRIES) return [];
  return FURTHER_TIMES_MS.map((atMs, i) => {
    return { number: firstNumber + i, atMs, fault: 'slow-reader', durationMs: FURTHER_CUT_MS, dice: prng.uint32() };
  });
}

/**
 * A client reads the first item of a range and then waits. Meanwhile the node is cut off, often for
 * so long that it needs a snapshot, which replaces what the client reads. Later the client reads
 * the rest, or it never comes back and never closes the range.
 */
export const readSlowly: Inflict = (cluster, prng, history) => {
  const host = prng.pick([...cluster.hosts]);
  const { running } = host;
  if (running === null) return null;
  const started = history.beginScan(READER, ALL);
  const { snapshots, allGroups } = running.node.host;
  const before = snapshots.received;
  const items: ScanItem[] = [];
  const others = cluster.names.filter((name) => name !== host.name);
  let heal = (): void => {};
  const opening = open(cluster, running).then(async (scan) => {
    if (scan !== null && (await readSome(cluster, running, scan, 1, items)))
      heal = cutPairs(cluster, [host.name], others);
    return scan;
  });
  return async () => {
    const scan = await opening;
    heal();
    await cluster.sleep(prng.unit() * LONGEST_REST_MS);
    // Some snapshots wait for the client, but not for long.
    const isReplaced = snapshots.received > before || allGroups.some(({ isInstalling }) => isInstalling);
    if (scan !== null && isReplaced) cluster.reached.count('ranges open across a snapshot');
    if (scan !== null && prng.chance(0.5)) {
      while (!scan.done && (await readSome(cluster, running, scan, 3, items))) await cluster.sleep(prng.unit() * 100);
      scan.close();
    } else if (scan !== null) {
      cluster.abandonedScans.push({ running, scan });
    }
    const last = items.at(-1);
    if (scan === null || last === undefined) return;
    const coveredTo = scan.done ? null : `${last.key}\0`;
    history.finishScan(started, { kind: 'snapshot', at: scan.revision, items, coveredTo });
  };
};

async function open(cluster: SimCluster, running: Running): Promise<Scan | null> {
  const startKey = Buffer.from(cluster.rangeStart(''));
  const range = { startKey, endKey: null, reverse: false, keysOnly: false, at: 0 };
  return answer(
    cluster,
    arriving(running, () => cluster.enter(running, ADMINISTRATOR).openScan(range)),
  );
}

/** Returns false if the node refuses, or does not answer in time. */
async function readSome(
  cluster: SimCluster,
  running: Running,
  scan: Scan,
  limit: number,
  items: ScanItem[],
): Promise<boolean> {
  const found = await answer(
    cluster,
    arriving(running, () => collectItems(scan, limit, MAX_BYTES)),
  );
  for (const { key, value, revision } of found ?? []) {
    items.push({ key: Buffer.from(key).toString(), value: storedText(value), revision });
  }
  return found !== null;
}

/** Null if the node refuses, or does not answer in time. */
function answer<T>(cluster: SimCluster, asked: Promise<T>): Promise<T | null> {
  const refused = asked.catch((error: unknown) => {
    if (error instanceof CairnError) return null;
    throw error;
  });
  return Promise.race([refused, cluster.sleep(TIMEOUT_MS).then(() => null)]);
}
