import { Agent, request } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { CairnClient } from '../../../client/index.ts';
import { clientAccess, type ClientTlsOptions } from '../../connect/client-tls.ts';
import type { ConnectionOptions } from '../../connect/connection-options.ts';
import { NotServingError, UsageError } from '../../exit-code.ts';
import { currentToken, httpsTrust, NO_CLIENT_CERTIFICATE } from '../../connect/fetch-node.ts';
import type { AccessOptions } from '../../connect/token-option.ts';
import { errorMessage } from '../../../base/error-message.ts';

/** One connection that load goes through. */
export interface LoadTarget {
  get(key: string): Promise<void>;
  put(key: string, value: Uint8Array): Promise<void>;
  putMany(keys: readonly string[], value: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

export function binaryTargets(options: ConnectionOptions & { readonly connections: number }): LoadTarget[] {
  return Array.from({ length: options.connections }, () => {
    const client = new CairnClient({
      ...clientAccess(options),
      clientName: 'cairn-bench',
      deadlineMs: options.timeoutMs,
      maxAttempts: 1,
      routing: options.isMapped !== true,
    });
    return {
      async get(key) {
        await client.getRaw(key);
      },
      async put(key, value) {
        await client.putRaw(key, value, { contentType: 'application/json' });
      },
      async putMany(keys, value) {
        await client.batch(keys.map((put) => ({ put, bytes: value, contentType: 'application/json' })));
      },
      close: () => client.close(),
    };
  });
}

export function httpTargets(
  url: string,
  connections: number,
  { tlsCert, token, ...tls }: AccessOptions & ClientTlsOptions,
): LoadTarget[] {
  if (tlsCert !== undefined) throw new UsageError(`--tls-cert with --http: ${NO_CLIENT_CERTIFICATE}`);
  // A file read for each request would distort the measurement, so only a failure makes it read the token again.
  let bearer: string | undefined;
  const trust = httpsTrust(tls);
  if (!/^https?:\/\//.test(url) || !URL.canParse(url))
    throw new UsageError(`expected --http to be an address such as http://127.0.0.1:8080, found "${url}"`);
  return Array.from({ length: connections }, () => {
    const options = { keepAlive: true, maxSockets: 1 };
    const agent = url.startsWith('https:') ? new HttpsAgent({ ...options, ...trust }) : new Agent(options);
    const send = async (method: string, path: string, body: string | null): Promise<void> => {
      if (token === undefined) return exchange(agent, new URL(path, url), method, {}, body);
      const sent = (bearer ??= await currentToken(token));
      try {
        await exchange(agent, new URL(path, url), method, { authorization: `Bearer ${sent}` }, body);
      } catch (error) {
        bearer = await currentToken(token);
        if (bearer === sent) throw error;
        await send(method, path, body);
      }
    };
    const path = (key: string): string => `/api/v1/kv/${encodeURIComponent(key)}`;
    return {
      get: (key) => send('GET', path(key), null),
      put: (key, value) => send('PUT', path(key), `{"value":${Buffer.from(value).toString()}}`),
      putMany(keys, value) {
        const text = Buffer.from(value).toString();
        return send('POST', '/api/v1/kv/batch', `{${keys.map((key) => `${JSON.stringify(key)}:${text}`).join(',')}}`);
      },
      async close() {
        agent.destroy();
      },
    };
  });
}

function exchange(
  agent: Agent,
  url: URL,
  method: string,
  authorization: Readonly<Record<string, string>>,
  body: string | null,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const aboutBody =
      body === null ? {} : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) };
    const headers = { ...authorization, ...aboutBody };
    // With an agent for TLS it speaks TLS.
    const call = request(url, { agent, method, headers }, (response) => {
      response.on('error', reject);
      response.on('end', () => {
        if (response.statusCode === 200) resolve();
        else reject(new Error(`HTTP status ${response.statusCode}`));
      });
      response.resume();
    });
    call.on('error', (error) => reject(new NotServingError(`${url.origin}: ${errorMessage(error)}`)));
    call.end(body ?? undefined);
  });
}
