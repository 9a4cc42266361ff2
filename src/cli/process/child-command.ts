import { spawn, type ChildProcess } from 'node:child_process';
import { constants } from 'node:os';
import { setTimeout as after } from 'node:timers/promises';
import { newMark, ProcessTree } from '../../platform/child-processes/process-tree.ts';

const ENDING: ReadonlySet<NodeJS.Signals> = new Set(['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']);
const POLL_MS = 50;
/** A process without the mark must be seen while its parent lives. */
const FOLLOW_MS = 1000;
/** Shells and `env` use the same exit codes. */
const NOT_FOUND = 127;
const NOT_EXECUTABLE = 126;

/** The exit code that a shell gives for a process that a signal has ended. */
export function codeOfSignal(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

/** A child command with all its processes. It inherits standard input, output and error. */
export class ChildCommand {
  /** The exit code of its first process. Rejects if the command can't be run. */
  readonly ended: Promise<number>;
  readonly #child: ChildProcess;
  readonly #tree: ProcessTree;
  readonly #hasTerminal: boolean;
  readonly #following: NodeJS.Timeout;
  #killAtMs = Infinity;
  #isInterrupted = false;

  /**
   * `hasTerminal`: the command stays in this process group, so it can read from the terminal and
   * gets its Ctrl-C. Otherwise it gets a session of its own.
   */
  constructor(words: readonly string[], environment: NodeJS.ProcessEnv, hasTerminal: boolean) {
    this.#hasTerminal = hasTerminal;
    const [program = '', ...rest] = words;
    const mark = newMark();
    const env = { ...environment, [mark]: '1' };
    this.#child = spawn(program, rest, { stdio: 'inherit', env, detached: !hasTerminal });
    this.#tree = new ProcessTree(this.#child.pid, mark);
    this.#following = setInterval(() => this.#tree.find(), FOLLOW_MS).unref();
    this.ended = new Promise((resolve, reject) => {
      this.#child.on('error', (error: NodeJS.ErrnoException) => {
        if (this.#child.pid !== undefined) return;
        clearInterval(this.#following);
        reject(new CommandError(program, error));
      });
      this.#child.on('exit', (code, signal) => {
        this.#isInterrupted ||= signal !== null;
        resolve(signal === null ? (code ?? 1) : codeOfSignal(signal));
      });
    });
  }

  /** A signal has ended the first process, or has asked the command to end. */
  get isInterrupted(): boolean {
    return this.#isInterrupted;
  }

  /** Passes on a signal that this process has got. */
  forward(signal: NodeJS.Signals): void {
    this.#isInterrupted ||= ENDING.has(signal);
    if (!this.#hasTerminal || signal === 'SIGTERM' || signal === 'SIGHUP') this.#tree.send(signal);
    else if (signal !== 'SIGINT') this.#child.kill(signal);
  }

  /** Waits at most `limitMs` for all processes to exit. Resolves with the ids of the remaining processes. */
  async remainingAfter(limitMs: number): Promise<readonly number[]> {
    const endMs = performance.now() + limitMs;
    for (;;) {
      const pids = this.#tree.find();
      if (pids.length === 0) clearInterval(this.#following);
      if (pids.length === 0 || performance.now() >= endMs) return pids;
      await after(POLL_MS);
    }
  }

  /**
   * Sends SIGTERM to all processes, and SIGKILL when the time is over. Another call can shorten the time. Resolves when
   * none is left. Processes of other users can't be signalled, so the call waits for them.
   */
  async stop(graceMs: number): Promise<void> {
    const isFirst = this.#killAtMs === Infinity;
    this.#killAtMs = Math.min(this.#killAtMs, performance.now() + graceMs);
    // A suspended process handles SIGTERM only after SIGCONT.
    if (isFirst) this.#tree.send('SIGTERM', 'SIGCONT');
    while ((await this.remainingAfter(0)).length > 0) {
      const leftMs = this.#killAtMs - performance.now();
      if (leftMs <= 0) this.#tree.send('SIGKILL');
      await after(leftMs > 0 ? Math.min(leftMs, POLL_MS) : POLL_MS);
    }
  }
}

/** The command can't be run. */
export class CommandError extends Error {
  override readonly name = 'CommandError';
  readonly exitCode: number;

  constructor(program: string, cause: NodeJS.ErrnoException) {
    const reason = cause.code === 'ENOENT' ? 'there is no such program' : cause.message;
    super(`can't run ${JSON.stringify(program)}: ${reason}`, { cause });
    this.exitCode = cause.code === 'ENOENT' ? NOT_FOUND : NOT_EXECUTABLE;
  }
}
