// Three nodes split one large partition, while HTTP clients read and write at a fixed rate and never retry.
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SplitProgress } from '../../../src/base/split-json.ts';
import { diskSpaceSync } from '../../../src/platform/disk/disk-space.ts';
import { startCairnCluster } from '../../runner/cairn-cluster.ts';
import { readStatus, settle, type CairnNode } from '../../runner/cairn-node.ts';
import { diskBytes } from '../../runner/data-files.ts';
import { Unavailable, type Bench, type Figure, type Row } from '../../runner/row.ts';
import { percentile, plainFigure, sum } from '../../runner/statistics.ts';
import { BYTES_PER_GB } from './capacity-run.ts';
import { call, checkValues, keyOf, load, PacedCalls, put, tally, valueOf, type Written } from './random-values.ts';
import { CACHE_FLAGS } from './stores.ts';

const [GIGABYTES, QUICK_GIGABYTES] = [4, 0.1];
/** The count that nine nodes get. */
const PARTITIONS = 16;
const LOADED_VALUE_BYTES = 20_000;
const WRITTEN_VALUE_BYTES = 1000;
/** Half of the calls are GETs, and half are PUTs. */
const CALLS_PER_SECOND = 1000;
/** Three replicas and their copies, with room for logs and compactions. */
const DISK_FACTOR = 8;
/** The load runs this long before the split, and after it. */
const CALM_MS = 10_000;
const POLL_MS = 500;
const TIMEOUT_MS = 30 * 60_000;

async function run(bench: Bench): Promise<readonly Figure[]> {
  const { folder, report, say } = bench;
  const gigabytes = bench.quick ? QUICK_GIGABYTES : GIGABYTES;
  if (diskSpaceSync(folder).freeBytes < DISK_FACTOR * gigabytes * BYTES_PER_GB)
    throw new Unavailable(`needs ${DISK_FACTOR * gigabytes} GB of free disk space`);
  const { nodes } = await startCairnCluster(bench, 1, CACHE_FLAGS);
  const keyCount = Math.ceil((gigabytes * BYTES_PER_GB) / LOADED_VALUE_BYTES);
  await load(nodes[0]!, keyCount, LOADED_VALUE_BYTES);
  await Promise.all(nodes.map(settle));
  const usedGigabytes = (): number => diskBytes(path.join(folder, 'n1')) / BYTES_PER_GB;
  const loadedGigabytes = usedGigabytes();
  say(`loaded ${keyCount} values, ${loadedGigabytes.toFixed(1)} GB on the disk of each node`);

  const acknowledged: Written[] = [];
  const startCalls = (phase: string): PacedCalls =>
    new PacedCalls(CALLS_PER_SECOND, async (id, agent) => {
      const [node, loadedKey] = [nodes[id % nodes.length]!, keyOf((id * 7919) % keyCount)];
      if (id % 2 === 0) return call(node, agent, loadedKey);
      const key = `${loadedKey}:${phase}:${id}`;
      const failure = await put(node, agent, key, valueOf(id, WRITTEN_VALUE_BYTES));
      if (failure === null) acknowledged.push({ key, id });
      return failure;
    });
  const before = startCalls('before');
  await sleep(CALM_MS);
  before.stop();
  const calmTimes = await before.times();

  for (const { child } of nodes) child.resetPeak();
  const calls = startCalls('during');
  const cpuMs = (): number => sum(nodes.map(({ child }) => child.cpuMs()));
  const [startedMs, cpuBeforeMs] = [performance.now(), cpuMs()];
  let peakGigabytes = 0;
  await splitAll(nodes, () => (peakGigabytes = Math.max(peakGigabytes, usedGigabytes())));
  const [seconds, cpuSeconds] = [(performance.now() - startedMs) / 1000, (cpuMs() - cpuBeforeMs) / 1000];
  await sleep(CALM_MS);
  calls.stop();
  const times = await calls.times();

  const title = `splitting ${gigabytes} GB into ${PARTITIONS} partitions`;
  const figure = (name: string, text: string, unit: Figure['unit'], value: number, against: string): Figure => ({
    ...plainFigure(`split-${name}`, text, unit, [value]),
    against,
  });
  const peaks = nodes.map(({ child }) => Math.round(child.peakMegabytes()));
  const counts = `${times.length} requests, ${calls.failures.length} failed`;
  report(figure('time', title, 's', seconds, `${cpuSeconds.toFixed(0)} s of CPU on all nodes, with the requests`));
  report({
    ...figure('wait', 'the slowest request', 'ms', percentile(times, 1), counts),
    bar: { reach: 5000, aim: 1000, better: 'lower' },
  });
  const calm = `${percentile(calmTimes, 0.99).toFixed(0)} ms before the split`;
  report(figure('p99', 'p99 of the requests', 'ms', percentile(times, 0.99), calm));
  report(figure('memory', 'peak memory of a node', 'MB', Math.max(...peaks), ''));
  report(
    figure(
      'disk',
      'peak disk space of a node',
      'GB',
      peakGigabytes,
      `${loadedGigabytes.toFixed(1)} GB before the split`,
    ),
  );
  const loaded = Array.from({ length: keyCount }, (_, id) => ({ key: keyOf(id), id }));
  for (const node of nodes) {
    await checkValues(node, loaded, LOADED_VALUE_BYTES);
    await checkValues(node, acknowledged, WRITTEN_VALUE_BYTES);
  }
  if (calls.failures.length > 0) throw new Error(`requests have failed during the split: ${tally(calls.failures)}`);
  return [];
}

/** Resolves when the cluster has the new partitions. */
async function splitAll(nodes: readonly CairnNode[], onPoll: () => void): Promise<void> {
  const response = await fetch(`${nodes[0]!.managementUrl}/api/v1/cluster/split`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ partitions: PARTITIONS }),
  });
  if (!response.ok) throw new Error(`the split was refused: ${await response.text()}`);
  let progress = '';
  for (const endMs = performance.now() + TIMEOUT_MS; performance.now() < endMs; await sleep(POLL_MS)) {
    onPoll();
    progress = await readStatus(nodes[0]!, 'cluster/split');
    if ((JSON.parse(progress) as SplitProgress).partitions === PARTITIONS) return;
  }
  throw new Error(`expected the split to end within ${TIMEOUT_MS / 1000} s, found ${progress}`);
}

export const split: Row = { name: 'split', title: 'three nodes split a large partition under load', isLong: true, run };
