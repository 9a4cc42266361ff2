import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { CAIRN } from '../cli/built-command.ts';
import type { ConsolePage } from './console-page.ts';

export const LANGUAGES = ['curl', 'TypeScript', 'Command line'];

/** Returns what the program prints. */
export async function run(program: string, ...words: string[]): Promise<string> {
  // There `cairn-kv/client` is this package.
  const cwd = fileURLToPath(new URL('../..', import.meta.url));
  return (await promisify(execFile)(program, words, { cwd })).stdout;
}

/** Runs the code that the open dialog "Do it from code" has for an action. */
export async function runCopiedCode({ page, cluster }: ConsolePage, language: string, title: string): Promise<string> {
  await page.getByRole('button', { name: language, exact: true }).click();
  await page.getByRole('button', { name: language, exact: true, pressed: true }).waitFor();
  const address = language === 'TypeScript' ? cluster.endpoint('n1') : new URL(page.url()).origin;
  const shown = await page.locator('.code-action', { hasText: title }).locator('pre').innerText();
  // Until the node has told its port, the code has the default one, which is not of this test.
  const code = language === 'TypeScript' ? shown.replace(`${cluster.host}:9090`, address) : shown;
  assert.ok(code.includes(address), `expected the address ${address}, found ${code}`);
  if (language === 'TypeScript') return run(process.execPath, '--input-type=module', '-e', code);
  // Some code saves a value in a file.
  const inEmptyFolder = `folder=$(mktemp -d) && trap 'rm -r "$folder"' EXIT && cd "$folder"`;
  return run('sh', '-c', `${inEmptyFolder}\ncairn() { "${process.execPath}" "${CAIRN}" "$@"; }\n${code}`);
}
