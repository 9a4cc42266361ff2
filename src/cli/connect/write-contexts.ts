// Every command reads the contexts, but few write them, so the others do not load this code.

import path from 'node:path';
import { makePrivateDirectory } from '../../platform/disk/user-files.ts';
import { UsageError } from '../exit-code.ts';
import type { Terminal } from '../terminal/output.ts';
import { contextsFile, type Contexts } from './contexts.ts';
import { replaceFile } from './replace-file.ts';

/** Replaces the file atomically. Only its owner may read it. */
export function writeContexts(terminal: Terminal, { current, byName }: Contexts): void {
  const file = contextsFile(terminal);
  if (file === null)
    throw new UsageError(
      'cannot tell where your saved connection settings (contexts) are stored; set HOME or XDG_CONFIG_HOME',
    );
  makePrivateDirectory(path.dirname(file));
  const text = `${JSON.stringify({ current, contexts: Object.fromEntries(byName) }, null, 2)}\n`;
  replaceFile(file, text);
}
