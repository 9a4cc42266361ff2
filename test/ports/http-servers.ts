import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tls from 'node:tls';
import {
  makeAuthority,
  makeNodeCertificate,
  type KeyAndCertificate,
} from '../../src/cli/commands/admin/make-certificate.ts';
import type { ServerCertificate } from '../../src/platform/http/http-options.ts';
import { NodeHttp } from '../../src/platform/http/node-http.ts';
import { UwsHttp } from '../../src/platform/http/uws-http.ts';
import { findUws } from '../../src/platform/http/uws-library.ts';
import type { Http } from '../../src/ports/http.ts';

export const AUTHORITY = await makeAuthority(1);

const folder = mkdtempSync(join(tmpdir(), 'cairn-http-'));
process.once('exit', () => rmSync(folder, { recursive: true, force: true }));

/** The certificate of all servers. A test may replace it. */
class TestCertificate implements ServerCertificate {
  readonly files = { certFile: join(folder, 'node.crt'), keyFile: join(folder, 'node.key') };
  credentials: KeyAndCertificate = { cert: '', key: '' };

  async replace(): Promise<void> {
    this.credentials = await makeNodeCertificate(AUTHORITY, 'n1', ['localhost'], 1);
    writeFileSync(this.files.certFile, this.credentials.cert);
    writeFileSync(this.files.keyFile, this.credentials.key);
  }
}

export const CERTIFICATE = new TestCertificate();
await CERTIFICATE.replace();

/** One implementation of the port, with or without TLS. */
export interface TestedServer {
  readonly name: string;
  readonly http: Http;
  readonly hasTls: boolean;
  readonly kind: 'node' | 'uws';
  /** Errors only close the socket. */
  connect(port: number, options?: { readonly host?: string; readonly shown?: KeyAndCertificate }): Promise<net.Socket>;
}

function tested(kind: TestedServer['kind'], name: string, http: Http, hasTls: boolean): TestedServer {
  return {
    name: hasTls ? `${name} with TLS` : name,
    http,
    hasTls,
    kind,
    async connect(port, { host = '127.0.0.1', shown } = {}) {
      const socket = hasTls
        ? tls.connect({ host, port, servername: 'localhost', ca: AUTHORITY.cert, ...shown })
        : net.connect({ host, port });
      await once(socket, hasTls ? 'secureConnect' : 'connect');
      return socket.setNoDelay(true).on('error', () => {});
    },
  };
}

const found = findUws();
const { library } = found;
/** The reason for skipping a test of uWebSockets.js, or false. */
export const WITHOUT_UWS = found.library === null && found.problem;

/** Without uWebSockets.js where it does not load. */
export const SERVERS: readonly TestedServer[] = [null, CERTIFICATE].flatMap((certificate) => {
  const hasTls = certificate !== null;
  const node = tested('node', 'node:net', new NodeHttp({ certificate }), hasTls);
  if (library === null) return [node];
  const uws = new UwsHttp(library.uws, { certificate });
  return [node, tested('uws', library.description, uws, hasTls)];
});
