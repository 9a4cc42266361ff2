import type { Command } from 'commander';
import { keyName, type KeyId } from '../../../base/key-id.js';
import type { KeyList, MasterKey } from '../../../encoding/codec/encryption-keys.js';
import { readKeys } from '../../../platform/secrets/read-keys.js';
import { UsageError } from '../../exit-code.js';
import { warn, type Terminal } from '../../terminal/output.js';

/** The options of every command that reads the files of a backup. */
export interface KeyOptions {
  readonly keyFile?: string;
  readonly keyCommand?: string;
}

export function addKeyOptions(command: Command): Command {
  return command
    .option('--key-file <file>', 'of an encrypted backup: a file with its key, as for the nodes')
    .option('--key-command <command>', 'of an encrypted backup: a shell command that prints such a file');
}

/** Returns undefined if neither option is given. Rejects with `configuration`. */
export function givenKeys(terminal: Terminal, { keyFile, keyCommand }: KeyOptions): Promise<KeyList | undefined> {
  const flags = { file: '--key-file', command: '--key-command' };
  return readKeys({ file: keyFile, command: keyCommand }, flags, (text) => warn(terminal, text));
}

/** Throws a UsageError, before any file is read: a wrong key must not look like damage. */
export function keyOfBackup(address: string, keyId: KeyId, given: KeyList | undefined): MasterKey {
  const keys = given?.keys ?? [];
  const key = keys.find(({ id }) => id === keyId);
  if (key !== undefined) return key;
  const ids = keys.map(({ id }) => keyName(id)).join(', ');
  const found = keys.length === 0 ? 'no key' : `${keys.length === 1 ? 'key' : 'keys'} ${ids}`;
  const remedy = 'give it with --key-file or --key-command';
  throw new UsageError(`${address} is encrypted: expected key ${keyName(keyId)}, found ${found}; ${remedy}`);
}
