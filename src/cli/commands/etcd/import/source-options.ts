import { createSecureContext, type ConnectionOptions } from 'node:tls';
import type { Command } from 'commander';
import { rereader } from '../../../../platform/disk/user-text.ts';
import { firstRemote } from '../../../../base/host-name.ts';
import { readPasswordFile } from '../../../../platform/secrets/password-file.ts';
import { readPem } from '../../../connect/fetch-node.ts';
import { messageOf, UsageError } from '../../../exit-code.ts';
import type { Terminal } from '../../../terminal/output.ts';
import { readCurrentPassword } from '../../../terminal/questions.ts';

export interface SourceFlags {
  readonly from?: string;
  readonly fromCa?: string;
  readonly fromCert?: string;
  readonly fromKey?: string;
  readonly fromUser?: string;
  readonly fromPasswordFile?: string;
}

export interface SourceAccess {
  readonly urls: readonly string[];
  /** The functions read their files again, for a new connection. */
  readonly tls: () => ConnectionOptions;
  readonly login: () => { readonly name: string; readonly password: string } | null;
}

const PEM_START = '-----BEGIN ';
const NO_PASSWORD = 'other users can see the arguments of a process, so use --from-user NAME with --from-password-file';

export function addSourceOptions(command: Command): Command {
  return command
    .option('--from <urls>', "client URL of an etcd member, or several members' URLs with commas")
    .option('--from-ca <file>', "certificate of the authority that has signed etcd's certificates")
    .option('--from-cert <file>', 'client certificate for etcd')
    .option('--from-key <file>', 'private key for --from-cert')
    .option('--from-user <name>', 'etcd user with the right to read all keys')
    .option('--from-password-file <file>', 'file with the password of --from-user; the default is a prompt, or stdin');
}

/** Reads the files that the flags name. Rejects with a UsageError. */
export async function readSourceAccess(terminal: Terminal, flags: SourceFlags): Promise<SourceAccess> {
  const { from, fromCa, fromCert, fromUser: name, fromPasswordFile } = flags;
  if (from === undefined)
    throw new UsageError('pass --from with the URL of the etcd to import, or --abort to cancel an unfinished import');
  // A password may contain a comma, so this check precedes any error that quotes a part of the list.
  if (from.includes('@')) throw new UsageError(`--from: expected a URL without a login; ${NO_PASSWORD}`);
  const addresses = from.split(',').map((text) => text.trim());
  const hasTls = (fromCa ?? fromCert) !== undefined;
  const urls = addresses.map((text) => parseUrl(text, hasTls));
  const tls = rereader([fromCa, fromCert, flags.fromKey], readTls(flags), () => readTls(flags));
  if (name === undefined) {
    if (fromPasswordFile !== undefined) throw new UsageError('--from-password-file requires --from-user');
    return { urls, tls, login: () => null };
  }
  if (name.includes(':')) throw new UsageError(`--from-user: expected a name without a password; ${NO_PASSWORD}`);
  // An address with a scheme has chosen for or against TLS.
  const remote = hasTls ? undefined : firstRemote(addresses.filter((address) => !address.includes('://')));
  if (remote !== undefined) {
    throw new UsageError(`--from: expected https://${remote}, or http://${remote} to send the password without TLS`);
  }
  const { text } = await readCurrentPassword(terminal, fromPasswordFile, `Password of ${name} in etcd`);
  const file = fromPasswordFile ?? '-';
  const password = file === '-' ? () => text : rereader([file], text, () => readPasswordFile(file, 'the password'));
  return { urls, tls, login: () => ({ name, password: password() }) };
}

/** Like etcdctl, it also accepts host:port. */
function parseUrl(text: string, hasTls: boolean): string {
  const url = text.includes('://') ? text : `${hasTls ? 'https' : 'http'}://${text}`;
  if (!/^https?:\/\/[^/?#]+\/?$/.test(url) || !URL.canParse(url)) {
    throw new UsageError(`--from: expected a URL such as https://10.0.0.1:2379, found ${JSON.stringify(text)}`);
  }
  if (hasTls && url.startsWith('http:')) throw new UsageError(`--from: certificates require an https URL, not ${url}`);
  return url;
}

function readTls({ fromCa, fromCert, fromKey }: SourceFlags): ConnectionOptions {
  if ((fromCert === undefined) !== (fromKey === undefined)) {
    throw new UsageError('--from-cert and --from-key must be given together');
  }
  const files = {
    ...(fromCa !== undefined && { ca: readPemBlocks('from-ca', fromCa) }),
    ...(fromCert !== undefined && {
      cert: readPemBlocks('from-cert', fromCert),
      key: readPemBlocks('from-key', fromKey!),
    }),
  };
  try {
    return { secureContext: createSecureContext(files) };
  } catch (error) {
    const expected = '--from-cert, --from-key: expected a certificate and its key in PEM format';
    throw new UsageError(`${expected}: ${messageOf(error)}`, { cause: error });
  }
}

/** Node.js ignores an empty file. For `--from-ca`, it would then trust the public authorities. */
function readPemBlocks(flag: string, file: string): string {
  if (file.includes(PEM_START)) throw new UsageError(`--${flag}: expected the name of a file, found its content`);
  const text = readPem(flag, file);
  if (!text.includes(PEM_START)) throw new UsageError(`--${flag}: expected PEM format, found no PEM block in ${file}`);
  return text;
}
