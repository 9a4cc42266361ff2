import { spawn, type ChildProcess } from 'node:child_process';
import { createWriteStream } from 'node:fs';
import type { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { finished } from 'node:stream/promises';
import { STOP_WITH_PARENT, type NodeAddresses, type StartMessage } from './parent-channel.ts';

/** Variables for sizes below the defaults, because several nodes share the machine. */
export const SMALL_NODE: Readonly<Record<string, string>> = {
  CAIRN_MEMTABLE_SIZE_MB: '16',
  CAIRN_BLOCK_CACHE_SIZE_MB: '64',
  CAIRN_LOG_SEGMENT_SIZE_MB: '32',
};

const LAST_LINES = 10;
/** Longer than a node's own limit for stopping (--shutdown-timeout). */
const STOP_LIMIT_MS = 20_000;

export interface NodeProcessOptions {
  readonly nodeId: string;
  /** The script of the `cairn` command, and its arguments before `serve`. */
  readonly command: readonly string[];
  /** The arguments of `cairn serve`. */
  readonly flags: readonly string[];
  /** The text of its standard input. */
  readonly input?: string | undefined;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly logFile: string;
  /** Each line that the node prints. */
  readonly onLine?: (line: string) => void;
}

/** A node of a playground or of an application's tests, in a child process. */
export class NodeProcess {
  readonly nodeId: string;
  readonly flags: readonly string[];
  /** Resolves with the cause of the exit, once the last line of the process is in the log file. */
  readonly ended: Promise<string>;
  /** Stays pending if the process ends before the node is ready. */
  readonly ready: Promise<NodeAddresses>;
  /** The last lines of output, which are reported if the process ends unexpectedly. */
  readonly lastLines: string[] = [];
  hasEnded = false;
  /** Until the node reports that it has opened its ports, a response on these ports may be from another cluster. */
  isListening = false;
  readonly #child: ChildProcess;

  constructor({ nodeId, command, flags, input, environment, logFile, onLine }: NodeProcessOptions) {
    this.nodeId = nodeId;
    this.flags = flags;
    // Detached, so that Ctrl-C reaches only the parent, which stops one node after the other.
    // The IPC channel closes however the parent ends, and then the node stops too.
    this.#child = spawn(process.execPath, [...command, 'serve', ...flags], {
      detached: true,
      stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe', 'ipc'],
      env: { ...environment, [STOP_WITH_PARENT]: '1' },
    });
    this.ready = new Promise((resolve) => {
      this.#child.on('message', (message: StartMessage) => {
        this.isListening = true;
        if (message.event === 'ready') resolve(message);
      });
    });
    // A node that ends before it has read its input is reported by `ended`.
    this.#child.stdin?.on('error', () => undefined).end(input);
    const log = createWriteStream(logFile, { flags: 'a', mode: 0o600 });
    // The log file is a convenience: a full disk must not end the parent.
    log.on('error', () => undefined);
    for (const stream of [this.#child.stdout!, this.#child.stderr!]) {
      createInterface({ input: stream }).on('line', (line) => {
        this.lastLines.push(line);
        if (this.lastLines.length > LAST_LINES) this.lastLines.shift();
        log.write(`${line}\n`);
        onLine?.(line);
      });
    }
    this.ended = new Promise((resolve) => {
      const end = (ending: string): void => {
        this.hasEnded = true;
        log.end();
        void finished(log)
          .catch(() => undefined)
          .then(() => resolve(ending));
      };
      this.#child.once('error', (error) => end(error.message));
      this.#child.once('close', (code, signal) =>
        end(signal === null ? `exit code ${String(code)}` : `signal ${signal}`),
      );
    });
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  keepParentAlive(isKept: boolean): void {
    const { channel, stdout, stderr } = this.#child;
    for (const handle of [this.#child, channel, stdout as Socket, stderr as Socket]) {
      if (isKept) handle?.ref();
      else handle?.unref();
    }
  }

  /** Sends SIGTERM, then SIGKILL after STOP_LIMIT_MS. Resolves when the process has ended. */
  async stop(): Promise<void> {
    if (this.hasEnded) return;
    this.#child.kill('SIGTERM');
    const limit = setTimeout(() => this.kill(), STOP_LIMIT_MS);
    await this.ended;
    clearTimeout(limit);
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }
}
