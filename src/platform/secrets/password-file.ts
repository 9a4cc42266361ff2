import { CairnError } from '../../base/errors.ts';
import { readTextFile } from '../disk/user-text.ts';

/** Returns the file's only line. Throws CairnError 'configuration', which names `option` but never the password. */
export function readPasswordFile(file: string, option: string): string {
  let text: string;
  try {
    text = readTextFile(file).replace(/\n$/, '');
  } catch (cause) {
    const problem = `can't read ${JSON.stringify(file)}: ${(cause as Error).message}`;
    throw new CairnError('configuration', `${option}: ${problem}`, { cause });
  }
  if (text !== '' && !text.includes('\n')) return text;
  const found = text === '' ? 'nothing' : 'several lines';
  throw new CairnError('configuration', `${option}: expected one line with a password in ${file}, found ${found}`);
}
