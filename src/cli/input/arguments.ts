import { UsageError } from '../exit-code.ts';

/** Node.js replaces the bytes of an argument that are not UTF-8 by U+FFFD, so Cairn would store other bytes. */
export function checkArguments(commandLine: readonly string[]): void {
  const word = commandLine.find((each) => each.includes('\ufffd'));
  if (word === undefined) return;
  throw new UsageError(
    `expected arguments in UTF-8, found ${JSON.stringify(word)}, in which U+FFFD may stand for other bytes; ` +
      'give a key with --key-base64 and a value with --file',
  );
}
