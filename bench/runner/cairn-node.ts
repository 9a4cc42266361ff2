import path from 'node:path';
import { Child, root, runTool } from './child.js';
import { localPort } from './loopback.js';

/** One node, started with `cairn serve`. */
export interface CairnNode {
  readonly child: Child;
  readonly httpUrl: string;
  readonly managementUrl: string;
  readonly clientPort: number;
  readonly startedInMs: number;
}

const COMMAND = 'dist/src/cli/cairn.js';

/** `build` is the folder with the dist/ to run. */
export async function startCairn(folder: string, flags: readonly string[] = [], build = root): Promise<CairnNode> {
  const http = await localPort(4);
  const [management, client, peer] = [http + 1, http + 2, http + 3];
  const start = performance.now();
  const child = new Child('cairn', process.execPath, [
    path.join(build, COMMAND),
    'serve',
    `--data-dir=${path.join(folder, 'cairn')}`,
    `--http-port=${http}`,
    `--management-port=${management}`,
    `--client-port=${client}`,
    `--peer-port=${peer}`,
    ...flags,
  ]);
  await child.line((line) => (line.includes('"msg":"ready"') ? true : null));
  return {
    child,
    httpUrl: `http://127.0.0.1:${http}`,
    managementUrl: `http://127.0.0.1:${management}`,
    clientPort: client,
    startedInMs: performance.now() - start,
  };
}

/** Runs the `cairn` command against the node, and resolves with its output. */
export function runCommand({ clientPort }: CairnNode, ...args: readonly string[]): Promise<string> {
  return runTool(process.execPath, [path.join(root, COMMAND), ...args, `--endpoints=127.0.0.1:${clientPort}`]);
}

/** Reads one sample of /metrics, for example `cairn_x{quantile="0.99"}`. */
export async function metric(node: CairnNode, sample: string): Promise<number> {
  const text = await (await fetch(`${node.managementUrl}/metrics`)).text();
  const line = text.split('\n').find((candidate) => candidate.startsWith(`${sample} `));
  if (line === undefined) throw new Error(`expected ${sample} among the metrics, found none`);
  return Number(line.slice(sample.length + 1));
}
