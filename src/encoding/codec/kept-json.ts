// A node cannot start without some small files, such as identity.json, but a running node has no reason to read them.
// So the process keeps the last content of each such file, from which it can write a damaged file again.

import { CorruptionError } from '../../base/errors.js';
import type { SyncDisk } from '../../ports/disk.js';
import { isDamage } from '../../ports/file-io.js';
import { readCheckedJson, replaceCheckedJson } from './checked-json.js';

/** The contents by path. They belong to a disk, because the simulator runs many nodes in one process. */
const contents = new WeakMap<SyncDisk, Map<string, unknown>>();

/** Reads like `readCheckedJson`, and keeps the content. */
export function readKeptJson(disk: SyncDisk, path: string): unknown {
  const value = readCheckedJson(disk, path);
  keepJson(disk, path, value);
  return value;
}

/** Reads like `readCheckedJson`, but returns the kept content if the file is damaged or missing. */
export function readKeptOrRecall(disk: SyncDisk, path: string): unknown {
  const kept = keptFiles(disk).get(path) ?? null;
  try {
    return readCheckedJson(disk, path) ?? kept;
  } catch (error) {
    if (kept === null || !isDamage(error)) throw error;
    return kept;
  }
}

export function replaceKeptJson(disk: SyncDisk, path: string, value: unknown): void {
  replaceCheckedJson(disk, path, value);
  keepJson(disk, path, value);
}

/** Records the content that the file has. Null means that there is no file. */
export function keepJson(disk: SyncDisk, path: string, value: unknown): void {
  const files = contents.get(disk) ?? new Map<string, unknown>();
  contents.set(disk, files);
  if (value === null) files.delete(path);
  else files.set(path, value);
}

export function keptFiles(disk: SyncDisk): ReadonlyMap<string, unknown> {
  return contents.get(disk) ?? new Map();
}

/** Returns null if the file exists and has the right checksum. */
export function findJsonDamage(disk: SyncDisk, path: string): Error | null {
  try {
    return readCheckedJson(disk, path) === null ? new CorruptionError(path, 'a file', 'no file') : null;
  } catch (error) {
    if (!isDamage(error)) throw error;
    return error;
  }
}
