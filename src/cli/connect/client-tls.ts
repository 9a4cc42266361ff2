import type { Command } from 'commander';
import type { ClientOptions, TlsFiles } from '../../client/options.js';
import { rereader } from '../../platform/disk/user-text.js';
import { UsageError } from '../exit-code.js';
import { addTrustOptions, connectionOption, readPem, trustOf, type TlsOptions } from './fetch-node.js';

export interface ClientTlsOptions extends TlsOptions {
  readonly tlsCert?: string;
  readonly tlsKey?: string;
}

/** Adds the TLS options of commands that use the client port. */
export function addClientTlsOptions(command: Command): Command {
  return addTrustOptions(command)
    .addOption(
      connectionOption('--tls-cert <file>', 'client certificate that identifies your user, instead of a token').env(
        'CAIRN_CLIENT_CERT',
      ),
    )
    .addOption(connectionOption('--tls-key <file>', 'private key for --tls-cert').env('CAIRN_CLIENT_KEY'));
}

/** Throws a UsageError. */
export function clientTls(options: ClientTlsOptions): Pick<ClientOptions, 'tls'> {
  const { tlsCa, tlsCert, tlsKey } = options;
  if ((tlsCert === undefined) !== (tlsKey === undefined)) {
    const [given, missing] = tlsCert === undefined ? ['key', 'cert'] : ['cert', 'key'];
    throw new UsageError(`--tls-${given} requires --tls-${missing}`);
  }
  if (tlsCa === undefined && tlsCert === undefined) return {};
  const read = (): TlsFiles => ({
    ...trustOf(options),
    ...(tlsCert !== undefined && { cert: readPem('tls-cert', tlsCert) }),
    ...(tlsKey !== undefined && { key: readPem('tls-key', tlsKey) }),
  });
  const first = read();
  return { tls: { ...first, reload: rereader([tlsCa, tlsCert, tlsKey], first, read) } };
}
