import { CairnClient } from '../../src/client/index.ts';
import { keyOfEachPartition } from '../integration/partition-keys.ts';
import type { Cluster } from './cluster.ts';
import { sleep } from './system.ts';
import { ChaosViolation } from './violation.ts';

const TRY_MS = 3500;
/**
 * Then another attempt begins: a write that hangs at a dead node must not hide that a new one would
 * succeed.
 */
const AGAIN_MS = 250;
const PAUSE_MS = 10;

/** Writes to partitions through single nodes, to see when those are served. */
export class PartitionProbes {
  readonly #clients: ReadonlyMap<string, CairnClient>;
  readonly #keys: readonly string[];
  readonly #againMs: number;

  constructor(cluster: Cluster, againMs = AGAIN_MS) {
    this.#keys = keyOfEachPartition('probe:', cluster.partitions);
    this.#againMs = againMs;
    this.#clients = new Map(
      [...cluster.places.values()].map(({ name, host, clientPort }) => [
        name,
        new CairnClient({
          endpoints: [`${host}:${clientPort}`],
          deadlineMs: TRY_MS,
          connectTimeoutMs: 1000,
          maxAttempts: 1,
        }),
      ]),
    );
  }

  /**
   * Milliseconds from `sinceMs` until a write to the partition through the node was acknowledged.
   * Throws after `limitMs`.
   */
  async written(node: string, partition: number, sinceMs: number, limitMs: number): Promise<number> {
    const client = this.#clients.get(node)!;
    let tookMs = 0;
    let found = 'none';
    const attempt = async (): Promise<void> => {
      try {
        await client.put(this.#keys[partition]!, 0);
        tookMs ||= performance.now() - sinceMs;
      } catch (error) {
        found = (error as Error).message;
        await sleep(PAUSE_MS);
      }
    };
    for (;;) {
      await Promise.race([attempt(), sleep(this.#againMs)]);
      if (tookMs > 0) return tookMs;
      const waitedMs = performance.now() - sinceMs;
      if (waitedMs > limitMs) {
        const what = `no write to partition ${partition} through ${node} for ${Math.round(waitedMs)} ms`;
        throw new ChaosViolation(`Rule recovery-within-5-s: ${what}; the last answer: ${found}`);
      }
    }
  }

  /** The longest of these times, for all partitions through each of the nodes. */
  async allWritten(nodes: readonly string[], sinceMs: number, limitMs: number): Promise<number> {
    const partitions = [...this.#keys.keys()];
    const times = await Promise.all(
      nodes.flatMap((node) => partitions.map((partition) => this.written(node, partition, sinceMs, limitMs))),
    );
    return Math.max(0, ...times);
  }
}
