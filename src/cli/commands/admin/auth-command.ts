import path from 'node:path';
import type { Command } from 'commander';
import { CairnError } from '../../../base/errors.ts';
import { AuthError } from '../../../client/errors.ts';
import * as calls from '../../../client/management/calls.ts';
import { pausingFeedsWarning } from '../../../client/management/feeds-without-user.ts';
import type { DataDirectoryLock } from '../../../platform/disk/data-directory-lock.ts';
import {
  addManagementOptions,
  callHttpPort,
  callManagement,
  type HttpPort,
  type ManagementOptions,
} from '../../connect/call-management.ts';
import { commandName } from '../../command-name.ts';
import {
  addOutputOption,
  dataDirOption,
  httpOption,
  timeoutOption,
  type OutputOptions,
} from '../../connect/connection-options.ts';
import { CredentialsError, EXIT_CODES, ReportedError, UsageError } from '../../exit-code.ts';
import { fileExists } from '../../input/file-exists.ts';
import { addTlsOption, tlsOptionsOf } from '../../connect/fetch-node.ts';
import { say, write, writeRows, type Terminal } from '../../terminal/output.ts';
import { confirm, readCurrentPassword, tryPassword } from '../../terminal/questions.ts';
import { contextNamed, readContexts } from '../../connect/contexts.ts';
import { writeContexts } from '../../connect/write-contexts.ts';
import { changeAccess } from './access-call.ts';

type LoginOptions = OutputOptions &
  HttpPort & {
    readonly user: string;
    readonly passwordFile?: string;
    readonly save?: true;
    /** The context that `http` was taken from. `takeTarget` sets this option. */
    readonly usedContext?: string;
  };
type CanIOptions = ManagementOptions & { readonly as?: string; readonly prefix?: string };

export function defineAuth(auth: Command, terminal: Terminal): void {
  auth.addHelpText(
    'after',
    `
\`cairn init\` creates the first administrator. Commands find a token in CAIRN_TOKEN, or in the file that
--token-file or CAIRN_TOKEN_FILE names.

Examples:
  export CAIRN_TOKEN=$(cairn auth login --user ann)
  cairn auth login --user ann --save    keep the token in the context
  cairn auth enable                     from now on every request needs a token
  cairn auth can-i write orders/7       exit code 5 if not
  cairn auth can-i read --prefix orders/ --as ben
  cairn auth can-i admin
  cairn auth reset --data-dir ./data    if the only administrator's password is lost`,
  );
  const add = (name: string, description: string): Command =>
    addManagementOptions(auth.command(name).description(description));
  add('status', 'show whether requests need a token, and who you are').action(status.bind(null, terminal));
  add('enable', 'require authentication for every request')
    .option('-y, --yes', 'do not ask for confirmation if feeds will pause')
    .action(enable.bind(null, terminal));
  add('disable', 'allow requests without authentication').action((options: ManagementOptions) =>
    setAuthentication(terminal, options, false),
  );
  defineLogin(auth.command('login'), terminal);
  add(
    'can-i <right> [key]',
    'check whether you or another user have a right, such as read or admin; exit code 5 if the right is missing',
  )
    .option('--as <user>', 'check the rights of this user instead of your own; needs the admin right')
    .option('--prefix <prefix>', 'check the right for all keys with this prefix')
    .action(canI.bind(null, terminal));
  add('replace-keys', 'revoke all tokens, including those of programs; every user must log in again')
    .option('-y, --yes', 'do not ask for confirmation')
    .action(replaceKeys.bind(null, terminal));
  auth
    .command('reset')
    .description(
      'recover from a lost administrator password: run this on a stopped node, ' +
        'then start the node and set a new password with `cairn init`',
    )
    .addOption(dataDirOption('data directory of the stopped node'))
    .action(({ dataDir }: { readonly dataDir: string }) => reset(terminal, dataDir));
}

function defineLogin(login: Command, terminal: Terminal): void {
  login
    .description('print a token that is valid for 12 hours')
    .requiredOption('--user <name>', 'your user name')
    .option('--password-file <file>', 'file with the password; - is standard input')
    .option('--save', 'save the token in the context (see `cairn context`) instead of printing it')
    .addOption(httpOption())
    .addOption(timeoutOption())
    .action(runLogin.bind(null, terminal));
  addOutputOption(addTlsOption(login), 'raw');
}

async function status(terminal: Terminal, options: ManagementOptions): Promise<void> {
  const found = await callManagement(options, calls.getSession);
  const { enabled, required, initialized, user } = found;
  const row = [enabled ? 'on' : 'off', initialized ? 'yes' : 'no', user ?? ''];
  await writeRows(terminal, options.output, found, ['AUTHENTICATION', 'ADMINISTRATOR', 'YOU'], [row]);
  const cairn = commandName(terminal.environment);
  if (!initialized) say(terminal, `\`${cairn} init\` creates the first administrator`);
  else if (!enabled) {
    const now = required
      ? 'this node already requires tokens, because other machines can reach it'
      : 'anyone may read and write all keys, but managing users, roles and backups requires a token';
    say(terminal, `${now}; \`${cairn} auth enable\` turns authentication on for the cluster`);
  }
}

async function enable(terminal: Terminal, options: ManagementOptions & { readonly yes?: true }): Promise<void> {
  const warning = pausingFeedsWarning(await callManagement(options, calls.listFeeds));
  if (warning !== null) {
    say(terminal, warning);
    await confirm(terminal, options, 'Turn authentication on?');
  }
  await setAuthentication(terminal, options, true);
}

async function setAuthentication(terminal: Terminal, options: ManagementOptions, isEnabled: boolean): Promise<void> {
  const answer = await changeAccess(terminal, options, calls.setAuthentication(isEnabled));
  await writeRows(terminal, options.output, answer, ['AUTHENTICATION'], [[answer.enabled ? 'on' : 'off']]);
}

async function runLogin(terminal: Terminal, options: LoginOptions): Promise<void> {
  const { user, http, timeoutMs, output, save, usedContext } = options;
  if (save === true && usedContext === undefined) {
    throw new UsageError('--save needs a context to store the token in, and none is in use; see `cairn context`');
  }
  const given = await readCurrentPassword(terminal, options.passwordFile, `Password of ${user}`);
  const port = { http, timeoutMs, hasPassword: true, ...tlsOptionsOf(options) } as const;
  const login = tryPassword(terminal, given, (password) => callHttpPort(port, calls.logIn({ user, password })));
  const { token, expiresAt } = await login.catch((error: unknown) => {
    throw error instanceof AuthError ? new CredentialsError(error.message) : error;
  });
  if (save === true) {
    saveToken(terminal, usedContext!, token);
    say(terminal, `${user} is logged in to the context ${usedContext} until ${expiresAt}.`);
    return;
  }
  if (output === 'json') await write(terminal, `${JSON.stringify({ token, expiresAt })}\n`);
  else await write(terminal, output === 'raw' ? `${token}\n` : `TOKEN\n${token}\n`);
  say(terminal, `${user} is logged in until ${expiresAt}.`);
  if (terminal.stdout.isTTY !== true) return;
  if (usedContext !== undefined) return say(terminal, `Pass --save to store the token in the context ${usedContext}.`);
  say(terminal, 'Commands find the token in CAIRN_TOKEN:');
  say(terminal, `  export CAIRN_TOKEN=$(${commandName(terminal.environment)} auth login --user ${user})`);
}

function saveToken(terminal: Terminal, name: string, token: string): void {
  const contexts = readContexts(terminal);
  const { tokenFile: _, ...context } = contextNamed(contexts, name);
  contexts.byName.set(name, { ...context, token });
  writeContexts(terminal, contexts);
}

async function canI(terminal: Terminal, right: string, key: string | undefined, options: CanIOptions): Promise<void> {
  const { as: user, prefix, output } = options;
  // This comes first, because the check itself fails without a token.
  const session = await callManagement(options, calls.getSession);
  if (session.required === false) {
    const remedy = `\`${commandName(terminal.environment)} auth enable\` turns it on`;
    say(terminal, `authentication is off, so anyone may read and write all keys; ${remedy}`);
  }
  const answer = await callManagement(options, calls.checkRight({ right, key, prefix, user }));
  const { allowed, reason = '' } = answer;
  const word = allowed ? 'yes' : 'no';
  if (output === 'json') await write(terminal, `${JSON.stringify(answer)}\n`);
  else await write(terminal, output === 'raw' || allowed ? `${word}\n` : `${word}: ${reason}\n`);
  if (!allowed) throw new ReportedError(EXIT_CODES.auth);
}

async function replaceKeys(terminal: Terminal, options: ManagementOptions & { readonly yes?: true }): Promise<void> {
  await confirm(terminal, options, 'Revoke the tokens of all users and programs?');
  const answer = await changeAccess(terminal, options, calls.replaceSigningKeys);
  await writeRows(terminal, options.output, answer, ['KEY'], [[answer.key]]);
  say(terminal, 'All earlier tokens are revoked, including the token that this command used.');
}

async function reset(terminal: Terminal, dataDir: string): Promise<void> {
  const { IDENTITY_FILE } = await import('../../../replication/cluster/members/node-identity.ts');
  if (!fileExists(path.join(dataDir, IDENTITY_FILE), UsageError)) {
    throw new UsageError(`--data-dir: ${dataDir} is not the data directory of a node`);
  }
  const { DataDirectoryLock: Lock } = await import('../../../platform/disk/data-directory-lock.ts');
  const { AdminToken } = await import('../../../platform/secrets/admin-token.ts');
  let lock: DataDirectoryLock;
  try {
    lock = Lock.acquire(dataDir);
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    const remedy = error.cause === undefined ? '; the node must be stopped' : '';
    throw new UsageError(error.message + remedy, { cause: error });
  }
  try {
    say(terminal, `wrote ${AdminToken.reset(dataDir)}`);
  } finally {
    lock.release();
  }
  const cairn = commandName(terminal.environment);
  say(
    terminal,
    `
Next:
  1. Start the node, and wait until it is ready.
  2. ${cairn} init --user NAME --data-dir ${dataDir}
     gives this administrator a new password, or creates another one. Other users keep theirs.
     If the node encrypts its data, you must run step 2 within one hour.`,
  );
}
