// Clients saturate both ports of one of three nodes. Everybody else must still be served (rule
// busy-nodes-starve-nobody).

import fs from 'node:fs';
import path from 'node:path';
import { json, text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { Child, runTool } from '../../bench/runner/child.ts';
import { localPort } from '../../bench/runner/loopback.ts';
import { errorMessage } from '../../src/base/error-message.ts';
import { CAIRN } from '../cli/built-command.ts';
import { Clients, framesOf, portsFrom, type Ports } from './clients.ts';
import type { Saturation } from './saturation.ts';

const NODE_IDS = ['n1', 'n2', 'n3'];
const STORED_KEYS = 100_000;
const KEYS_PER_BATCH = 5000;
/** The load runs for this long before the checks, and the third node misses its writes. */
const HEAD_START_MS = 8000;
const REPEATS = 10;
/** The TypeScript client waits this long for a new connection. */
const MAX_WAIT_MS = 5000;
const MAX_JOB_MS = 60_000;
const POLL_MS = 50;

const bytesOf = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));
const newCounter = (): Int32Array => new Int32Array(new SharedArrayBuffer(4));

async function until(isSo: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await isSo())) await sleep(POLL_MS, null, { ref: false });
}

function untilCaughtUp(clients: Clients): Promise<void> {
  return until(() =>
    clients.fetch('/readyz?caughtUp', undefined, 'GET', 'management').then(
      () => true,
      () => false,
    ),
  );
}

/** Prints the slowest of the runs. Returns whether all have succeeded in time. */
async function check(name: string, runs: number, limitMs: number, run: () => Promise<unknown>): Promise<boolean> {
  let slowestMs = 0;
  let problem: string | null = null;
  for (let i = 0; i < runs && problem === null; i++) {
    if (i > 0) await sleep(1000);
    const startedMs = performance.now();
    problem = await Promise.race([run().then(() => null, errorMessage), sleep(limitMs, 'too slow', { ref: false })]);
    slowestMs = Math.max(slowestMs, performance.now() - startedMs);
  }
  console.log(
    `  ${name.padEnd(26)}${(slowestMs / 1000).toFixed(2).padStart(5)} s${problem ? `, FAILED: ${problem}` : ''}`,
  );
  return problem === null;
}

async function createCertificates(folder: string): Promise<Buffer> {
  const commands = [['ca'], ...NODE_IDS.map((id) => ['node', id, '--host', '127.0.0.1'])];
  for (const words of commands) await runTool(process.execPath, [CAIRN, 'cert', ...words, '--dir', folder]);
  return fs.readFileSync(path.join(folder, 'ca.crt'));
}

function startNode(folder: string, hasTls: boolean, ports: readonly Ports[], index: number): Child {
  const id = NODE_IDS[index]!;
  const files = hasTls ? { ca: 'ca.crt', cert: `node-${id}.crt`, key: `node-${id}.key` } : {};
  return new Child(id, process.execPath, [
    CAIRN,
    'serve',
    `--node-id=${id}`,
    `--data-dir=${path.join(folder, id)}`,
    `--cluster=${NODE_IDS.map((each, i) => `${each}=127.0.0.1:${ports[i]!.peer}`).join()}`,
    ...Object.entries(ports[index]!).map(([name, port]) => `--${name}-port=${port}`),
    ...Object.entries(files).map(([name, file]) => `--tls-${name}=${path.join(folder, file)}`),
  ]);
}

async function fill(clients: Clients): Promise<void> {
  for (let first = 0; first < STORED_KEYS; first += KEYS_PER_BATCH) {
    const entries = Array.from({ length: KEYS_PER_BATCH }, (_, i) => [`stored/${first + i}`, 'x'.repeat(100)]);
    await clients.fetch('/api/v1/kv/batch', bytesOf(Object.fromEntries(entries)));
  }
}

/** Returns a function that waits until the watch has all writes that were acknowledged before the call. */
async function watchWrites(clients: Clients, writes: Int32Array): Promise<() => Promise<void>> {
  let seen = 0;
  (await clients.open('/api/v1/watch?prefix=written/')).on('data', (chunk: Buffer) => {
    for (let at = chunk.indexOf('#'); at >= 0; at = chunk.indexOf('#', at + 1)) seen++;
  });
  return () => {
    const wanted = Math.max(1, writes[0]!);
    return until(() => seen >= wanted);
  };
}

async function exportKeys(clients: Clients): Promise<void> {
  const lines = await text(await clients.open('/api/v1/kv/range?prefix=stored/&download=true'));
  if (!lines.includes(`"done":true,"count":${STORED_KEYS}`)) throw new Error('the export is incomplete');
}

/** Waits for the full backup, and then until the backup covers the writes up to that time. */
async function backUp(clients: Clients, address: string): Promise<void> {
  const status = async () =>
    (await json(await clients.open('/api/v1/backup', undefined, 'GET', 'management'))) as BackupStatus;
  fs.mkdirSync(address);
  await clients.fetch('/api/v1/backup', bytesOf({ address }), 'PUT', 'management');
  await until(async () => (await status()).state === 'following');
  const copiedMs = Date.now();
  await until(async () => Date.parse((await status()).restorableUntil ?? '') > copiedMs);
}

interface BackupStatus {
  readonly state?: string;
  readonly restorableUntil?: string | null;
}

/** Returns whether nobody has starved. The caller stops the nodes. */
export async function runBusyCluster(folder: string, hasTls: boolean): Promise<boolean> {
  const ca = hasTls ? await createCertificates(folder) : null;
  const firstPort = await localPort(5 * NODE_IDS.length);
  const ports = NODE_IDS.map((_, i) => portsFrom(firstPort + 5 * i));
  const nodes = NODE_IDS.map((_, i) => startNode(folder, hasTls, ports, i));
  const [busy, follower] = [new Clients(ports[0]!, ca), new Clients(ports[2]!, ca)];
  console.log('busy-cluster');
  if (!(await check('start', 1, MAX_JOB_MS, () => untilCaughtUp(busy).then(() => fill(busy))))) return false;
  await nodes[2]!.stop();
  const workerData: Saturation = { ports: busy.ports, ca, reads: newCounter(), writes: newCounter() };
  const untilWatched = await watchWrites(busy, workerData.writes);
  const load = new Worker(new URL('saturation.ts', import.meta.url), { workerData });
  load.unref();
  const startedMs = performance.now();
  await sleep(HEAD_START_MS);
  startNode(folder, hasTls, ports, 2);
  const get = framesOf(1, () => ({ get: { key: Buffer.from('stored/0') } }));
  const results = await Promise.all([
    check('new binary client', REPEATS, MAX_WAIT_MS, () => busy.pipeline(get)[0]!),
    check('new HTTP client', REPEATS, MAX_WAIT_MS, () => busy.fetch('/api/v1/kv/stored/0')),
    check('health check', REPEATS, MAX_WAIT_MS, () => busy.fetch('/readyz', undefined, 'GET', 'management')),
    check('delay of a watch', REPEATS, MAX_WAIT_MS, untilWatched),
    check('export', 1, MAX_JOB_MS, () => exportKeys(busy)),
    check('backup', 1, MAX_JOB_MS, () => backUp(busy, path.join(folder, 'cluster-backup'))),
    check('follower catches up', 1, MAX_JOB_MS, () => untilCaughtUp(follower)),
  ]);
  const rateOf = (counter: Int32Array): number => Math.round((1000 * counter[0]!) / (performance.now() - startedMs));
  console.log(`  beside ${rateOf(workerData.reads)} reads and ${rateOf(workerData.writes)} writes a second`);
  await load.terminate();
  for (const clients of [busy, follower]) clients.disconnectAll();
  return results.every(Boolean);
}
