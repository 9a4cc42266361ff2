// Measures a load's rate against its target. The load runs without a pause through its warm-up and its rounds, so no
// round pays for connecting or compiling.
import os from 'node:os';
import { createHistogram } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { metric, runtimeOf, type CairnNode } from '../../runner/cairn-node.ts';
import type { Bench, Figure, LoadDetails } from '../../runner/row.ts';
import { plainFigure } from '../../runner/statistics.ts';
import type { Load, Workload } from './loads.ts';
import { detailsText, OPERATIONS } from './report.ts';

const WARM_UP_MS = 3000;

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

export async function rateFigure(
  { name, title }: Pick<Figure, 'name' | 'title'>,
  node: CairnNode,
  load: Load,
  workload: Workload,
  bench: Bench,
): Promise<Figure> {
  const { rates, ...measured } = await measure(node, load, workload, bench);
  const { target } = OPERATIONS[workload.operation];
  const details = { ...measured, setup: await setupOf(node) };
  return {
    ...plainFigure(name, title, '/s', rates),
    against: detailsText(details),
    bar: { reach: target, aim: target, better: 'higher' },
    load: details,
  };
}
