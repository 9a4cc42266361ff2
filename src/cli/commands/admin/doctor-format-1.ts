import { existsSync, readdirSync, statfsSync, statSync } from 'node:fs';
import path from 'node:path';
import { format1State } from '../../../server/config/checks.js';

const MIB = 2 ** 20;

/** What the next start does to a data directory of format 1. Null for any other directory. */
export function format1Warning(dataDir: string): string | null {
  if (format1State(dataDir) !== 'due') return null;
  const dataBytes = bytesOf(path.join(dataDir, 'tables'), '.sst') + bytesOf(path.join(dataDir, 'log'), '.log');
  const { bsize, bavail } = statfsSync(dataDir);
  const [needed, free] = [Math.ceil(dataBytes / MIB), Math.floor((bsize * bavail) / MIB)];
  return `1: the next start upgrades it for good, and needs about ${needed} MiB, more for ttls; ${free} MiB are free`;
}

function bytesOf(directory: string, extension: string): number {
  const names = existsSync(directory) ? readdirSync(directory).filter((name) => name.endsWith(extension)) : [];
  // A running node removes files.
  const sizes = names.map((name) => statSync(path.join(directory, name), { throwIfNoEntry: false })?.size ?? 0);
  return sizes.reduce((sum, size) => sum + size, 0);
}
