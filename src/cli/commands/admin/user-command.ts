import type { Command } from 'commander';
import { commaList } from '../../../base/comma-list.ts';
import { AuthError } from '../../../client/errors.ts';
import type { User } from '../../../client/management/bodies.ts';
import * as calls from '../../../client/management/calls.ts';
import {
  addManagementOptions,
  callManagement,
  fetchAnswer,
  managementPort,
  type ManagementOptions,
} from '../../connect/call-management.ts';
import { commandName } from '../../command-name.ts';
import { NotFoundError, UsageError } from '../../exit-code.ts';
import { say, writeRows, type Terminal } from '../../terminal/output.ts';
import { readCurrentPassword, readNewPassword, tryPassword, type Password } from '../../terminal/questions.ts';
import { ListOption } from '../../input/repeated-flags.ts';
import { changeAccess, deleteNamed } from './access-call.ts';

type SetOptions = ManagementOptions & { readonly roles?: readonly string[]; readonly passwordFile?: string };
type PasswordOptions = ManagementOptions & { readonly passwordFile?: string; readonly currentPasswordFile?: string };

const HEADER = ['USER', 'ROLES', 'PASSWORD'];
/** Separates the name of an external issuer from the name of its user. */
const FOREIGN = '#';

export function defineUser(user: Command, terminal: Terminal): void {
  user.addHelpText(
    'after',
    `
Roles say what a user may do (\`cairn role\`). A user has the rights of all its roles.

Examples:
  cairn user set ann --roles clerk,auditor     creates ann, or replaces her roles
  cairn user password ann                      asks for a new password
  cairn user password                          your own
  cairn user set 'https://login.example#ann' --roles clerk    a user of another issuer
  cairn user delete ann                        revokes her tokens too`,
  );
  const add = (name: string, description: string): Command =>
    addManagementOptions(user.command(name).description(description));
  add('list', 'show all users and their roles').action(list.bind(null, terminal));
  add('set <name>', "create a user, or change a user's roles")
    .addOption(
      new ListOption(
        '--roles <names>',
        "the user's roles, separated by commas; the list replaces any current roles",
        commaList,
      ),
    )
    .option('--password-file <file>', 'file with a new password; - is standard input')
    .action(set.bind(null, terminal));
  add('password [name]', 'change a password, by default your own; its user has to log in again')
    .option('--password-file <file>', 'file with the new password; - is standard input')
    .option('--current-password-file <file>', 'file with the current password; needed only to change your own')
    .action(password.bind(null, terminal));
  add('delete <name>', 'delete a user and its tokens').action((name: string, options: ManagementOptions) =>
    deleteNamed(terminal, 'users', name, options),
  );
}

async function show(terminal: Terminal, { output }: ManagementOptions, answer: unknown, users: readonly User[]) {
  const rows = users.map(({ name, roles, hasPassword }) => [name, roles.join(','), hasPassword ? 'yes' : 'no']);
  await writeRows(terminal, output, answer, HEADER, rows);
}

async function list(terminal: Terminal, options: ManagementOptions): Promise<void> {
  const answer = await callManagement(options, calls.listAccess('users'));
  await show(terminal, options, answer, answer.items);
}

async function set(terminal: Terminal, name: string, options: SetOptions): Promise<void> {
  const { roles, passwordFile } = options;
  if (roles === undefined && passwordFile === undefined) {
    throw new UsageError(`the new user "${name}" needs --roles; pass --roles '' for no rights`);
  }
  const text = passwordFile === undefined ? undefined : await readNewPassword(terminal, passwordFile, name);
  const isNew = await callManagement(options, calls.getAccess('users', name)).then(
    () => false,
    (error: unknown) => {
      if (error instanceof NotFoundError) return true;
      throw error;
    },
  );
  await changeAccess(terminal, options, calls.setUser(name, { roles, password: text }));
  const user = await callManagement(options, calls.getAccess('users', name));
  await show(terminal, options, user, [user]);
  if (!isNew || user.hasPassword || name.includes(FOREIGN)) return;
  const cairn = commandName(terminal.environment);
  say(
    terminal,
    `"${name}" can't log in yet. Next:
  ${cairn} user password ${name}           for a person
  ${cairn} token create --user ${name}     for a program
  ${cairn} cert client ${name}             for a program that uses a certificate, such as Kubernetes`,
  );
}

async function password(terminal: Terminal, given: string | undefined, options: PasswordOptions): Promise<void> {
  const self = await callManagement(options, calls.checkRight({ right: 'admin' }));
  const name = given ?? self.user;
  const isOwn = name === self.user;
  if (!self.allowed && !isOwn) {
    const text = `user "${self.user}" is not allowed to change the password of "${name}"; ask an administrator`;
    throw new AuthError('forbidden', text, 'refused');
  }
  // The ETag keeps the change from creating a user again who is deleted while the password is typed.
  const found = self.allowed ? await fetchAnswer(managementPort(options), calls.getAccess('users', name)) : null;
  const hadPassword = found?.json.hasPassword ?? true;
  let current: Password | null = null;
  if (isOwn && hadPassword) {
    const { currentPasswordFile: file } = options;
    if (file === undefined && terminal.stdin.isTTY !== true) {
      throw new UsageError(
        'standard input holds the new password; pass the current password with --current-password-file',
      );
    }
    current = await readCurrentPassword(terminal, file, 'Current password');
  }
  const text = await readNewPassword(terminal, options.passwordFile, `New password of ${name}`);
  const change = (currentPassword?: string): Promise<object> =>
    changeAccess(terminal, options, calls.setUser(name, { password: text, currentPassword }), found?.etag);
  const answer = await (current === null ? change() : tryPassword(terminal, current, change));
  await writeRows(terminal, options.output, answer, ['USER'], [[name]]);
  say(terminal, hadPassword ? `"${name}" has to log in again.` : `"${name}" can log in now.`);
}
