import { randomBytes } from 'node:crypto';
import { setTimeout as after } from 'node:timers/promises';
import { Option, type Command } from 'commander';
import type { EncryptionProgress } from '../../../base/cluster-json.ts';
import { keyIdText, parseKeyId, PLAIN } from '../../../base/key-id.ts';
import { KEY_BYTES, keyLine, masterKey } from '../../../encoding/codec/encryption-keys.ts';
import { readKeyFile } from '../../../platform/secrets/read-keys.ts';
import { encryptionProgress, isBackupPaused } from '../../../server/api/management/encryption-progress.ts';
import { addManagementOptions, type ManagementOptions } from '../../connect/call-management.ts';
import { addOutputOption, type OutputOptions } from '../../connect/connection-options.ts';
import { NotServingError, throwAsUsage, UsageError } from '../../exit-code.ts';
import { positiveSeconds } from '../../input/numbers.ts';
import { printable, rawRows, say, warn, write, writeRows, type Terminal } from '../../terminal/output.ts';
import { fetchOverview } from './cluster/fetch-status.ts';
import type { NodeView } from './cluster/overview.ts';

const FIRST_PAUSE_MS = 50;
const MAX_PAUSE_MS = 1000;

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
    .action(printNewKey.bind(null, terminal));
  const list = key
    .command('list <file>')
    .description('print the ids of the encryption keys in a key file, in the order of its lines')
    .addHelpText(
      'after',
      `
The file is read as a node reads it. The keys themselves are not printed.

Examples:
  cairn key list /etc/cairn/keys
  ./fetch-keys | cairn key list /dev/stdin`,
    )
    .action(listKeys.bind(null, terminal));
  addOutputOption(list, 'table');
  defineKeyStatus(key, terminal);
}

async function printNewKey(terminal: Terminal): Promise<void> {
  let key = masterKey(randomBytes(KEY_BYTES));
  while (key.id === PLAIN) key = masterKey(randomBytes(KEY_BYTES));
  await write(terminal, `${keyLine(key)}\n`);
  say(terminal, `The id of this key is ${keyIdText(key.id)}. Keep a copy of the key: without it the data is lost.`);
}

async function listKeys(terminal: Terminal, file: string, { output }: OutputOptions): Promise<void> {
  const { writingId, keys } = await readKeyFile(file, 'key file', (text) => warn(terminal, text)).catch(throwAsUsage);
  const ids = new Set([writingId, ...keys.map(({ id }) => id)]);
  const items = [...ids].map((id) => ({ key: keyIdText(id), writes: id === writingId }));
  const rows = items.map(({ key, writes }) => [key, writes ? 'writes and reads' : 'reads']);
  await writeRows(terminal, output, { items }, ['KEY', 'USE'], rows, items.map(({ key }) => `${key}\n`).join(''));
}

type Options = ManagementOptions & { readonly key?: string; readonly wait?: true | number };

interface KeyStatus extends EncryptionProgress {
  readonly nodes: readonly NodeView[];
}

function defineKeyStatus(key: Command, terminal: Terminal): void {
  const status = key
    .command('status')
    .description("show each node's encryption keys, and how many bytes it still has to re-encrypt")
    .addOption(
      new Option(
        '--wait [duration]',
        'wait until all nodes have re-encrypted their data; takes an optional time limit, such as 90 (seconds), ' +
          '10m or 2h',
      ).argParser(positiveSeconds),
    )
    .option(
      '--key <id>',
      'report the rotation as finished only when all nodes use the encryption key with this id; ' +
        'pass "plain" to require that no node encrypts',
    )
    .addHelpText(
      'after',
      `
A key rotation is finished when every node answers, no node has data left to re-encrypt, and
encryption is either on for all nodes or off for all nodes.
A node that you have not restarted yet also has nothing to re-encrypt, so pass --key in scripts.

The exit code is 6 when no node answers, or when --wait times out. It is 1, also with --wait, while
the backup is paused because it has no key.

Examples:
  cairn key status
  cairn key status --wait --key 3fa94c21     until a rotation to this key has ended
  cairn key status --wait 2h --key plain     until encryption is off
  cairn key status -o json | jq .isFinished`,
    )
    .action(runStatus.bind(null, terminal));
  addManagementOptions(status);
}

async function runStatus(terminal: Terminal, options: Options): Promise<void> {
  // Commander would print a wrong value, which may be the key itself.
  if (options.key !== undefined && parseKeyId(options.key) === null) {
    throw new UsageError(
      '--key: expected the id of a key, 8 hex digits as `cairn key list` prints them, or "plain" for no encryption',
    );
  }
  const { nodes, ...progress } = await (options.wait === undefined ? ask(options) : whenFinished(terminal, options));
  const answer = {
    ...progress,
    nodes: nodes.map(({ id, answered, reason, encryption }) => ({ id, answered, reason, ...encryption })),
  };
  const rows = (size: (bytes: number) => string): string[][] =>
    nodes.map(({ id, encryption }) =>
      encryption === undefined
        ? [id, 'no answer', '-', '-']
        : [id, encryption.key, encryption.neededKeys.join(',') || '-', size(encryption.bytesLeft)],
    );
  const header = ['NODE', 'KEY', 'NEEDED KEYS', 'BYTES LEFT'];
  const cells = rows((bytes) => bytes.toLocaleString('en'));
  await writeRows(terminal, options.output, answer, header, cells, rawRows(rows(String)));
  if (isBackupPaused(nodes)) throw new Error(printable(progress.message));
  if (options.wait !== undefined && !progress.isFinished) {
    throw new NotServingError(
      `the key rotation has not finished after ${options.wait} s. ${printable(progress.message)}`,
    );
  }
  if (options.output === 'table') say(terminal, printable(progress.message));
}

async function ask(options: Options): Promise<KeyStatus> {
  const { nodes } = await fetchOverview(options);
  const progress = encryptionProgress(nodes);
  const others = nodes.filter(({ encryption }) => options.key !== undefined && encryption?.key !== options.key);
  if (!progress.isFinished || others.length === 0) return { ...progress, nodes };
  const ids = others.map(({ id }) => id).join(', ');
  const needed = new Set(others.flatMap(({ encryption }) => encryption?.neededKeys ?? []));
  needed.delete(options.key!);
  // A node whose key file was overwritten serves only until its restart, so the advice names what must stay.
  const keep =
    needed.size === 0 ? '' : ` keep ${[...needed].join(', ')} below it (\`cairn key list FILE\` checks that),`;
  const remedy = `Put it in the first line of their key files,${keep} and restart.`;
  const message = `${options.key!} is not the first key on ${ids}, so new data there is not written with it. ${remedy}`;
  return { state: progress.state, isFinished: false, message, nodes };
}

/** Polls until the work is finished, or returns the last status at the timeout. The node may restart meanwhile. */
async function whenFinished(terminal: Terminal, options: Options): Promise<KeyStatus> {
  const endMs = performance.now() + (options.wait === true ? Infinity : options.wait! * 1000);
  let said = '';
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
    const status = await ask(options).catch((error: unknown) => {
      if (error instanceof NotServingError && performance.now() < endMs) return error;
      throw error;
    });
    const leftMs = endMs - performance.now();
    if (!(status instanceof Error) && (status.isFinished || isBackupPaused(status.nodes) || leftMs <= 0)) return status;
    if (status.message !== said) say(terminal, `waiting: ${printable(status.message)}`);
    said = status.message;
    await after(Math.max(0, Math.min(pauseMs, leftMs)));
  }
}
