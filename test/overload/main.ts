// Runs each load against a node under a real memory limit, and fails if the node dies. The node may reject requests.
// The scenario `background-work` has a small node of its own.
// The last scenario, `busy-cluster`, has no memory limit, and fails if busy clients starve anybody.

import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Child, root, runTool, stopAll } from '../../bench/runner/child.ts';
import { localPort } from '../../bench/runner/loopback.ts';
import { errorMessage } from '../../src/base/error-message.ts';
import { loadedAllocator } from '../../src/platform/process/allocator.ts';
import { allocatorVariables } from '../deploy/image-allocator.ts';
import { runBackgroundWork, SMALL_NODE_BYTES } from './background-work.ts';
import { runBusyCluster } from './busy-cluster.ts';
import { Clients, portsFrom } from './clients.ts';
import { fill, LOADS } from './loads.ts';
import { MemoryGroup, systemdLauncher } from './memory-group.ts';

const LOAD_TIMEOUT_MS = 20_000;
const PROBE_INTERVAL_MS = 100;
/** A killed process closes its sockets shortly before it is gone. */
const EXIT_MS = 1000;
/** The node has the allocator of the Docker image, unless the caller sets `LD_PRELOAD`. */
const ALLOCATOR = process.env['LD_PRELOAD'] === undefined ? allocatorVariables() : {};

const { values: flags } = parseArgs({
  options: {
    'memory-mb': { type: 'string', default: '512' },
    only: { type: 'string', default: '' },
    tls: { type: 'boolean', default: false },
    systemd: { type: 'boolean', default: false },
  },
});
const limitBytes = Number(flags['memory-mb']) * 2 ** 20;
const isWanted = (name: string): boolean => new RegExp(flags.only).test(name);
const names = Object.keys(LOADS).filter(isWanted);
const groups: MemoryGroup[] = [];
const launcher = names.length === 0 ? [] : launcherWith(limitBytes);
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'cairn-overload-'));
const [certificate, key] = [path.join(folder, 'cert.pem'), path.join(folder, 'key.pem')];
const ports = portsFrom(await localPort(5));

let isStopping = false;

/** The words that run a command under a memory limit. */
function launcherWith(bytes: number): string[] {
  if (flags.systemd) return systemdLauncher(bytes);
  const group = new MemoryGroup(bytes, `-${groups.length}`);
  groups.push(group);
  return group.launcher;
}

async function createCertificate(): Promise<Buffer> {
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost'.split(' ');
  await runTool('openssl', [...request, '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', key, '-out', certificate]);
  return fs.readFileSync(certificate);
}

async function startNode(): Promise<Child> {
  const [command, ...words] = [
    ...launcher,
    process.execPath,
    path.join(root, 'dist/src/cli/cairn.js'),
    'serve',
    `--data-dir=${path.join(folder, 'data')}`,
    ...Object.entries(ports).map(([name, number]) => `--${name}-port=${number}`),
    ...(flags.tls ? [`--tls-cert=${certificate}`, `--tls-key=${key}`] : []),
  ];
  const node = new Child('cairn', command!, words, ALLOCATOR);
  await node.line((line) => line.includes('"msg":"ready"') || null);
  return node;
}

/** Counts the requests of a load by their outcome. */
async function outcomesOf(name: string, clients: Clients): Promise<string> {
  const requests = await LOADS[name]!(clients);
  const timeout = sleep(LOAD_TIMEOUT_MS, 'unfinished', { ref: false });
  const outcomes = await Promise.all(
    requests.map((each) => Promise.race([each.then(() => 'ok', errorMessage), timeout])),
  );
  return [...new Set(outcomes)].map((kind) => `${outcomes.filter((each) => each === kind).length} ${kind}`).join(', ');
}

/** Returns whether the node has survived. */
async function run(name: string, node: Child, clients: Clients): Promise<boolean> {
  node.resetPeak();
  const startedMs = performance.now();
  const startedCpuMs = node.cpuMs();
  const running = outcomesOf(name, clients).catch((error: unknown) => `failed: ${errorMessage(error)}`);
  let outcomes: string | null = null;
  let slowestMs = 0;
  let slowestCpuMs = 0;
  let failedProbes = 0;
  let isAlive = true;
  while (outcomes === null && isAlive) {
    outcomes = await Promise.race([running, sleep(PROBE_INTERVAL_MS, null)]);
    const sentMs = performance.now();
    const sentCpuMs = node.cpuMs();
    await clients.fetch('/livez', undefined, 'GET', 'management').catch(() => {
      failedProbes++;
      return sleep(EXIT_MS);
    });
    isAlive = node.peakMegabytes() > 0;
    slowestMs = Math.max(slowestMs, performance.now() - sentMs);
    slowestCpuMs = Math.max(slowestCpuMs, node.cpuMs() - sentCpuMs);
  }
  clients.disconnectAll();
  if (isStopping) throw new Error('the run was interrupted');
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  const cpuSeconds = ((node.cpuMs() - startedCpuMs) / 1000).toFixed(1);
  const failures = failedProbes > 0 ? `, ${failedProbes} failed` : '';
  const probes = `/livez within ${Math.round(slowestMs)} ms (CPU ${slowestCpuMs} ms${failures})`;
  const figures = `CPU ${cpuSeconds} s, peak ${Math.round(node.peakMegabytes())} MiB, ${probes}: ${outcomes}`;
  console.log(`${name.padEnd(28)}${seconds.padStart(5)} s, ${isAlive ? figures : 'THE NODE DIED'}`);
  return isAlive;
}

async function cleanUp(): Promise<void> {
  isStopping = true;
  await stopAll();
  for (const group of groups) group.remove();
  fs.rmSync(folder, { recursive: true });
}

async function runLoads(): Promise<void> {
  const clients = new Clients(ports, flags.tls ? await createCertificate() : null);
  let node = await startNode();
  const allocator = loadedAllocator(node.pid) ?? 'glibc, unlike the image, which has libjemalloc2';
  console.log(`Node.js ${process.version}, ${flags['memory-mb']} MiB, allocator: ${allocator}`);
  await fill(clients, names);
  for (const name of names) {
    if (await run(name, node, clients)) continue;
    process.exitCode = 1;
    await node.stop('SIGKILL');
    console.error(
      node
        .lastLines()
        .split('\n')
        .filter((line) => !line.includes('slow'))
        .join('\n'),
    );
    node = await startNode();
  }
  await node.stop('SIGKILL');
}

async function runAll(): Promise<void> {
  if (names.length > 0) await runLoads();
  if (isWanted('background-work') && !(await runBackgroundWork(folder, launcherWith(SMALL_NODE_BYTES))))
    process.exitCode = 1;
  if (isWanted('busy-cluster') && !(await runBusyCluster(folder, flags.tls))) process.exitCode = 1;
}

const interrupted = new Promise((_, reject) => {
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => reject(new Error(`stopped by ${signal}`)));
});
try {
  await Promise.race([runAll(), interrupted]);
} finally {
  await cleanUp();
}
