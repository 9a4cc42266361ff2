import { compareBytes } from '../../../../src/base/bytes.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { Prng } from '../../../../sim/prng.ts';
import type { PartResponse, PartRequest } from '../../../../src/encoding/codec/part-protocol.ts';
import type { StoredItem } from '../../../../src/encoding/codec/versions.ts';
import type { Engine } from '../../../../src/storage/engine/engine.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';
import { pageOf } from '../../../../src/database/reads/replica-reads/encoded-pages.ts';
import { NO_ROUND_TRIPS } from '../../../replication/peers/no-round-trips.ts';
import { ReplicaReads, type ReplicaTimestamp } from '../../../../src/database/reads/replica-reads/replica-reads.ts';
import { Scheduler } from '../../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../../sim/ports/sim-clock.ts';

export const PARTITIONS = [0, 1, 2, 3, 4, 5];
export const NOW = 1000;
const KEYS = 60;
const TIMEOUT_MS = 10_000;

interface Asked extends PartRequest {
  readonly nodeId: string;
}

/**
 * A node without replicas, and three others. Partition p is on n1 + p % 3, which leads it, and on
 * the next node. Key i is in partition i % 6. It was written at revision 1 and again at 2000.
 */
export class ReplicaWorld {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly asked: Asked[] = [];
  /** Called when a request arrives. If it throws, the node answers with that error. */
  onAsked: (asked: Asked) => void = () => {};
  news = 0;
  readonly reads: ReplicaReads;

  constructor() {
    this.reads = new ReplicaReads({
      nodeId: 'n9',
      host: { groups: PARTITIONS.map((partition) => ({ partition, appliedIndex: 0 })) as unknown as Group[] },
      engine: {} as Engine,
      directory: { holdersOf, hurry: () => void this.news++ },
      server: { handle: () => Promise.reject(new CairnError('internal', 'nothing is here')) },
      ask: (nodeId, request) => this.#ask({ nodeId, ...request }),
      clock: new SimClock(this.scheduler),
      requestTimeoutMs: TIMEOUT_MS,
      roundTrips: NO_ROUND_TRIPS,
      isResponsive: () => true,
      pageBytes: 40,
    });
  }

  get instant(): ReplicaTimestamp {
    return { revision: NOW, indexes: new Map(PARTITIONS.map((partition) => [partition, partition + 10])) };
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise, 3 * TIMEOUT_MS);
  }

  async #ask(asked: Asked): Promise<PartResponse> {
    const { nodeId, partitions, read, revision, maxBytes } = asked;
    this.asked.push(asked);
    await this.scheduler.sleep(1);
    this.onAsked(asked);
    if (!partitions.every((partition) => holdersOf(partition).includes(nodeId))) {
      throw new CairnError('not_leader', 'no replica');
    }
    if ('keys' in read) {
      const items = read.keys.map((key) => ({ ...itemOf(Number(Buffer.from(key).toString()), revision), key }));
      return { page: pageOf(items.slice(0, 3)), done: items.length <= 3 };
    }
    const { startKey, endKey, reverse } = read.range;
    const all = Array.from({ length: KEYS }, (_, i) => i)
      .filter((i) => partitions.includes(i % PARTITIONS.length))
      .map((i) => itemOf(i, revision))
      .filter(({ key }) => compareBytes(key, startKey) >= 0 && (endKey === null || compareBytes(key, endKey) < 0));
    if (reverse) all.reverse();
    if (read.range.countOnly) {
      const counted = all.slice(0, 7);
      const items = counted.slice(-1).map((last) => ({ ...last, count: counted.length }));
      return { page: pageOf(items), done: counted.length === all.length };
    }
    const items = all.slice(0, Math.min(read.limit, Math.ceil(maxBytes / 4)));
    return { page: pageOf(items), done: items.length === all.length };
  }
}

export function holdersOf(partition: number): string[] {
  return [`n${1 + (partition % 3)}`, `n${1 + ((partition + 1) % 3)}`];
}

export function keyOf(i: number): Buffer {
  return Buffer.from(String(i).padStart(2, '0'));
}

export function itemOf(i: number, revision: number): StoredItem {
  const written = revision >= 2000 ? 2000 : 1;
  return { key: keyOf(i), value: Buffer.from(`${written % 7}.`), revision: written, expiresAtMs: 0, contentType: '' };
}

export const ALL_KEYS: readonly string[] = Array.from({ length: KEYS }, (_, i) => `${keyOf(i).toString()}@1`);
