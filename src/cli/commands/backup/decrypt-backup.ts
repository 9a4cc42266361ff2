import { readdirSync } from 'node:fs';
import path from 'node:path';
import { makePrivateDirectory } from '../../../platform/disk/user-files.ts';
import { CHANGE_FILES, FULL_BACKUPS, MARKER, SETTINGS_FILES } from '../../../streams/backup/format/names.ts';
import { markerOf } from '../../../streams/backup/ownership.ts';
import { CairnError } from '../../../base/errors.ts';
import { FolderTarget } from '../../../platform/backup/folder-target.ts';
import { NodeClock } from '../../../platform/node-clock.ts';
import { messageOf, UsageError } from '../../exit-code.ts';
import { say, warn, write, type Terminal } from '../../terminal/output.ts';
import { openBackup, targetText, type OpenOptions } from './backup-target.ts';
import { retryingTarget } from './retrying-target.ts';

/** Most files are small, and each costs a request to the store and a sync. */
const FILES_AT_ONCE = 4;

/** Copies an encrypted backup to a folder, as the plain backup that has the same files. */
export async function decryptBackup(terminal: Terminal, name: string, to: string, options: OpenOptions): Promise<void> {
  const { target, clusterId, id, keyId } = await openBackup(terminal, name, options);
  if (/^[a-z0-9]+:\/\//i.test(to))
    throw new UsageError('the decrypted copy cannot be written to a URL; pass the path of a folder');
  if (keyId === undefined) throw new UsageError(`${target.address} is not encrypted, so there is nothing to decrypt`);
  const clock = new NodeClock({ keepsAlive: true });
  const folder = new FolderTarget(emptyFolder(path.resolve(to), target.address), clock);
  const source = retryingTarget(target, clock, (text) => say(terminal, text));
  // The backup may be running. Changes and settings are listed last, so they reach each full backup.
  const fullBackups = await target.list(FULL_BACKUPS);
  const files = [fullBackups, await target.list(CHANGE_FILES), await target.list(SETTINGS_FILES)].flat();
  say(terminal, `decrypting ${files.length} files of ${targetText(target)} into ${folder.address}`);
  const result = { files: 0, bytes: 0, damaged: 0 };
  const skipDamaged = (error: unknown): null => {
    if (!(error instanceof CairnError) || error.code !== 'corruption') throw error;
    warn(terminal, error.message);
    result.damaged++;
    return null;
  };
  const copy = async (file: string): Promise<void> => {
    // Retention may have deleted it meanwhile.
    const plain = await source.read(file).catch(skipDamaged);
    if (plain === null) return;
    await folder.write(file, plain);
    result.files++;
    result.bytes += plain.length;
  };
  for (let i = 0; i < files.length; i += FILES_AT_ONCE) {
    await Promise.all(files.slice(i, i + FILES_AT_ONCE).map((file) => copy(file.name)));
  }
  // The marker is written last, so that no command mistakes an interrupted copy for a backup.
  await folder.write(MARKER, markerOf({ clusterId, id }));
  await write(terminal, `${JSON.stringify(result)}\n`);
  if (result.damaged > 0)
    throw new Error(`${result.damaged} of ${files.length} files are damaged, and were left out of the decrypted copy`);
}

/** Creates the folder if there is none. Throws a UsageError. */
function emptyFolder(folder: string, source: string): string {
  if (`${folder}${path.sep}`.startsWith(`${source}${path.sep}`)) {
    throw new UsageError(`${folder} is inside the encrypted backup; choose a folder outside of it`);
  }
  let entries: string[];
  try {
    makePrivateDirectory(folder);
    entries = readdirSync(folder).filter((entry) => entry !== 'lost+found');
  } catch (error) {
    throw new UsageError(`${folder} can't be used: ${messageOf(error)}`, { cause: error });
  }
  if (entries.length > 0) throw new UsageError(`${folder} contains ${entries[0]}; choose a new or empty folder`);
  return folder;
}
