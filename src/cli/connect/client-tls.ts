import type { Command } from 'commander';
import { firstRemote } from '../../base/host-name.ts';
import type { ClientOptions, TlsFiles } from '../../client/options.ts';
import { rereader } from '../../platform/disk/user-text.ts';
import { UsageError } from '../exit-code.ts';
import type { AccessOptions } from './token-option.ts';
import { addTrustOptions, connectionOption, readPem, trustOf, type TlsOptions } from './fetch-node.ts';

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

/** Where a client connects, and with which credentials. Throws a UsageError if others could read the token. */
export function clientAccess(
  options: AccessOptions & ClientTlsOptions & { readonly endpoints: string },
): Pick<ClientOptions, 'endpoints' | 'token' | 'tls'> {
  const { token, isPlain } = options;
  const endpoints = options.endpoints.split(',').map((endpoint) => endpoint.trim());
  const { tls = false } = clientTls(options);
  const remote = token && tls === false && isPlain !== true ? firstRemote(endpoints) : undefined;
  if (remote === undefined) return { endpoints, tls, ...(token !== undefined && { token }) };
  const text = 'pass --tls-ca, or others could read the token in transit';
  throw new UsageError(`${remote}: ${text}; for a node without TLS pass --url http://HOST:8080 instead of --endpoints`);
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
