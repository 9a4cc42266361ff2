import { createWriteStream } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { LaunchedProcess } from '../../bench/runner/launched-process.ts';
import { CAIRN } from '../cli/built-command.ts';

const PLANTING_PROGRAM = fileURLToPath(new URL('./plant.ts', import.meta.url));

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
  readonly #process: LaunchedProcess;

  constructor({ prefix, flags, environment, logFile }: NodeCommand) {
    const program = 'CAIRN_CHAOS_MUTATION' in environment ? PLANTING_PROGRAM : CAIRN;
    const [command, ...parameters] = [...prefix, process.execPath, program, 'serve', '--insecure', ...flags] as [
      string,
      ...string[],
    ];
    const log = createWriteStream(logFile, { flags: 'a' });
    log.write(`--- ${flags.join(' ')}\n`);
    this.#process = new LaunchedProcess('the node', command, parameters, {
      env: { ...process.env, NO_COLOR: '1', ...environment },
      onLine: (line) => log.write(`${line}\n`),
    });
    this.ended = this.#process.exited.then((code) => {
      log.end(`--- ended: ${String(code ?? this.#process.child.signalCode)}\n`);
    });
    this.listening = this.#process.untilNodeIs('listening').then(() => undefined);
    // A caller that kills the node during its start does not wait for this.
    this.listening.catch(() => undefined);
  }

  get hasEnded(): boolean {
    return this.#process.hasEnded;
  }

  signal(name: NodeJS.Signals): void {
    this.#process.child.kill(name);
  }

  /** Its last lines of output. */
  get lastLines(): string {
    return this.#process.lastLines();
  }
}
