// `--targets`: whether one node on this machine reaches the project's two targets. Each load runs without a pause
// through its warm-up and its rounds, so no round pays for connecting or compiling.
import os from 'node:os';
import path from 'node:path';
import { createHistogram } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { metric, runtimeOf, startCairn, type CairnNode } from '../../runner/cairn-node.js';
import { KEY_COUNT, preload, userKeyOf, valueOf } from '../../runner/data-set.js';
import type { Bench, Figure, LoadDetails, Row } from '../../runner/row.js';
import { plainFigure } from '../../runner/statistics.js';
import { documentOf } from '../value-sizes.js';
import { autocannonLoad, clientLoad, leanLoad, readEveryKey, type Load, type Workload } from './loads.js';
import { detailsText, OPERATIONS, PROTOCOLS, SIZES, targetFigureName, type Size } from './report.js';

const WARM_UP_MS = 3000;
const DOCUMENTS = { count: 1000, bytes: 2000 };
const LOADS: Readonly<Record<keyof typeof PROTOCOLS, Load>> = {
  binary: clientLoad,
  'http-lean': leanLoad,
  http: autocannonLoad,
};

interface Measured extends Omit<LoadDetails, 'setup'> {
  readonly rates: readonly number[];
}

/** The metric also works without /proc, as on macOS. */
async function cpuMicrosecondsOf(node: CairnNode): Promise<number> {
  return (await metric(node, 'process_cpu_seconds_total')) * 1e6;
}

async function measure(node: CairnNode, load: Load, workload: Workload, bench: Bench): Promise<Measured> {
  const latenciesNs = createHistogram();
  let responses = 0;
  const onResponse = (latencyMs: number): void => {
    responses++;
    latenciesNs.record(Math.max(1, Math.round(latencyMs * 1e6)));
  };

  const ending = new AbortController();
  const { signal } = ending;
  const observe = async (): Promise<Measured> => {
    if (!bench.quick) await sleep(WARM_UP_MS, undefined, { signal });
    const cpuBefore = await cpuMicrosecondsOf(node);
    const loopBefore = performance.eventLoopUtilization();
    responses = 0;
    latenciesNs.reset();
    const rates: number[] = [];
    for (let round = 0; round < bench.rounds; round++) {
      const [startMs, responsesBefore] = [performance.now(), responses];
      await sleep(bench.seconds * 1000, undefined, { signal });
      rates.push(((responses - responsesBefore) * 1000) / (performance.now() - startMs));
    }
    const generatorBusyShare = performance.eventLoopUtilization(loopBefore).utilization;
    const [p50Ms, p99Ms] = [latenciesNs.percentile(50) / 1e6, latenciesNs.percentile(99) / 1e6];
    const cpuMicroseconds = ((await cpuMicrosecondsOf(node)) - cpuBefore) / responses;
    return { rates, p50Ms, p99Ms, cpuMicroseconds, generatorBusyShare };
  };

  const end = (): void => ending.abort();
  const [, measured] = await Promise.all([
    load(node, workload, onResponse, signal).finally(end),
    observe().finally(end),
  ]);
  return measured;
}

async function setupOf(node: CairnNode): Promise<string> {
  const cpu = os.cpus()[0]?.model ?? os.arch();
  return `${os.availableParallelism()} cores (${cpu}), ${await runtimeOf(node)}`;
}

/** Starts a node with `valueAt` in each key, and reports its rates. The writes store `values`. */
async function measureSize(
  bench: Bench,
  size: Size,
  values: readonly object[],
  valueAt: (number: number) => unknown,
): Promise<void> {
  const node = await startCairn(path.join(bench.folder, size));
  const setup = await setupOf(node);
  await preload(node, KEY_COUNT, userKeyOf, valueAt);
  await readEveryKey(node);
  // The reads come first, so that the flushes and compactions of the writes do not count as their CPU time.
  for (const operation of ['read', 'write'] as const) {
    for (const protocol of SIZES[size].protocols) {
      const { rates, ...measured } = await measure(node, LOADS[protocol], { operation, values }, bench);
      const { target } = OPERATIONS[operation];
      const title = `${OPERATIONS[operation].title} of ${SIZES[size].title}, ${PROTOCOLS[protocol]}`;
      const load = { ...measured, setup };
      bench.report({
        ...plainFigure(targetFigureName(operation, protocol, size), title, '/s', rates),
        against: detailsText(load),
        bar: { reach: target, aim: target, better: 'higher' },
        load,
      });
    }
  }
  await node.child.stop('SIGKILL');
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  await measureSize(bench, '100-bytes', [valueOf(30)], valueOf);
  const documents = Array.from({ length: DOCUMENTS.count }, () => documentOf(DOCUMENTS.bytes).value);
  await measureSize(bench, '2-kb', documents, (number) => documents[number % documents.length]);
  return [];
}

export const targets: Row = {
  name: 'targets',
  title: 'one node against the targets of 10,000 durable writes and 50,000 reads a second',
  run,
};
