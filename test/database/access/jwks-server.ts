import { generateKeyPairSync, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { TestContext } from 'node:test';
import { afterwards } from '../../integration/data-directory.ts';
import { AUDIENCE, ISSUER, made } from './strange-tokens.ts';

/** A key of an identity provider. */
export class IssuerKey {
  readonly id: string;
  readonly #pair = generateKeyPairSync('ed25519');

  constructor(id: string) {
    this.id = id;
  }

  get jwk(): object {
    return { ...this.#pair.publicKey.export({ format: 'jwk' }), kid: this.id };
  }

  /** Without `exp` in `claims`, it expires in 2100. */
  token(claims: object): string {
    const all = { iss: ISSUER, aud: AUDIENCE, sub: 'zoe', exp: Date.UTC(2100) / 1000, ...claims };
    return made({ alg: 'EdDSA', kid: this.id }, all, (text) => sign(null, text, this.#pair.privateKey));
  }
}

export interface JwksServer {
  readonly url: string;
  /** Tests change these two. */
  status: number;
  body: unknown;
  requests: number;
}

/** Where an identity provider publishes its keys. */
export async function startJwksServer(t: TestContext, ...keys: readonly IssuerKey[]): Promise<JwksServer> {
  const state = { status: 200, body: { keys: keys.map(({ jwk }) => jwk) }, requests: 0 };
  const server = createServer((_, response) => {
    state.requests++;
    response.writeHead(state.status).end(JSON.stringify(state.body));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  afterwards(t, () => {
    server.closeAllConnections();
    server.close();
  });
  return Object.assign(state, { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/keys` });
}
