import type { ChildProcess } from 'node:child_process';
import { LaunchedProcess } from '../../bench/runner/launched-process.ts';
import { CAIRN } from '../cli/built-command.ts';

export const FREE_PORTS = ['--http-port', '0', '--management-port', '0', '--client-port', '0', '--peer-port', '0'];

/** Tests start hundreds of nodes. These variables make a start cheaper, and flags override them. */
export const CHEAP_START = {
  // A new node fills two log segments with zeros, which is 128 MB by default.
  CAIRN_LOG_SEGMENT_SIZE_MB: '18',
  // Each thread loads its own modules.
  CAIRN_WORKERS: '1',
  // Node.js parses these certificates and all of its own at the start, which takes 0.1 s.
  NODE_EXTRA_CA_CERTS: undefined,
};

// The time limit of a test file sends SIGTERM. A regular exit then kills the launched processes.
process.once('SIGTERM', () => process.exit(143));

export interface ServerProcess {
  readonly child: ChildProcess;
  /** Where all its ports are. */
  readonly host: string;
  readonly httpPort: number;
  readonly managementPort: number;
  readonly clientPort: number;
  readonly url: string;
  /** Log lines so far. */
  readonly lines: readonly string[];
  /** What it wrote to standard error so far. */
  readonly errorOutput: () => string;
  /** Resolves with the exit code, null when a signal ended it. */
  readonly exited: Promise<number | null>;
  /** Sends the signal and resolves with the exit code, null when the signal ended it. */
  stop(signal: NodeJS.Signals): Promise<number | null>;
}

function spawnServer(
  flags: readonly string[],
  environment: Readonly<Record<string, string>>,
  command = CAIRN,
  lines: string[] = [],
): LaunchedProcess {
  return new LaunchedProcess('cairn', process.execPath, [command, 'serve', ...flags], {
    env: { ...process.env, NO_COLOR: '1', ...CHEAP_START, ...environment },
    onLine(line, stream) {
      if (stream === 'stdout') lines.push(line);
    },
  });
}

/** A node that ended before its ports answered. */
export class FailedStartError extends Error {
  readonly code: number | null;
  readonly stderr: string;

  constructor(code: number | null, lines: readonly string[], stderr: string) {
    super(`exit ${String(code)}: ${lines.join('\n')}${stderr}`);
    this.code = code;
    this.stderr = stderr;
  }
}

/**
 * A real node as users start it, on free ports of `host`. Resolves when its ports answer: a node of
 * a cluster may have to meet the others before it is ready. Rejects with a FailedStartError when it
 * ends before that.
 */
export async function startServer(
  dataDir: string,
  flags: readonly string[] = [],
  environment: Readonly<Record<string, string>> = {},
  host = '127.0.0.1',
  command = CAIRN,
): Promise<ServerProcess> {
  const hosts = ['--host', host, '--management-host', host];
  const lines: string[] = [];
  const node = spawnServer(['--data-dir', dataDir, ...hosts, ...FREE_PORTS, ...flags], environment, command, lines);
  const { child, exited } = node;
  let errorOutput = '';
  child.stderr.on('data', (chunk: Buffer) => (errorOutput += chunk.toString()));
  const listening = await node.untilNodeIs('listening').catch(() => {
    throw new FailedStartError(child.exitCode, lines, errorOutput);
  });
  const addresses = JSON.parse(listening) as Record<string, unknown>;
  const httpPort = Number(addresses['httpPort']);
  return {
    child,
    host,
    httpPort,
    managementPort: Number(addresses['managementPort']),
    clientPort: Number(addresses['clientPort']),
    url: `http://${host}:${httpPort}`,
    lines,
    errorOutput: () => errorOutput,
    exited,
    stop: (signal) => node.kill(signal),
  };
}

export interface FailedStart {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
  readonly output: string;
}

/**
 * Runs `cairn serve` that is expected to fail; resolves with its exit code and what it said. One
 * that starts all the same is killed when its ports answer, and has no exit code then. Ports that
 * the flags don't name are free ones.
 */
export async function failingServer(flags: readonly string[]): Promise<FailedStart> {
  // A flag that is given twice would add a warning to the output.
  const freePorts = FREE_PORTS.filter((_, i) => !flags.includes(FREE_PORTS[i - (i % 2)]!));
  const node = spawnServer([...freePorts, ...flags], {});
  void node.untilNodeIs('listening').then(
    () => node.kill('SIGKILL'),
    () => undefined,
  );
  const { code, out: stdout, err: stderr } = await node.collectOutput();
  return { code, stdout, stderr, output: stdout + stderr };
}
