import { fileURLToPath } from 'node:url';
import { packageFile } from '../../src/base/package-file.ts';

/** The `cairn` command. It runs the bundle of the last build. */
export const CAIRN = fileURLToPath(packageFile('dist/src/cli/cairn.js'));
