import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { packageFile } from '../../base/package-file.ts';
import type { ConsoleFile } from '../../ports/http.ts';

/** Where `scripts/console.mjs` puts the built console. */
const FOLDER = fileURLToPath(packageFile('dist/console/'));

/**
 * The files of the console, each with its compressed twins `.gz` and `.br`. None if it was not
 * built.
 */
export function readConsole(folder = FOLDER): ConsoleFile[] {
  let names: string[];
  try {
    names = readdirSync(folder);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
  const read = (name: string): Uint8Array | null => (names.includes(name) ? readFileSync(`${folder}/${name}`) : null);
  return names
    .filter((name) => !/\.(?:gz|br)$/.test(name))
    .map((name) => ({ name, bytes: read(name)!, gzip: read(`${name}.gz`), brotli: read(`${name}.br`) }));
}
