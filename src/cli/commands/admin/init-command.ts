import path from 'node:path';
import type { Command } from 'commander';
import { AuthError } from '../../../client/errors.ts';
import * as calls from '../../../client/management/calls.ts';
import { dataDirOption } from '../../connect/connection-options.ts';
import { addManagementOptions, type ManagementOptions } from '../../connect/call-management.ts';
import { commandName } from '../../command-name.ts';
import { CredentialsError, NotFoundError } from '../../exit-code.ts';
import { fileExists } from '../../input/file-exists.ts';
import { say, writeRows, type Terminal } from '../../terminal/output.ts';
import { readNewPassword } from '../../terminal/questions.ts';
import { readToken } from '../../connect/token-option.ts';
import { changeAccess } from './access-call.ts';

type Options = ManagementOptions & {
  readonly user: string;
  readonly dataDir: string;
  readonly adminTokenFile?: string;
  readonly passwordFile?: string;
};

export function defineInit(init: Command, terminal: Terminal): void {
  init
    .option('--user <name>', 'name of the administrator', 'admin')
    .addOption(dataDirOption('data directory of the node, which has the file admin-token'))
    .option('--admin-token-file <file>', 'path of the file admin-token, if it is not in --data-dir')
    .option('--password-file <file>', 'file with the password; - is standard input')
    .addHelpText(
      'after',
      `
Run it on the machine of a node: the file admin-token in its data directory proves that you may do
this. --management has to name the same node. The file is deleted once there is an administrator, who
adds the other users.

The command asks for the password, or reads it from standard input if that is not a terminal.

Examples:
  cairn init
  cairn init --user ann --data-dir /var/lib/cairn
  export CAIRN_TOKEN=$(cairn auth login --user ann)
  cairn auth enable                     from now on every request needs a token`,
    )
    .action(runInit.bind(null, terminal));
  addManagementOptions(init, { description: 'management port of the node that has this data directory, as host:port' });
}

async function runInit(terminal: Terminal, options: Options): Promise<void> {
  const { user, management } = options;
  const secret = readSecret(options);
  const password = await readNewPassword(terminal, options.passwordFile, `New password of ${user}`);
  const call = calls.createAdministrator({ user, password });
  const answer = await changeAccess(terminal, { ...options, token: secret }, call).catch((error: unknown) => {
    if (!(error instanceof AuthError)) throw error;
    throw new CredentialsError(
      `${error.message}; check that the admin-token file comes from the data directory of the node at ${management}`,
    );
  });
  if (answer.warning !== undefined) say(terminal, answer.warning);
  await writeRows(terminal, options.output, answer, ['ADMINISTRATOR'], [[answer.name]]);
  const cairn = commandName(terminal.environment);
  say(
    terminal,
    `
Next:
  export CAIRN_TOKEN=$(${cairn} auth login --user ${user})
  ${cairn} auth enable        require a token for every request
  ${cairn} user --help        how to add other users`,
  );
}

function readSecret({ dataDir, adminTokenFile }: Options): string {
  const file = adminTokenFile ?? path.join(dataDir, 'admin-token');
  if (fileExists(file, NotFoundError)) return readToken(file, '--admin-token-file');
  throw new NotFoundError(
    `there is no file ${file}. A node writes it at its first start, into its --data-dir, and removes it ` +
      'when the cluster has an administrator. `cairn auth reset` helps if the password is lost',
  );
}
