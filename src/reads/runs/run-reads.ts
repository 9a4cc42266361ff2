import { indexesOf, type Failures, type PartTimestamp, type PartReads } from '../parts/part-reads.js';
import type { RunRequest, SortedRun } from './run-rpc.js';
import type { RunServer } from './run-server.js';

export interface RunReadsOptions {
  readonly nodeId: string;
  /** Chooses the nodes. */
  readonly parts: PartReads;
  /** Reads the replicas here. */
  readonly server: Pick<RunServer, 'handle'>;
  /** Rejects with a CairnError. */
  readonly ask: (nodeId: string, request: RunRequest, timeoutMs: number) => Promise<SortedRun>;
}

/** The first run waits until a node has written its memtable. */
const ANSWER_MS = 10_000;
/** A deadline: who reads runs can also scan the cluster. */
const NO_WAIT = 0;

/** Reads partitions in large pieces from the tables of the nodes that have them, all at the same instant. */
export class RunReads {
  readonly #options: RunReadsOptions;

  constructor(options: RunReadsOptions) {
    this.#options = options;
  }

  /** Runs that together have the partitions, and about `maxBytes`. Rejects at once when a partition has no node left. */
  read(
    instant: PartTimestamp,
    partitions: readonly number[],
    startKey: Uint8Array,
    maxBytes: number,
  ): Promise<readonly SortedRun[]> {
    const bytesEach = Math.ceil(maxBytes / partitions.length);
    return this.#read(instant, partitions, startKey, bytesEach, new Map());
  }

  async #read(
    instant: PartTimestamp,
    partitions: readonly number[],
    startKey: Uint8Array,
    bytesEach: number,
    failures: Failures,
  ): Promise<readonly SortedRun[]> {
    const { nodeId: self, parts, server, ask } = this.#options;
    const places = await parts.places(instant, partitions, failures, NO_WAIT);
    const runs = Array.from(places, async ([nodeId, own]): Promise<readonly SortedRun[]> => {
      const { revision } = instant;
      const maxBytes = own.length * bytesEach;
      const request = { revision, partitions: own, indexes: indexesOf(instant, own), startKey, maxBytes };
      try {
        return [await (nodeId === self ? server.handle(request) : ask(nodeId, request, ANSWER_MS))];
      } catch (error) {
        parts.failed(nodeId, error, failures);
        return this.#read(instant, own, startKey, bytesEach, failures);
      }
    });
    return (await Promise.all(runs)).flat();
  }
}
