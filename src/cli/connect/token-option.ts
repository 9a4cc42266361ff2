import type { Command } from 'commander';
import type { Token } from '../../client/options.ts';
import { rereader } from '../../platform/disk/user-text.ts';
import { isToken, noToken, readTokenFile } from '../../platform/secrets/token-file.ts';
import { UsageError } from '../exit-code.ts';
import { addTlsOption, connectionOption, type TlsOptions } from './fetch-node.ts';
import { warn, type Terminal } from '../terminal/output.ts';

/** What a command needs to talk to nodes with TLS and authentication. */
export interface AccessOptions extends TlsOptions {
  /** The addresses in the cluster map do not reach the nodes from here. `takeTarget` sets this option. */
  readonly isMapped?: boolean;
  /** The user has chosen plain text, with a URL that begins with http://. `takeTarget` sets this option. */
  readonly isPlain?: boolean;
  /** `takeToken` sets it. A token from a file is a function, which returns the current token. */
  readonly token?: Token;
}

const FILE_FLAG = '--token-file';

/** `addTls`: for commands that use the client port, `addClientTlsOptions`. */
export function addAccessOptions(command: Command, addTls = addTlsOption): Command {
  return addTls(command)
    .addOption(
      connectionOption(
        `${FILE_FLAG} <file>`,
        'file with your token, if nodes need one; or put it into CAIRN_TOKEN',
      ).env('CAIRN_TOKEN_FILE'),
    )
    .addOption(
      connectionOption('--token <token>', 'your token; others on this machine can see it, so prefer --token-file'),
    );
}

/**
 * Sets the option `token` before the command runs: from --token, else --token-file, else
 * CAIRN_TOKEN, else CAIRN_TOKEN_FILE. Throws a UsageError, which never shows the token.
 */
export function takeToken(command: Command, terminal: Terminal): void {
  if (!command.options.some(({ long }) => long === FILE_FLAG)) return;
  const given = command.getOptionValue('token') as string | undefined;
  const file = command.getOptionValue('tokenFile') as string | undefined;
  const isOption = command.getOptionValueSource('tokenFile') === 'cli';
  const { CAIRN_TOKEN: own = '' } = terminal.environment;
  let token: Token | undefined;
  if (given !== undefined) {
    const instead = `put it into the variable CAIRN_TOKEN, or into a file for ${FILE_FLAG}`;
    warn(terminal, `--token: everybody on this machine can see the command line of a process; ${instead}`);
    token = usableToken(given, '--token', terminal);
  } else if (!isOption && own !== '') token = usableToken(own, 'CAIRN_TOKEN', terminal);
  else if (file !== undefined && (isOption || file !== '')) {
    token = rereader([file], readToken(file, FILE_FLAG), () => readToken(file, FILE_FLAG));
  }
  command.setOptionValue('token', token);
}

/** The secret in a file. Throws a UsageError that names `option`, and `expected` as the content. */
export function readToken(file: string, option: string, expected?: string): string {
  try {
    return readTokenFile(file, option, expected);
  } catch (error) {
    throw new UsageError((error as Error).message, { cause: error });
  }
}

/** Nodes without authentication need no token, so a wrong one does not stop the command. */
export function usableToken(token: string, where: string, terminal: Terminal): string | undefined {
  if (isToken(token)) return token;
  warn(terminal, `${where}: ${noToken(token)}; continuing without a token`);
  return undefined;
}
