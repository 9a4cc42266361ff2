// Measures the CPU time and memory of idle nodes with 64 and with 256 partitions:
//   node dist/bench/micro/idle.js [seconds]
// Both run at the same time, so that other work on the machine affects them alike.
import fs from 'node:fs';
import path from 'node:path';
import { startCairnCluster } from '../runner/cairn-cluster.ts';
import { startCairn } from '../runner/cairn-node.ts';
import { root, stopAll, type Child } from '../runner/child.ts';

const PARTITIONS = [64, 256];
const ROUNDS = 3;
/** Time for elections, compilation of hot code and the first garbage collections. */
const SETTLING_MS = 20_000;

const seconds = Number(process.argv[2] ?? 15);

interface Sample {
  readonly cpuMsPerSecond: number;
  readonly residentMb: number;
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1]!;
}

/** The mean over the nodes. */
async function sample(nodes: readonly Child[]): Promise<Sample> {
  const used = (): number => nodes.reduce((sum, node) => sum + node.cpuMs(), 0);
  const [before, started] = [used(), performance.now()];
  await sleep(seconds * 1000);
  const cpuMsPerSecond = ((used() - before) / (performance.now() - started)) * 1000;
  const resident = nodes.reduce((sum, node) => sum + node.residentMegabytes(), 0);
  return { cpuMsPerSecond: cpuMsPerSecond / nodes.length, residentMb: resident / nodes.length };
}

async function start(folder: string, count: number, partitions: number): Promise<readonly Child[]> {
  const place = path.join(folder, `${count}-${partitions}`);
  if (count === 1) return [(await startCairn(place, [`--partitions=${partitions}`])).child];
  const say = (text: string): void => void process.stderr.write(`${partitions} partitions: ${text}\n`);
  return (await startCairnCluster({ folder: place, quick: false, say }, partitions)).nodes.map(({ child }) => child);
}

const folder = path.join(process.env['CAIRN_BENCH_DIR'] ?? path.join(root, '.build/bench'), `idle-${process.pid}`);
fs.mkdirSync(folder, { recursive: true });
try {
  const lines = [
    '| nodes | partitions | CPU of a node, ms per s | resident, MB a node |',
    '| --- | ---: | ---: | ---: |',
  ];
  for (const count of [1, 3]) {
    const clusters = await Promise.all(PARTITIONS.map((partitions) => start(folder, count, partitions)));
    await sleep(SETTLING_MS);
    const rounds: Sample[][] = [];
    for (let round = 0; round < ROUNDS; round++) rounds.push(await Promise.all(clusters.map(sample)));
    for (const [i, partitions] of PARTITIONS.entries()) {
      const cpu = rounds.map((samples) => samples[i]!.cpuMsPerSecond);
      const resident = median(rounds.map((samples) => samples[i]!.residentMb));
      const spread = `${Math.min(...cpu).toFixed(1)} to ${Math.max(...cpu).toFixed(1)}`;
      lines.push(`| ${count} | ${partitions} | ${median(cpu).toFixed(1)} (${spread}) | ${resident.toFixed(0)} |`);
    }
    await stopAll();
  }
  process.stdout.write(`${lines.join('\n')}\n`);
} finally {
  await stopAll();
  fs.rmSync(folder, { recursive: true, force: true });
}
