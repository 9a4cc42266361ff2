// How the work of watches grows from a usual size to ten times that:
//   node dist/bench/micro/watches.js [rounds] [batch | expiry | resume]
// Each round has a new node for each size. It does the job at the usual size first, so that its code is compiled.
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CairnClient } from '../../src/client/index.js';
import { startCairn, type CairnNode } from '../runner/cairn-node.js';
import { root, stopAll } from '../runner/child.js';
import { median } from '../runner/statistics.js';
import { Watchers } from '../runner/watchers.js';

const ROUNDS = Number(process.argv[2] ?? 3);
const PER_BATCH = 1000;
const LIMIT_MS = 120_000;

interface Cost {
  readonly cpuMs: number;
  readonly wallMs: number;
  /** The longest wait for an answer of /livez. */
  readonly silentMs: number;
}

interface Job {
  readonly name: string;
  readonly title: string;
  readonly usual: number;
  /** All keys begin with `prefix`. */
  run(node: CairnNode, count: number, prefix: string): Promise<Cost>;
}

/** Of the main thread, so that flushes and compactions do not count. */
function cpuMs({ child }: CairnNode): number {
  return Number(fs.readFileSync(`/proc/${child.pid}/schedstat`, 'utf8').split(' ')[0]) / 1e6;
}

/** From now until `begin` has resolved and `isDone` holds. */
async function costOf(node: CairnNode, begin: () => Promise<unknown>, isDone: () => boolean): Promise<Cost> {
  const [cpuBefore, startedMs] = [cpuMs(node), performance.now()];
  let silentMs = 0;
  const probe = async (): Promise<void> => {
    while (!isDone()) {
      const askedMs = performance.now();
      if (askedMs - startedMs > LIMIT_MS) throw new Error(`expected all events within ${LIMIT_MS} ms, found fewer`);
      await (await fetch(`${node.managementUrl}/livez`)).arrayBuffer();
      silentMs = Math.max(silentMs, performance.now() - askedMs);
      await sleep(10);
    }
  };
  await Promise.all([begin(), probe()]);
  return { cpuMs: cpuMs(node) - cpuBefore, wallMs: performance.now() - startedMs, silentMs };
}

async function write({ httpUrl }: CairnNode, keys: readonly string[], value: unknown): Promise<void> {
  const body = JSON.stringify(Object.fromEntries(keys.map((key) => [key, value])));
  const headers = { 'Content-Type': 'application/json' };
  const answer = await fetch(`${httpUrl}/api/v1/kv/batch`, { method: 'POST', headers, body });
  const text = await answer.text();
  if (answer.status !== 200) throw new Error(`batch: ${answer.status} ${text.slice(0, 300)}`);
}

function inboxes(count: number, prefix: string): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}/inbox`);
}

async function batch(node: CairnNode, count: number, prefix: string): Promise<Cost> {
  const watchers = await Watchers.open(node.httpUrl, count, (i) => `prefix=${prefix}${i}/`);
  const cost = await costOf(
    node,
    () => write(node, inboxes(count, prefix), 1),
    () => watchers.events >= count,
  );
  watchers.close();
  return cost;
}

async function expiry(node: CairnNode, count: number, prefix: string): Promise<Cost> {
  const watchers = await Watchers.open(node.httpUrl, count, (i) => `prefix=${prefix}${i}/`);
  let expired = 0;
  watchers.onData = (chunk) => void (expired += Number(chunk.includes('event: expire\n')));
  const client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`] });
  await client.get(prefix);
  const almostExpired = sleep(2950);
  await client.batch(inboxes(count, prefix).map((key) => ({ put: key, value: 1, ttlSeconds: 3 })));
  await client.close();
  await almostExpired;
  const cost = await costOf(
    node,
    () => Promise.resolve(),
    () => expired >= count,
  );
  watchers.close();
  return cost;
}

async function resume(node: CairnNode, count: number, prefix: string): Promise<Cost> {
  const since = new Date().toISOString();
  await sleep(10);
  for (let first = 0; first < count; first += PER_BATCH) {
    // The order of the keys is not that of the writes.
    const keys = Array.from({ length: PER_BATCH }, (_, i) => `${prefix}${((first + i) * 7919) % count}`);
    await write(node, keys, 'x'.repeat(1000));
  }
  await sleep(1000);
  let watchers: Watchers | undefined;
  const open = async (): Promise<void> => {
    watchers = await Watchers.open(node.httpUrl, 1, () => `prefix=${prefix}&since=${since}`);
  };
  // `events` misses the few whose name is split between two chunks.
  const cost = await costOf(node, open, () => (watchers?.events ?? 0) >= count * 0.999);
  watchers?.close();
  return cost;
}

const JOBS: readonly Job[] = [
  { name: 'batch', title: 'one batch, a key for each prefix watch', usual: 400, run: batch },
  { name: 'expiry', title: 'one expiry for each prefix watch', usual: 100, run: expiry },
  { name: 'resume', title: 'a watch resumes behind changes of 1 KB', usual: 10_000, run: resume },
];

async function measure(job: Job, count: number, folder: string): Promise<Cost> {
  fs.mkdirSync(folder, { recursive: true });
  try {
    const node = await startCairn(folder);
    await job.run(node, job.usual, 'warm/');
    return await job.run(node, count, 'user/');
  } finally {
    await stopAll();
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

const folder = path.join(process.env['CAIRN_BENCH_DIR'] ?? path.join(root, '.build/bench'), `watches-${process.pid}`);
process.stdout.write('| job | size | CPU, ms | times the usual | until all is told, ms | longest /livez, ms |\n');
process.stdout.write('| --- | ---: | ---: | ---: | ---: | ---: |\n');
for (const job of JOBS.filter(({ name }) => name === (process.argv[3] ?? name))) {
  let usualMs = 0;
  for (const count of [job.usual, 10 * job.usual]) {
    const costs: Cost[] = [];
    for (let round = 0; round < ROUNDS; round++) costs.push(await measure(job, count, folder));
    const of = (name: keyof Cost): number => Math.round(median(costs.map((cost) => cost[name])));
    usualMs ||= of('cpuMs');
    const cells = [job.title, count, of('cpuMs'), (of('cpuMs') / usualMs).toFixed(1), of('wallMs'), of('silentMs')];
    process.stdout.write(`| ${cells.join(' | ')} |\n`);
  }
}
