import { Option, type Command } from 'commander';
import * as calls from '../../../client/management/calls.ts';
import { LISTED } from '../../../database/access/auth-config.ts';
import { addManagementOptions, callManagement, type ManagementOptions } from '../../connect/call-management.ts';
import { NotFoundError } from '../../exit-code.ts';
import { seconds } from '../../input/numbers.ts';
import { say, write, writeRows, type Terminal } from '../../terminal/output.ts';
import { changeAccess } from './access-call.ts';

type CreateOptions = ManagementOptions & { readonly user?: string; readonly note?: string; readonly ttl: number };

const DEFAULT_DAYS = 90;

export function defineToken(token: Command, terminal: Terminal): void {
  token.addHelpText(
    'after',
    `
Tokens for programs. Each has the rights of its user, and is valid until it expires, is revoked, or
its user is deleted. A new password does not revoke it.

Examples:
  cairn token create --user backup --note 'nightly job' --ttl 30d > backup.token
  cairn range --token-file backup.token
  cairn token list
  cairn token revoke t-Xb3kq81mZ0aP4c7d`,
  );
  const add = (command: string, description: string): Command => token.command(command).description(description);
  addManagementOptions(add('create', 'print a new token'), { output: 'raw' })
    .option('--user <name>', 'user whose rights the token has (default: your own user)')
    .option('--note <text>', 'note on the purpose of the token')
    .addOption(
      new Option('--ttl <time>', 'how long the token is valid, at most 366d')
        .default(DEFAULT_DAYS * 24 * 3600, `${DEFAULT_DAYS}d`)
        .argParser(seconds),
    )
    .action(create.bind(null, terminal));
  addManagementOptions(add('list', 'show your tokens; administrators see those of all users')).action(
    list.bind(null, terminal),
  );
  addManagementOptions(add('revoke <id>', 'revoke a token')).action(revoke.bind(null, terminal));
}

async function create(terminal: Terminal, options: CreateOptions): Promise<void> {
  const { user, note, ttl, output } = options;
  const answer = await changeAccess(terminal, options, calls.createToken({ user, note, ttl }));
  if (output === 'json') await write(terminal, `${JSON.stringify(answer)}\n`);
  else await write(terminal, output === 'raw' ? `${answer.token}\n` : `TOKEN\n${answer.token}\n`);
  say(terminal, `${answer.id} has the rights of ${answer.user} until ${answer.expiresAt}. It is not shown again.`);
}

async function list(terminal: Terminal, options: ManagementOptions): Promise<void> {
  const answer = await callManagement(options, calls.listAccess('tokens'));
  const rows = answer.items.map(({ id, user, createdAt, expiresAt, note, state = '-' }) =>
    // Scripts read the rest of a raw line as the note.
    [id, user, createdAt, expiresAt, note, ...(options.output === 'raw' ? [] : [state])],
  );
  await writeRows(terminal, options.output, answer, ['ID', 'USER', 'CREATED', 'EXPIRES', 'NOTE', 'STATE'], rows);
}

async function revoke(terminal: Terminal, id: string, options: ManagementOptions): Promise<void> {
  if (id.startsWith(LISTED)) {
    // Revoking an unknown token succeeds, so this read is what reports a mistyped id.
    const { items } = await callManagement(options, calls.listAccess('tokens'));
    if (!items.some((token) => token.id === id)) throw new NotFoundError(`there is no token ${JSON.stringify(id)}`);
  }
  const answer = await changeAccess(terminal, options, calls.deleteAccess('tokens', id));
  await writeRows(terminal, options.output, answer, ['REVOKED'], [[id]]);
}
