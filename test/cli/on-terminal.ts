import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { missing } from '../deploy/tool.ts';
import { afterwards } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';

export const CTRL_C = '\x03';
/** `script` gives a command a terminal; that of macOS takes other options. */
export const obstacle = process.platform === 'linux' ? missing('script') : 'this test needs the `script` of Linux';

export interface OnTerminal {
  readonly child: ChildProcess;
  readonly output: () => string;
  readonly exited: Promise<number | null>;
}

/**
 * Runs a command line as a person does, in a terminal of its own. Its end closes the terminal,
 * which ends the command. `exec` leaves no shell between the two: dash would take Ctrl-C for
 * itself, and answer 130 whatever the command did.
 */
export function onTerminal(t: TestContext, commandLine: string): OnTerminal {
  const child = spawn('script', ['-qefc', `exec ${commandLine}`, '/dev/null'], {
    stdio: ['pipe', 'pipe', 'inherit'],
    cwd: projectRoot(),
    env: { ...process.env, NO_COLOR: '1' },
  });
  let output = '';
  child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString().replaceAll('\r', '')));
  const exited = once(child, 'close').then(([code]) => code as number | null);
  afterwards(t, () => {
    child.kill('SIGTERM');
    return exited;
  });
  return { child, output: () => output, exited };
}
