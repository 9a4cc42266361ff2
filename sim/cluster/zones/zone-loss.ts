import type { Scheduler } from '../../ports/scheduler.ts';
import type { Host } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { Workload } from '../workload.ts';
import { keyIn } from './key-in.ts';

export const SERVES_WITHIN_MS = 5_000;
/** A probe does not wait for the one before it, which may have gone to the lost zone. */
export const PROBE_EVERY_MS = 250;
const PROBE_CLIENT = 3000;
const EVERYTHING = { startKey: '', endKey: null, at: null, pageLimit: 1000 };

interface Probe {
  /** Completes the sentence "after the loss, ...". */
  readonly failure: string;
  readonly attempt: (number: number) => Promise<boolean>;
}

/**
 * Rule zones-bear-one-loss. Within 5 s after the loss of a zone, each partition answers a read and
 * then takes a write, each remaining node answers a scan, and the meta group has a leader. The keys
 * were written just before the loss, and the calls are part of the history. So its checkers find an
 * acknowledged write that only the lost zone has.
 */
export class ZoneLossCheck {
  readonly #cluster: SimCluster;
  readonly #scheduler: Scheduler;
  readonly #workload: Workload;
  /** One key for each partition. No transaction uses these keys. */
  #keys: readonly string[];
  readonly #calls: Promise<unknown>[] = [];

  constructor(cluster: SimCluster, scheduler: Scheduler, workload: Workload) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#workload = workload;
    this.#keys = this.#keysOfPartitions();
  }

  #keysOfPartitions(): string[] {
    const { groups } = this.#cluster;
    return Array.from({ length: groups }, (_, partition) => this.#workload.addKey(keyIn(partition, groups)));
  }

  /** Call it just before the loss. */
  async writeKeys(): Promise<void> {
    // The partitions may have been split.
    this.#keys = this.#keysOfPartitions();
    await Promise.all(this.#keys.map((key) => this.#workload.write(PROBE_CLIENT, this.#cluster.client(), key)));
  }

  /** Call it at the loss. Resolves with the time until the others served. */
  async served(zone: string, others: readonly Host[]): Promise<number> {
    const lostMs = this.#scheduler.nowMs;
    const open = new Set(this.#probes(others));
    let servedMs = lostMs;
    for (let number = 0; open.size > 0; number++) {
      if (number * PROBE_EVERY_MS >= SERVES_WITHIN_MS) {
        const failures = [...open].map(({ failure }) => failure).join(', ');
        throw new Error(`Rule zones-bear-one-loss: ${SERVES_WITHIN_MS} ms after the loss of zone ${zone}, ${failures}`);
      }
      for (const probe of open) {
        const onEnd = (hasPassed: boolean): void => {
          if (hasPassed && open.delete(probe)) servedMs = this.#scheduler.nowMs;
        };
        this.#calls.push(probe.attempt(number).then(onEnd));
      }
      await this.#scheduler.sleep(PROBE_EVERY_MS);
    }
    return servedMs - lostMs;
  }

  /** Resolves when no probe is in progress. */
  ended(): Promise<unknown> {
    return Promise.all(this.#calls);
  }

  #probes(others: readonly Host[]): Probe[] {
    const cluster = this.#cluster;
    const workload = this.#workload;
    const partitions = this.#keys.map((key, partition): Probe => {
      const attempt = async (number: number): Promise<boolean> => {
        const client = cluster.client(others[(partition + number) % others.length]!.name);
        return (await workload.read(PROBE_CLIENT, client, key)) && workload.write(PROBE_CLIENT, client, key);
      };
      return { failure: `partition ${partition} does not serve`, attempt };
    });
    const scans = others.map(({ name }): Probe => {
      const attempt = async (): Promise<boolean> => (await cluster.client(name).scan(EVERYTHING)).kind === 'snapshot';
      return { failure: `${name} answers no scan`, attempt };
    });
    // A leader that has lost its majority serves for up to two seconds, but passes no ReadIndex round.
    const confirmsMeta = async (): Promise<boolean> => {
      const host = others.map(({ running }) => running?.node.host).find((each) => each?.meta.isServing === true);
      return host === undefined ? false : host.linearize(host.meta).then(Boolean, () => false);
    };
    return [...partitions, ...scans, { failure: 'the meta group does not serve', attempt: confirmsMeta }];
  }
}
