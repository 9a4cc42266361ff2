import { spawn, spawnSync } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { pipeline } from 'node:stream/promises';
import { fileURLToPath } from 'node:url';
import { packageFile } from '../../src/base/package-file.ts';
import { LaunchedProcess } from './launched-process.ts';

export const root = path.resolve(fileURLToPath(packageFile('.')));

const STOP_TIMEOUT_MS = 20_000;
const running = new Set<Child>();
const runningTools = new Set<ChildProcess>();

/** A server or tool beside the benchmark, whose memory and CPU time can be measured. */
export class Child extends LaunchedProcess {
  constructor(name: string, command: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
    super(name, command, args, { cwd: root, env: { ...process.env, ...env } });
    running.add(this);
    void this.exited.then(() => running.delete(this));
  }

  get pid(): number {
    if (this.child.pid === undefined) throw new Error(`${this.name} did not start`);
    return this.child.pid;
  }

  /** Resident memory in MiB, shared pages included; NaN where /proc is not there. */
  residentMegabytes(): number {
    return this.#megabytes(/^VmRSS:\s+(\d+) kB/m);
  }

  /** The highest resident memory since the start, or since `resetPeak`. */
  peakMegabytes(): number {
    return this.#megabytes(/^VmHWM:\s+(\d+) kB/m);
  }

  resetPeak(): void {
    fs.writeFileSync(`/proc/${this.pid}/clear_refs`, '5');
  }

  #megabytes(field: RegExp): number {
    const status = `/proc/${this.pid}/status`;
    if (!fs.existsSync(status)) return Number.NaN;
    return Number(field.exec(fs.readFileSync(status, 'utf8'))?.[1]) / 1024;
  }

  /** CPU time of all threads so far; NaN where /proc is not there. */
  cpuMs(): number {
    return cpuMsOf(this.pid);
  }

  /** The same with the processes that it has started and that still run. */
  cpuMsWithChildren(): number {
    const list = `/proc/${this.pid}/task/${this.pid}/children`;
    if (!fs.existsSync(list)) return Number.NaN;
    const pids = fs.readFileSync(list, 'utf8').match(/\d+/g) ?? [];
    return pids.reduce((sum, pid) => sum + cpuMsOf(Number(pid)), this.cpuMs());
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    this.killAfter(STOP_TIMEOUT_MS);
    await this.kill(signal);
  }
}

/** The CPU time of the processes that this process has started and that have ended. */
export function endedChildrenCpuMs(): number {
  return cpuMsOf(process.pid, 'ended children');
}

/** The same, plus the CPU time of the running servers. */
export function childrenCpuMs(): number {
  return [...running].reduce((sum, child) => sum + child.cpuMs(), endedChildrenCpuMs());
}

function cpuMsOf(pid: number, whose: 'own' | 'ended children' = 'own'): number {
  const stat = `/proc/${pid}/stat`;
  if (!fs.existsSync(stat)) return Number.NaN;
  // The name of the program, in brackets, may hold spaces. utime and stime are fields 14 and 15,
  // in ticks of 10 ms. The next two fields are those of ended children.
  const fields = fs.readFileSync(stat, 'utf8').split(') ')[1]!.split(' ');
  const first = whose === 'own' ? 11 : 13;
  return (Number(fields[first]) + Number(fields[first + 1])) * 10;
}

/** Ends every child and tool that still runs. */
export async function stopAll(): Promise<void> {
  for (const tool of runningTools) tool.kill('SIGKILL');
  await Promise.all([...running].map((child) => child.stop('SIGKILL')));
}

/** Runs a tool to its end and returns what it printed. */
export async function runTool(
  command: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
  input?: Iterable<Buffer>,
): Promise<string> {
  const tool = spawn(command, args, { cwd: root, env: { ...process.env, ...env } });
  runningTools.add(tool);
  tool.on('close', () => runningTools.delete(tool));
  // A tool that fails also breaks the pipe. Its own message is the better one, so this error comes second.
  let inputError: unknown;
  if (input === undefined) tool.stdin.destroy();
  else void pipeline(input, tool.stdin).catch((error: unknown) => (inputError = error));
  let output = '';
  let errors = '';
  tool.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  tool.stderr.setEncoding('utf8').on('data', (text: string) => (errors += text));
  const [code] = (await once(tool, 'close')) as [number | null];
  if (code !== 0) throw new Error(`${command} ${args.join(' ')} ended with ${code ?? 'a signal'}:\n${output}${errors}`);
  if (inputError !== undefined) throw new Error(`${command} did not get all of its input`, { cause: inputError });
  return output;
}

export function isInstalled(command: string): boolean {
  return spawnSync('sh', ['-c', `command -v ${command}`]).status === 0;
}
