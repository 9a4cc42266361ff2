// Drives bench/load/routed-load.c against one cluster. The TypeScript client would take more CPU time than the nodes
// leave, so this process encodes the requests, and the generator only routes and sends their bytes.
import fs from 'node:fs';
import { compiled } from '../../runner/c-program.ts';
import type { CairnNode } from '../../runner/cairn-node.ts';
import { Child } from '../../runner/child.ts';
import { partitionOfKey } from '../../runner/partition-tags.ts';
import { sum } from '../../runner/statistics.ts';
import { BATCH_POLICY } from './host.ts';
import type { Layout } from './layout.ts';
import { LOAD_KEYS, type Load } from './loads.ts';
import { threadTimesOf, type ThreadTimes } from './thread-times.ts';

/** The size of the generator's `struct request`. */
const RECORD_BYTES = 256;

/** What one cluster did under a load, in real time. */
export interface Sample {
  readonly perSecond: number;
  readonly errors: number;
  readonly firstError: string | undefined;
  readonly isSettled: boolean;
  /** The CPU time of each node per second. */
  readonly nodes: readonly ThreadTimes[];
}

export class LoadGenerator {
  readonly #nodes: readonly CairnNode[];
  readonly #readLayout: () => Promise<Layout>;
  readonly #file: string;
  /** Identifies the load and the layout of the requests in the file. */
  #prepared = '';
  #isSettled = false;

  constructor(nodes: readonly CairnNode[], file: string, readLayout: () => Promise<Layout>) {
    this.#nodes = nodes;
    this.#readLayout = readLayout;
    this.#file = file;
  }

  /** Must precede each `run`, because leaders may have changed. */
  async prepare(load: Load): Promise<void> {
    const layout = await this.#readLayout();
    const wanted = JSON.stringify([load.name, layout.partitions]);
    if (wanted !== this.#prepared) fs.writeFileSync(this.#file, recordsOf(load, layout));
    this.#prepared = wanted;
    this.#isSettled = layout.isSettled;
  }

  async run(load: Load, rampSeconds: number, seconds: number): Promise<Sample> {
    const { routing, inFlightPerNode, minResponseBytes } = load;
    const nodes = this.#nodes;
    const ports = nodes.map((node) => (routing === 'any-node' ? new URL(node.httpUrl).port : node.clientPort));
    const args = [this.#file, routing, inFlightPerNode, minResponseBytes, rampSeconds, seconds, ...ports].map(String);
    const program = new Child('routed-load', 'chrt', [...BATCH_POLICY, compiled('routed-load'), ...args]);
    const printed = (start: string): Promise<string> => program.line((line) => (line.startsWith(start) ? line : null));

    await printed('measuring');
    const cpuPerSecond = watchCpu(nodes.map(({ child }) => child.pid));
    const counts = JSON.parse(await printed('{')) as Pick<Sample, 'perSecond' | 'errors'>;
    const times = cpuPerSecond();
    await printed('done');
    const firstError = counts.errors > 0 ? await printed('first error') : undefined;
    return { ...counts, firstError, isSettled: this.#isSettled, nodes: times };
  }
}

function watchCpu(pids: readonly number[]): () => ThreadTimes[] {
  const startMs = performance.now();
  const before = pids.map(threadTimesOf);
  return () => {
    const seconds = (performance.now() - startMs) / 1000;
    return pids.map(threadTimesOf).map((after, node) => {
      const perSecond = (field: keyof ThreadTimes): number => (after[field] - before[node]![field]) / seconds;
      return { allMs: perSecond('allMs'), mainMs: perSecond('mainMs'), v8Ms: perSecond('v8Ms') };
    });
  };
}

function recordsOf(load: Load, { partitions }: Layout): Buffer {
  const records = Buffer.alloc(LOAD_KEYS * RECORD_BYTES);
  for (let number = 0; number < LOAD_KEYS; number++) {
    const { key, bytes } = load.request(number);
    const { leader, voters } = partitions[partitionOfKey(key, partitions.length)]!;
    const record = records.subarray(number * RECORD_BYTES, (number + 1) * RECORD_BYTES);
    let at = 0;
    for (const field of [bytes.length, leader, sum(voters.map((node) => 1 << node))])
      at = record.writeUInt16LE(field, at);
    record.set(bytes, at);
  }
  return records;
}
