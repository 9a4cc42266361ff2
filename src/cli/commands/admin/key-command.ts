import { randomBytes } from 'node:crypto';
import type { Command } from 'commander';
import { CairnError } from '../../../base/errors.js';
import { keyName, PLAIN } from '../../../base/key-id.js';
import { KEY_BYTES, keyLine, masterKey } from '../../../encoding/codec/encryption-keys.js';
import { readKeyFile } from '../../../platform/secrets/read-keys.js';
import { addOutputOption, type OutputOptions } from '../../connect/connection-options.js';
import { UsageError } from '../../exit-code.js';
import { say, warn, write, writeRows, type Terminal } from '../../terminal/output.js';
import { defineKeyStatus } from './key-status.js';

export function defineKey(key: Command, terminal: Terminal): void {
  key
    .command('new')
    .description('print a new key for encryption at rest')
    .addHelpText(
      'after',
      `
The key goes to standard output, and its id to standard error. Nothing is stored, and no node is
called. Nobody can read the data without the key, so keep a copy in another place.

Never write over a key file that is in use: \`set -C\` makes the shell refuse that. To rotate, put
the new key into the first line, and keep the old one below it.

Examples:
  (umask 077; set -C; cairn key new > /etc/cairn/keys)
  cairn serve --encryption-key-file /etc/cairn/keys`,
    )
    .action(() => printNewKey(terminal));
  const list = key
    .command('list <file>')
    .description('print the ids of the keys in a file, in the order of its lines')
    .addHelpText(
      'after',
      `
The file is read as a node reads it. The keys themselves are not printed.

Examples:
  cairn key list /etc/cairn/keys
  ./fetch-keys | cairn key list /dev/stdin`,
    )
    .action((file: string, options: OutputOptions) => listKeys(terminal, file, options));
  addOutputOption(list, 'table');
  defineKeyStatus(key, terminal);
}

async function printNewKey(terminal: Terminal): Promise<void> {
  let key = masterKey(randomBytes(KEY_BYTES));
  while (key.id === PLAIN) key = masterKey(randomBytes(KEY_BYTES));
  await write(terminal, `${keyLine(key)}\n`);
  say(terminal, `The id of this key is ${keyName(key.id)}. Keep a copy of the key: without it the data is lost.`);
}

async function listKeys(terminal: Terminal, file: string, { output }: OutputOptions): Promise<void> {
  const { writingId, keys } = await readKeyFile(file, 'key file', (text) => warn(terminal, text)).catch(
    (error: unknown) => {
      throw error instanceof CairnError ? new UsageError(error.message) : error;
    },
  );
  const ids = new Set([writingId, ...keys.map(({ id }) => id)]);
  const items = [...ids].map((id) => ({ key: keyName(id), writes: id === writingId }));
  const rows = items.map(({ key, writes }) => [key, writes ? 'writes and reads' : 'reads']);
  await writeRows(terminal, output, { items }, ['KEY', 'USE'], rows, items.map(({ key }) => `${key}\n`).join(''));
}
