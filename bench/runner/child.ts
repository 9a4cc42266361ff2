import { spawn, spawnSync } from 'node:child_process';
import type { ChildProcessByStdio } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';

/** The project's root, from dist/bench/runner/. */
export const root = path.resolve(path.dirname(fileURLToPath(import.meta.url)), '../../..');

const READY_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 20_000;
const running = new Set<Child>();

/** A server or tool beside the benchmark. Keeps its last lines for error messages. */
export class Child {
  readonly name: string;
  readonly #process: ChildProcessByStdio<null, Readable, Readable>;
  readonly #lines: string[] = [];
  readonly #waiting = new Set<(line: string | null) => void>();
  readonly #closed: Promise<unknown>;
  #exited = false;

  constructor(name: string, command: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) {
    this.name = name;
    this.#process = spawn(command, args, {
      cwd: root,
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.#closed = once(this.#process, 'close').catch((error: unknown) => this.#hear(String(error)));
    running.add(this);
    for (const stream of [this.#process.stdout, this.#process.stderr]) {
      createInterface({ input: stream }).on('line', (line) => this.#hear(line));
    }
    void this.#closed.then(() => {
      this.#exited = true;
      running.delete(this);
      for (const hear of this.#waiting) hear(null);
    });
  }

  get pid(): number {
    if (this.#process.pid === undefined) throw new Error(`${this.name} did not start`);
    return this.#process.pid;
  }

  /** Resolves with the first result of `find` that is not null, over past and future lines. */
  async line<T>(find: (line: string) => T | null): Promise<T> {
    for (const line of this.#lines) {
      const found = find(line);
      if (found !== null) return found;
    }
    return await new Promise<T>((resolve, reject) => {
      const done = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(hear);
      };
      const fail = (why: string): void => {
        done();
        reject(new Error(`${this.name} ${why}; it printed:\n${this.#lines.slice(-20).join('\n')}`));
      };
      const hear = (line: string | null): void => {
        if (line === null) return fail('ended before it was ready');
        const found = find(line);
        if (found === null) return;
        done();
        resolve(found);
      };
      const timer = setTimeout(() => fail(`was not ready within ${READY_TIMEOUT_MS / 1000} s`), READY_TIMEOUT_MS);
      if (this.#exited) fail('ended before it was ready');
      else this.#waiting.add(hear);
    });
  }

  /** Resident memory in MiB, shared pages included; NaN where /proc is not there. */
  residentMegabytes(): number {
    const status = `/proc/${this.pid}/status`;
    if (!fs.existsSync(status)) return Number.NaN;
    return Number(/^VmRSS:\s+(\d+) kB/m.exec(fs.readFileSync(status, 'utf8'))?.[1]) / 1024;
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
    if (this.#exited) return;
    this.#process.kill(signal);
    const timer = setTimeout(() => this.#process.kill('SIGKILL'), STOP_TIMEOUT_MS);
    await this.#closed;
    clearTimeout(timer);
  }

  #hear(line: string): void {
    this.#lines.push(line);
    if (this.#lines.length > 200) this.#lines.shift();
    for (const hear of this.#waiting) hear(line);
  }
}

function cpuMsOf(pid: number): number {
  const stat = `/proc/${pid}/stat`;
  if (!fs.existsSync(stat)) return Number.NaN;
  // The name of the program, in brackets, may hold spaces. utime and stime are fields 14 and 15,
  // in ticks of 10 ms.
  const fields = fs.readFileSync(stat, 'utf8').split(') ')[1]!.split(' ');
  return (Number(fields[11]) + Number(fields[12])) * 10;
}

/** Ends every child that still runs. */
export async function stopAll(): Promise<void> {
  await Promise.all([...running].map((child) => child.stop('SIGKILL')));
}

/** Runs a tool to its end and returns what it printed. */
export async function runTool(command: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const tool = spawn(command, args, { cwd: root, env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  let errors = '';
  tool.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  tool.stderr.setEncoding('utf8').on('data', (text: string) => (errors += text));
  const [code] = (await once(tool, 'close')) as [number | null];
  if (code !== 0) throw new Error(`${command} ${args.join(' ')} ended with ${code ?? 'a signal'}:\n${output}${errors}`);
  return output;
}

export function isInstalled(command: string): boolean {
  return spawnSync('sh', ['-c', `command -v ${command}`]).status === 0;
}
