import { readFile } from 'node:fs/promises';
import { decodeUserText, readTextFile } from '../disk/user-text.ts';

const MAX_TOKEN_BYTES = 16 << 10;

/** The secret in a file. An error names `option`, and `expected` as the content, but never the secret. */
export function readTokenFile(file: string, option: string, expected?: string): string {
  let text: string;
  try {
    text = readTextFile(file);
  } catch (error) {
    throw unreadable(file, option, error);
  }
  return tokenIn(text, file, option, expected);
}

/** As `readTokenFile`, for a running node, which a slow disk must not hold up. */
export async function loadTokenFile(file: string, option: string): Promise<string> {
  let text: string;
  try {
    text = decodeUserText(await readFile(file), file);
  } catch (error) {
    throw unreadable(file, option, error);
  }
  return tokenIn(text, file, option);
}

function unreadable(file: string, option: string, cause: unknown): Error {
  return new Error(`${option}: can't read ${JSON.stringify(file)}: ${(cause as Error).message}`, { cause });
}

function tokenIn(text: string, file: string, option: string, expected?: string): string {
  const token = text.trim();
  if (isToken(token)) return token;
  throw new Error(`${option} ${file}: ${noToken(token, expected)}`);
}

/** Checks the syntax early, so that the error names the token's source, and not a header of the request. */
export function isToken(text: string): boolean {
  return /^[\x21-\x7e]+$/.test(text) && text.length <= MAX_TOKEN_BYTES;
}

export function noToken(text: string, expected = 'a token'): string {
  return `expected ${expected}, found ${text === '' ? 'nothing' : 'something else'}`;
}
