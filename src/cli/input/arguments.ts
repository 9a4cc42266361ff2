import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import { UsageError } from '../exit-code.js';
import { warn, type Terminal } from '../terminal/output.js';

const REPLACEMENT_CHARACTER = '\ufffd';

/**
 * Throws a UsageError when an argument is not UTF-8. Node.js has replaced the wrong bytes by
 * U+FFFD, so Cairn would store other ones. Only Linux tells whether the character was given as
 * such.
 */
export function checkArguments(commandLine: readonly string[], terminal: Terminal): void {
  const word = commandLine.find((each) => each.includes(REPLACEMENT_CHARACTER));
  if (word === undefined) return;
  const instead = 'give a key with --key-base64 and a value with --file';
  if (!wasGivenSo(word)) throw new UsageError(`expected arguments in UTF-8, found ${JSON.stringify(word)}; ${instead}`);
  // A program in between, such as npx, may have replaced them.
  warn(terminal, `an argument has the character U+FFFD. If it stands for bytes that are not UTF-8, ${instead}`);
}

function wasGivenSo(word: string): boolean {
  try {
    const bytes = readFileSync('/proc/self/cmdline');
    return isUtf8(bytes) && bytes.includes(word);
  } catch {
    return false;
  }
}
