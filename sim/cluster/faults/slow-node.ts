// Gray failures: one node keeps running and responding, but one of its resources is slow.

import { DEFAULT_LOG_WRITE_MS, type Host } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { Inflict } from './inflict.ts';

/** The period of a CPU quota in Linux. */
const QUOTA_PERIOD_MS = 100;
const QUOTA_MS = 10;

type Heal = () => void;

export function slowDownLog(host: Host, writeMs: number): Heal {
  host.logWriteMs = writeMs;
  return () => void (host.logWriteMs = DEFAULT_LOG_WRITE_MS);
}

export function slowDownReads({ machine: { disk } }: Host, delayMs: number): Heal {
  disk.readDelayMs = delayMs;
  return () => void (disk.readDelayMs = 0);
}

/** Lets the process run for a tenth of the time. */
export function starve(cluster: SimCluster, host: Host): Heal {
  const { events } = host.machine;
  const throttle = async (): Promise<void> => {
    // A pause by another fault ends the throttling.
    while (host.isStarved && !events.isPaused) {
      events.pause();
      await cluster.sleep(QUOTA_PERIOD_MS - QUOTA_MS);
      events.resume(true);
      await cluster.sleep(QUOTA_MS);
    }
  };
  host.isStarved = true;
  void throttle();
  return () => void (host.isStarved = false);
}

/** Loses packets on all links of the node, in both directions. */
export function losePackets({ names, network }: SimCluster, { name }: Host, probability: number): Heal {
  const setLoss = (lossProbability: number): void => {
    for (const other of names.filter((each) => each !== name)) {
      network.streams.setLink(name, other, { lossProbability });
      network.streams.setLink(other, name, { lossProbability });
    }
  };
  setLoss(probability);
  return () => setLoss(0);
}

/** Slows down the table reads, the CPU or the network of one node. The fault `slow-log` slows down its log. */
export const slowDownNode: Inflict = (cluster, prng) => {
  const host = prng.pick([...cluster.hosts]);
  if (host.running === null) return null;
  const resource = prng.pick(['tables', 'cpu', 'network'] as const);
  if (resource === 'tables') return slowDownReads(host, prng.pick([100, 500]));
  return resource === 'cpu' ? starve(cluster, host) : losePackets(cluster, host, prng.pick([0.05, 0.2]));
};
