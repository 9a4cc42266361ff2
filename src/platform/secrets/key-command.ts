/**
 * Runs the operator's command that prints keys, such as the client of a KMS. The command line and
 * its output may hold a key, so errors quote neither. They quote the last line of its standard
 * error, without the words that could be a key.
 */
import { spawn } from 'node:child_process';
import { CairnError } from '../../base/errors.ts';
import { newMark, ProcessTree } from '../child-processes/process-tree.ts';
import { endSignals, endUnlessHandled } from '../process/signals.ts';

export interface KeyCommandLimits {
  readonly timeoutMs: number;
  readonly maxBytes: number;
}

const KEPT_ERROR_CHARS = 4096;
const MAX_QUOTED_CHARS = 300;
/** A key as Cairn writes it, or in hex or base64. */
const LIKE_A_KEY = /cairn-key-\S*|[\w+=-]{32,}/g;

/**
 * Resolves with the standard output of a command that ends with exit code 0. No process of the
 * command outlives the call. `flag` names the option in errors, which have the code `configuration`.
 */
export async function runKeyCommand(command: string, flag: string, limits: KeyCommandLimits): Promise<Buffer> {
  const mark = newMark();
  // The command stays in this process group, so it can ask for a passphrase on the terminal.
  const child = spawn('/bin/sh', ['-c', command], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, [mark]: '1' },
  });
  const tree = new ProcessTree(child.pid, mark);
  // A process can start another one between a search and its signal, so a second search follows.
  const killAll = (): void => {
    tree.send('SIGKILL');
    tree.send('SIGKILL');
  };
  const forgetSignals = beforeProcessEnds(killAll);
  const output: Buffer[] = [];
  let errors = '';
  let timer: NodeJS.Timeout | undefined;
  const problem = await new Promise<string | null>((resolve) => {
    const late = `the command did not finish within ${limits.timeoutMs / 1000} s`;
    timer = setTimeout(() => resolve(late), limits.timeoutMs);
    let bytes = 0;
    child.stdout.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > limits.maxBytes) resolve(`the command printed more than ${limits.maxBytes} bytes`);
      else output.push(chunk);
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => (errors = endOf(errors + text)));
    child.on('error', (error: NodeJS.ErrnoException) => resolve(`/bin/sh can't be run: ${error.code}`));
    // A process in the background would keep the pipes open.
    child.on('exit', killAll);
    child.on('close', (code, signal) => {
      if (code !== 0) resolve(`the command failed (exit status ${code ?? signal})`);
      // A pipeline ends with 0 although its first command has failed.
      else resolve(bytes === 0 ? 'the command printed no keys' : null);
    });
  });
  clearTimeout(timer);
  forgetSignals();
  if (problem === null) return Buffer.concat(output);
  killAll();
  // A process of another user takes no signal, and must not keep this one alive.
  child.stdout.destroy();
  child.stderr.destroy();
  child.unref();
  throw new CairnError('configuration', `${flag}: ${problem}${quoteLastLine(errors)}`);
}

/** Calls `before` when a signal or `process.exit` ends this process. Returns a function that ends this. */
function beforeProcessEnds(before: () => void): () => void {
  const forget = (): void => {
    process.off('exit', before);
    for (const signal of endSignals()) process.off(signal, onSignal);
  };
  const onSignal = (signal: NodeJS.Signals): void => {
    before();
    forget();
    endUnlessHandled(signal);
  };
  process.on('exit', before);
  for (const signal of endSignals()) process.on(signal, onSignal);
  return forget;
}

/** The word at the cut may be the rest of a key, so it gets the prefix that hides it. */
function endOf(text: string): string {
  return text.length <= KEPT_ERROR_CHARS ? text : `cairn-key-${text.slice(-KEPT_ERROR_CHARS)}`;
}

function quoteLastLine(errors: string): string {
  const line = errors.trim().split('\n').at(-1)!;
  const shown = line.replaceAll(/\p{Cc}/gu, '').replaceAll(LIKE_A_KEY, '[hidden]');
  return shown === '' ? '' : `; the command said: ${shown.slice(0, MAX_QUOTED_CHARS)}`;
}
