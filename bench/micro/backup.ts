// How fast a backup copies a node's keys, what PUTs notice of the first copy and of later ones, and how fast a restore is:
//   node dist/bench/micro/backup.js
// `npm run bench -- --only backup` measures the time between two such copies.
import fs from 'node:fs';
import path from 'node:path';
import { binaryLoad, buildBinaryLoad } from '../runner/binary-load.js';
import { startCairn, type CairnNode } from '../runner/cairn-node.js';
import { root, runTool, stopAll } from '../runner/child.js';
import { median } from '../runner/statistics.js';

const MEGABYTES = Number(process.env['CAIRN_BENCH_MEGABYTES'] ?? 500);
const DOCUMENT_BYTES = 500;
const PER_BATCH = 1000;
const PUTS_PER_SECOND = 2000;
const ROUNDS = 3;
const ROUND_SECONDS = 5;
const LATER_ROUNDS = 5;
const LATER_SECONDS = 10;
const WORDS = 'amber birch cedar delta ember fjord grove haven inlet juniper kestrel lagoon'.split(' ');

/** Text that gzip makes some three times smaller, as it does with most JSON. */
function documentOf(number: number): object {
  const tags: string[] = [];
  let bytes = 0;
  for (let i = number + 1; bytes < DOCUMENT_BYTES - 60; i = (i * 48_271) % 2_147_483_647) {
    const tag = `${WORDS[i % WORDS.length]}-${(i % 100_000).toString(36)}`;
    tags.push(tag);
    bytes += tag.length + 3;
  }
  return { id: number, name: `John ${number}`, tags };
}

async function fill({ httpUrl }: CairnNode): Promise<void> {
  const batches = Math.ceil((MEGABYTES * 1e6) / DOCUMENT_BYTES / PER_BATCH);
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < batches) {
      const first = next++ * PER_BATCH;
      const documents = Array.from({ length: PER_BATCH }, (_, i) => [
        `user:${String(first + i).padStart(9, '0')}`,
        documentOf(first + i),
      ]);
      const answer = await fetch(`${httpUrl}/api/v1/kv/batch`, {
        method: 'POST',
        headers: { 'Content-Type': 'application/json' },
        body: JSON.stringify(Object.fromEntries(documents)),
      });
      if (!answer.ok) throw new Error(`batch: ${answer.status} ${await answer.text()}`);
      await answer.arrayBuffer();
    }
  };
  await Promise.all([write(), write(), write(), write()]);
}

async function p99Ms({ clientPort }: CairnNode, seconds = ROUND_SECONDS): Promise<string> {
  const load = { op: 'put', port: clientPort, connections: 16, pipeline: 64, keys: 10_000 } as const;
  const result = await binaryLoad({ ...load, ratePerSecond: PUTS_PER_SECOND, seconds });
  return result.p99Ms.toFixed(2);
}

function cairn(...args: readonly string[]): Promise<string> {
  return runTool(process.execPath, [path.join(root, 'dist/src/cli/cairn.js'), ...args]);
}

/** Resolves when the newest base of the place is whole, with its duration. */
async function untilWhole(place: string, startedMs: number): Promise<number> {
  for (;;) {
    const bases = path.join(place, 'base');
    const names = fs.existsSync(bases) ? fs.readdirSync(bases) : [];
    if (names.some((name) => fs.existsSync(path.join(bases, name, 'whole.json')))) return performance.now() - startedMs;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/** Later bases are copied with pauses for half of the time between them. */
async function measureLaterBases(node: CairnNode, place: string, management: string): Promise<void> {
  const until = async (state: string): Promise<void> => {
    while (!(await (await fetch(`${node.managementUrl}/api/v1/backup`)).text()).includes(`"${state}"`)) {
      await new Promise((resolve) => setTimeout(resolve, 500));
    }
  };
  fs.mkdirSync(place);
  await cairn('backup', 'start', place, '--base-every', '1m', '--management', management);
  for (let round = 0; round < LATER_ROUNDS; round++) {
    await until('following');
    const before = await p99Ms(node, LATER_SECONDS);
    await until('copying');
    const meanwhile = await p99Ms(node, LATER_SECONDS);
    process.stdout.write(`PUT p99 ${before} ms before, ${meanwhile} ms while a later base is copied\n`);
  }
  await cairn('backup', 'stop', '--management', management);
}

async function measure(folder: string): Promise<void> {
  buildBinaryLoad();
  const node = await startCairn(path.join(folder, 'from'));
  await fill(node);
  await fetch(`${node.managementUrl}/api/v1/compact`, { method: 'POST' });
  const speeds: number[] = [];
  const management = node.managementUrl.slice('http://'.length);
  for (let round = 0; round < ROUNDS * 2; round++) {
    const isBusy = round % 2 === 1;
    const place = path.join(folder, `backup-${round}`);
    fs.mkdirSync(place);
    const before = isBusy ? await p99Ms(node) : '';
    const startedCpuMs = node.child.cpuMs();
    const startedMs = performance.now();
    await cairn('backup', 'start', place, '--management', management);
    const whole = untilWhole(place, startedMs);
    const meanwhile = isBusy ? await p99Ms(node) : '';
    const tookMs = await whole;
    const speed = (MEGABYTES * 1000) / tookMs;
    if (!isBusy) speeds.push(speed);
    process.stdout.write(
      `${isBusy ? `PUT p99 ${before} ms before, ${meanwhile} ms while it copies; ` : ''}${Math.round(speed)} MB/s, ${Math.round(node.child.cpuMs() - startedCpuMs)} ms of CPU\n`,
    );
    await cairn('backup', 'stop', '--management', management);
  }
  process.stdout.write(`copied with ${Math.round(median(speeds))} MB/s\n`);
  await measureLaterBases(node, path.join(folder, 'backup-later'), management);
  const other = await startCairn(path.join(folder, 'to'));
  const startedMs = performance.now();
  await cairn(
    'restore',
    path.join(folder, 'backup-0'),
    '--to',
    'newest',
    '--no-schemas',
    '--endpoints',
    `127.0.0.1:${other.clientPort}`,
  );
  process.stdout.write(`restored with ${Math.round((MEGABYTES * 1000) / (performance.now() - startedMs))} MB/s\n`);
}

const parent = process.env['CAIRN_BENCH_DIR'] ?? path.join(root, '.build/bench');
const folder = path.join(parent, `backup-${process.pid}`);
fs.mkdirSync(folder, { recursive: true });
try {
  await measure(folder);
} finally {
  await stopAll();
  fs.rmSync(folder, { recursive: true, force: true });
}
