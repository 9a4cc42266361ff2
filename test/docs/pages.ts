import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { projectRoot } from '../tidy/source-tree.ts';

/** Reads a file by its path from the root of the project. */
export function read(file: string): string {
  return readFileSync(join(projectRoot(), file), 'utf8');
}

/** The cells of every row of every table of a page, with those of the headers. */
export function tableRows(page: string): string[][] {
  return Array.from(read(page).matchAll(/^\|(.*)\|$/gm), ([, row]) => row!.split('|').map((cell) => cell.trim()));
}
