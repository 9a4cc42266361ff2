// Tests and benchmarks start real nodes and other servers. All of them must read the server's output, wait until it is
// ready, and leave no process behind. This class does that, and its users only choose the command line.
import { spawn, type ChildProcess, type ChildProcessByStdio } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';

const READY_TIMEOUT_MS = 60_000;
const MAX_KEPT_LINES = 200;
const MAX_SHOWN_LINES = 20;

const running = new Set<ChildProcess>();
process.on('exit', () => running.forEach((child) => child.kill('SIGKILL')));

export interface LaunchOptions {
  /** The whole environment. By default, the process inherits it. */
  readonly env?: NodeJS.ProcessEnv;
  readonly cwd?: string;
  /** The text for standard input. */
  readonly input?: string;
  readonly onLine?: (line: string, stream: 'stdout' | 'stderr') => void;
}

export interface Ended {
  /** Null if a signal has ended the process. */
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

export class LaunchedProcess {
  readonly name: string;
  readonly child: ChildProcessByStdio<Writable | null, Readable, Readable>;
  /** Resolves after the last output, with the exit code, or with null if a signal has ended the process. */
  readonly exited: Promise<number | null>;
  readonly #lines: string[] = [];
  /** Each listener gets every new line, and null when the process has ended. */
  readonly #listeners = new Set<(line: string | null) => void>();

  constructor(name: string, command: string, args: readonly string[], { env, cwd, input, onLine }: LaunchOptions = {}) {
    this.name = name;
    this.child =
      input === undefined
        ? spawn(command, args, { env, cwd, stdio: ['ignore', 'pipe', 'pipe'] })
        : spawn(command, args, { env, cwd });
    running.add(this.child);
    // The process may end without reading its input.
    this.child.stdin?.on('error', () => undefined).end(input);
    for (const stream of ['stdout', 'stderr'] as const) {
      createInterface({ input: this.child[stream] }).on('line', (line) => {
        onLine?.(line, stream);
        this.#addLine(line);
      });
    }
    this.child.on('error', (error) => this.#addLine(String(error)));
    this.exited = new Promise((resolve) => {
      this.child.once('close', (code) => {
        running.delete(this.child);
        resolve(code);
        for (const listener of this.#listeners) listener(null);
      });
    });
  }

  get hasEnded(): boolean {
    return !running.has(this.child);
  }

  /** Resolves with the first result of `find` that is not null, over recent and future lines. */
  async line<T>(find: (line: string) => T | null, timeoutMs: number = READY_TIMEOUT_MS): Promise<T> {
    for (const line of this.#lines) {
      const found = find(line);
      if (found !== null) return found;
    }
    return await new Promise<T>((resolve, reject) => {
      const done = (): void => {
        clearTimeout(timer);
        this.#listeners.delete(listener);
      };
      const fail = (why: string): void => {
        done();
        reject(new Error(`${this.name} ${why}; it printed:\n${this.lastLines()}`));
      };
      const listener = (line: string | null): void => {
        if (line === null) return fail('ended before it was ready');
        const found = find(line);
        if (found === null) return;
        done();
        resolve(found);
      };
      const timer = setTimeout(() => fail(`was not ready within ${timeoutMs / 1000} s`), timeoutMs);
      if (this.hasEnded) listener(null);
      else this.#listeners.add(listener);
    });
  }

  /**
   * Resolves with the log line in which a Cairn node reports that state. A node that does not reach the state in time
   * is killed, so the process has ended when this call rejects.
   */
  async untilNodeIs(state: 'listening' | 'ready', timeoutMs?: number): Promise<string> {
    try {
      return await this.line((line) => (line.includes(`"msg":"${state}"`) ? line : null), timeoutMs);
    } catch (error) {
      await this.kill('SIGKILL');
      throw error;
    }
  }

  /** Collects all output from this call on, and resolves when the process has ended. */
  async collectOutput(): Promise<Ended> {
    const out: Buffer[] = [];
    const err: Buffer[] = [];
    this.child.stdout.on('data', (chunk: Buffer) => out.push(chunk));
    this.child.stderr.on('data', (chunk: Buffer) => err.push(chunk));
    const code = await this.exited;
    return { code, out: Buffer.concat(out).toString(), err: Buffer.concat(err).toString() };
  }

  lastLines(): string {
    return this.#lines.slice(-MAX_SHOWN_LINES).join('\n');
  }

  /** Sends the signal, and resolves like `exited`. */
  kill(signal: NodeJS.Signals): Promise<number | null> {
    this.child.kill(signal);
    return this.exited;
  }

  /** Kills the process unless it ends within that time. */
  killAfter(timeoutMs: number): void {
    const timer = setTimeout(() => this.child.kill('SIGKILL'), timeoutMs);
    void this.exited.then(() => clearTimeout(timer));
  }

  #addLine(line: string): void {
    this.#lines.push(line);
    if (this.#lines.length > MAX_KEPT_LINES) this.#lines.shift();
    for (const listener of this.#listeners) listener(line);
  }
}
