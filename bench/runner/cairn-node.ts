import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Child, root, runTool } from './child.ts';
import { localPort } from './loopback.ts';

/** One node, started with `cairn serve`. */
export interface CairnNode {
  readonly child: Child;
  readonly httpUrl: string;
  readonly managementUrl: string;
  readonly clientPort: number;
  /** Unless the flags set another port. */
  readonly peerPort: number;
  readonly startedInMs: number;
}

const COMMAND = 'dist/src/cli/cairn.js';
const SETTLED_POLLS = 10;
const POLL_MS = 200;

/**
 * `build` is the folder with the dist/ to run.
 * `launcher` is a command that replaces itself with the node, such as `taskset -c 0`.
 */
export async function startCairn(
  folder: string,
  flags: readonly string[] = [],
  build = root,
  launcher: readonly string[] = [],
): Promise<CairnNode> {
  const http = await localPort(4);
  const [management, client, peer] = [http + 1, http + 2, http + 3];
  const start = performance.now();
  const [command, ...args] = [...launcher, process.execPath];
  const child = new Child('cairn', command, [
    ...args,
    path.join(build, COMMAND),
    'serve',
    `--data-dir=${path.join(folder, 'cairn')}`,
    `--http-port=${http}`,
    `--management-port=${management}`,
    `--client-port=${client}`,
    `--peer-port=${peer}`,
    ...flags,
  ]);
  await child.untilNodeIs('ready');
  return {
    child,
    httpUrl: `http://127.0.0.1:${http}`,
    managementUrl: `http://127.0.0.1:${management}`,
    clientPort: client,
    peerPort: peer,
    startedInMs: performance.now() - start,
  };
}

/** Names the Node.js and the HTTP server of a node that has just started: "Node.js 26.1.0, uWebSockets.js 20.69.0". */
export function runtimeOf({ child }: CairnNode): Promise<string> {
  return child.line(runtimeInLogLine);
}

/** Only the built-in server logs its Node.js. The benchmarks run uWebSockets.js on the Node.js of this process. */
export function runtimeInLogLine(line: string): string | null {
  const found = /the HTTP port uses (?:node:\w+ of Node\.js ([\d.]+)|(\S+ [\d.]+))/.exec(line);
  if (found === null) return null;
  const [, version = process.versions.node, server = 'built-in server'] = found;
  return `Node.js ${version}, ${server}`;
}

/** Runs the `cairn` command against the node, and resolves with its output. */
export function runCommand(node: CairnNode, ...args: readonly string[]): Promise<string> {
  return runTool(process.execPath, [path.join(root, COMMAND), ...args], {
    CAIRN_ENDPOINTS: `127.0.0.1:${node.clientPort}`,
    CAIRN_HTTP: new URL(node.httpUrl).host,
    CAIRN_MANAGEMENT: new URL(node.managementUrl).host,
  });
}

/** The body of a GET of `/api/v1/ROUTE` at the management port, whatever the status code. */
export async function readStatus({ managementUrl }: CairnNode, route: string): Promise<string> {
  return (await fetch(`${managementUrl}/api/v1/${route}`, { headers: { connection: 'close' } })).text();
}

/** Resolves when the folder has a full backup. The node then keeps copying its changes. */
export async function startBackup(node: CairnNode, folder: string): Promise<void> {
  fs.mkdirSync(folder, { recursive: true });
  await runCommand(node, 'backup', 'start', folder);
  while (!(await readStatus(node, 'backup')).includes('"following"')) await sleep(POLL_MS);
}

/** Reads one sample of /metrics, for example `cairn_x{quantile="0.99"}`. */
export async function metric(node: CairnNode, sample: string): Promise<number> {
  const text = await (await fetch(`${node.managementUrl}/metrics`, { headers: { connection: 'close' } })).text();
  const line = text.split('\n').find((candidate) => candidate.startsWith(`${sample} `));
  if (line === undefined) throw new Error(`expected ${sample} among the metrics, found none`);
  return Number(line.slice(sample.length + 1));
}

/** Waits until there was no flush and no compaction for SETTLED_POLLS polls in a row. */
export async function settle(node: CairnNode): Promise<void> {
  for (let quiet = 0; quiet < SETTLED_POLLS;) {
    const busy = (await metric(node, 'cairn_memtables_frozen')) + (await metric(node, 'cairn_compaction_running'));
    quiet = busy === 0 ? quiet + 1 : 0;
    await sleep(POLL_MS);
  }
}
