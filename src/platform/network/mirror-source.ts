// How a mirror reaches its source: the network, with TLS if a CA is given, and the token. Both files
// are read for each connection, so an operator replaces them without a restart.

import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { CairnError } from '../../base/errors.ts';
import { plainTokenProblem } from '../../base/plain-token.ts';
import { NetworkError, type Connection, type Network } from '../../ports/network.ts';
import { NodeNetwork } from './node-network.ts';
import { loadTokenFile } from '../secrets/token-file.ts';
import { decodeAsciiFormat } from '../disk/user-text.ts';
import { authorityExpiries, certificatesIn, type Expiry, type ExpirySource } from './certificate-expiry.ts';

export interface SourceAccess {
  readonly network: Network;
  /** Resolves with '' if no file is given. */
  readonly token: () => Promise<string>;
}

/** A file is '' if it is not given. Rejects with `configuration` if one can't be used now. */
export async function openSourceAccess(tokenFile: string, caFile: string, isInsecure = false): Promise<SourceAccess> {
  const token = async (): Promise<string> => (tokenFile === '' ? '' : loadTokenFile(tokenFile, '--mirror-token-file'));
  try {
    await token();
    if (caFile !== '') return { token, network: new SourceNetwork(caFile, { ca: await loadCa(caFile) }) };
    return { token, network: tokenFile === '' || isInsecure ? new NodeNetwork() : new LoopbackNetwork() };
  } catch (error) {
    throw new CairnError('configuration', (error as Error).message, { cause: error });
  }
}

/** Keeps a token without TLS on this machine. The source may name other hosts than those of --mirror-from. */
class LoopbackNetwork extends NodeNetwork {
  override async connect(host: string, port: number): Promise<Connection> {
    const problem = plainTokenProblem(host);
    if (problem !== null) throw new NetworkError('UNKNOWN', problem);
    return super.connect(host, port);
  }
}

/** Trusts only the authorities in one file, and checks the name of the host. */
class SourceNetwork extends NodeNetwork {
  readonly #caFile: string;
  readonly #credentials: { ca: string };

  constructor(caFile: string, credentials: { ca: string }) {
    super({ tls: { credentials: () => credentials, isMutual: false } });
    this.#caFile = caFile;
    this.#credentials = credentials;
  }

  override async connect(host: string, port: number): Promise<Connection> {
    try {
      this.#credentials.ca = await loadCa(this.#caFile);
    } catch (error) {
      throw new NetworkError('UNKNOWN', (error as Error).message, error);
    }
    return super.connect(host, port);
  }
}

/** The expiries of the certificates in --mirror-ca. */
export class MirrorCaExpiries implements ExpirySource {
  expiries: readonly Expiry[] = [];
  readonly #file: string;

  constructor(file: string) {
    this.#file = file;
  }

  async refresh(): Promise<void> {
    // The next connection reports a file that cannot be read.
    const pem = await loadCa(this.#file).catch(() => null);
    if (pem !== null) this.expiries = authorityExpiries(certificatesIn(pem), this.#file);
  }
}

async function loadCa(file: string): Promise<string> {
  let text: string;
  try {
    text = decodeAsciiFormat(await readFile(file), file);
  } catch (error) {
    throw new Error(`--mirror-ca: can't read ${JSON.stringify(file)}: ${(error as Error).message}`, { cause: error });
  }
  try {
    // TLS itself takes any text, and would then trust nobody.
    void new X509Certificate(text);
  } catch (error) {
    throw new Error(`--mirror-ca: ${file} does not contain a certificate in PEM format`, { cause: error });
  }
  return text;
}
