import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { AuthError } from '../../client/errors.ts';
import { decodeUserText } from '../../platform/disk/user-text.ts';
import { codeOfSignal } from '../process/child-command.ts';
import { EXIT_CODES, ReportedError, UsageError } from '../exit-code.ts';
import { readAll, sourceName } from '../input/input.ts';
import { say, warn, type Terminal } from './output.ts';

/** Asks on the terminal. The end of the input means no. */
export async function agrees({ stdin, stderr }: Terminal, question: string): Promise<boolean> {
  stderr.write(`${question} [y/N] `);
  for await (const answer of createInterface({ input: stdin })) return /^y(?:es)?$/i.test(answer.trim());
  return false;
}

/** Throws a UsageError if a command would have to ask, and nobody can be asked. */
export function requireYesOrTerminal({ stdin }: Terminal, { yes }: { readonly yes?: true }): void {
  if (yes === true || stdin.isTTY === true) return;
  throw new UsageError('cannot ask for confirmation without a terminal; pass --yes');
}

/** Ends the command with `refusal` unless the user agrees, or has given `--yes`. */
export async function confirm(
  terminal: Terminal,
  options: { readonly yes?: true },
  question: string,
  refusal = 'Nothing was changed.',
): Promise<void> {
  requireYesOrTerminal(terminal, options);
  if (options.yes === true || (await agrees(terminal, question))) return;
  say(terminal, refusal);
  throw new ReportedError(EXIT_CODES.error);
}

export interface Password {
  readonly text: string;
  /**
   * Releases up to 0.1.1 took a byte order mark for a part of the password. Null if the file has
   * none.
   */
  readonly withMark: string | null;
}

/** A new password, as `readCurrentPassword` reads one. On the terminal it is asked for twice. */
export async function readNewPassword(terminal: Terminal, file: string | undefined, name: string): Promise<string> {
  return (await readPassword(terminal, file, [name, `${name} again`])).text;
}

/**
 * A password from a file, or from stdin for `-`. Without a file it is asked for on the terminal. If
 * stdin is no terminal, the password is read from there.
 */
export function readCurrentPassword(terminal: Terminal, file: string | undefined, name: string): Promise<Password> {
  return readPassword(terminal, file, [name]);
}

/**
 * Makes a call that needs the password. If the call is rejected, it is repeated with the byte order mark of the file,
 * which an earlier release may have stored as part of the password.
 */
export async function tryPassword<T>(
  terminal: Terminal,
  { text, withMark }: Password,
  call: (password: string) => Promise<T>,
): Promise<T> {
  try {
    return await call(text);
  } catch (error) {
    if (withMark === null || !(error instanceof AuthError)) throw error;
    const answer = await call(withMark).catch(() => Promise.reject(error));
    warn(
      terminal,
      'the stored password begins with an invisible byte order mark, which came from the password file; ' +
        'set it again with `cairn user password`',
    );
    return answer;
  }
}

async function readPassword(terminal: Terminal, file: string | undefined, questions: string[]): Promise<Password> {
  if (file === undefined && terminal.stdin.isTTY === true) {
    const [text = '', again = text] = await askHidden(terminal, questions);
    if (text === '') throw new UsageError('the password is empty');
    if (text !== again) throw new UsageError('the two passwords do not match');
    return { text, withMark: null };
  }
  const where = sourceName(file ?? '-');
  const bytes = await readAll(file ?? '-', terminal);
  const text = decodeUserText(bytes, where).replace(/\n$/, '');
  const hasMark = bytes.toString('utf8').startsWith('\ufeff');
  if (text !== '' && !text.includes('\n')) return { text, withMark: hasMark ? `\ufeff${text}` : null };
  throw new UsageError(
    `expected one line with a password in ${where}, found ${text === '' ? 'nothing' : 'something else'}`,
  );
}

/** The answers don't appear on the terminal. Ctrl-C ends the command. */
async function askHidden(terminal: Terminal, questions: readonly string[]): Promise<string[]> {
  const output = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: terminal.stdin, output, terminal: true, historySize: 0 });
  const typed = lines[Symbol.asyncIterator]();
  const answers: string[] = [];
  try {
    for (const question of questions) {
      terminal.stderr.write(`${question}: `);
      const { value, done } = await typed.next();
      say(terminal, '');
      if (done === true) throw new ReportedError(codeOfSignal('SIGINT'));
      answers.push(value);
    }
  } finally {
    lines.close();
  }
  return answers;
}
