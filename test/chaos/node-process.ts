import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream, type WriteStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

const CAIRN = fileURLToPath(new URL('../../src/cli/cairn.js', import.meta.url));
const PLANTING_PROGRAM = fileURLToPath(new URL('./plant.js', import.meta.url));
const START_LIMIT_MS = 60_000;
const REMEMBERED_LINES = 20;

const running = new Set<ChildProcess>();
process.on('exit', () => running.forEach((child) => child.kill('SIGKILL')));

export interface NodeCommand {
  /** In front of the command line. */
  readonly prefix: readonly string[];
  readonly flags: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly logFile: string;
}

/** A node as users start it. What it writes goes to a file. */
export class NodeProcess {
  /** Its ports answer. Rejects when it ends before. */
  readonly listening: Promise<void>;
  /** Resolves when it has ended, however. */
  readonly ended: Promise<void>;
  hasEnded = false;
  readonly #child: ChildProcess;
  readonly #lastLines: string[] = [];

  constructor({ prefix, flags, environment, logFile }: NodeCommand) {
    const program = 'CAIRN_CHAOS_MUTATION' in environment ? PLANTING_PROGRAM : CAIRN;
    const [command, ...parameters] = [...prefix, process.execPath, program, 'serve', '--insecure', ...flags] as [
      string,
      ...string[],
    ];
    const log = createWriteStream(logFile, { flags: 'a' });
    log.write(`--- ${flags.join(' ')}\n`);
    this.#child = spawn(command, parameters, {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, NO_COLOR: '1', ...environment },
    });
    running.add(this.#child);
    this.ended = once(this.#child, 'close').then(([code, signal]) => {
      this.hasEnded = true;
      running.delete(this.#child);
      log.end(`--- ended: ${String(code ?? signal)}\n`);
    });
    this.listening = this.#waitUntilListening(log);
    // A caller that kills the node during its start does not wait for this.
    this.listening.catch(() => undefined);
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  /** Its last lines of output. */
  get lastLines(): string {
    return this.#lastLines.join('\n');
  }

  async #waitUntilListening(log: WriteStream): Promise<void> {
    let isListening = (): void => undefined;
    const listening = new Promise<void>((resolve) => (isListening = resolve));
    for (const stream of [this.#child.stdout!, this.#child.stderr!]) {
      createInterface({ input: stream }).on('line', (line) => {
        log.write(`${line}\n`);
        this.#lastLines.push(line);
        if (this.#lastLines.length > REMEMBERED_LINES) this.#lastLines.shift();
        if (line.includes('"msg":"listening"')) isListening();
      });
    }
    const limit = setTimeout(() => this.signal('SIGKILL'), START_LIMIT_MS);
    const failed = this.ended.then(() =>
      Promise.reject(new Error(`ended before its ports answered:\n${this.lastLines}`)),
    );
    await Promise.race([listening, failed]).finally(() => clearTimeout(limit));
  }
}
