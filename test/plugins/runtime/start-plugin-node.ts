import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { request, type IncomingHttpHeaders } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { PluginJson, PluginsJson } from '../../../src/base/plugin-json.ts';
import { CairnClient } from '../../../src/client/index.ts';
import { until } from '../../integration/data-directory.ts';
import { keepAliveAgent } from '../../integration/http-call.ts';
import { startServer, type ServerProcess } from '../../integration/server-process.ts';

/** The members of a plugin in the configuration file. `source` is the text of a module, instead of `module`. */
export interface TestPlugin {
  readonly source?: string;
  readonly module?: string;
  readonly options?: Readonly<Record<string, unknown>>;
  readonly 'token-file'?: string;
  readonly 'memory-mb'?: number;
}

export interface PluginNodeOptions {
  readonly plugins: Readonly<Record<string, TestPlugin>>;
  readonly flags?: readonly string[];
  /** With CAIRN_TLS_CA in it, calls and clients use TLS. */
  readonly environment?: Readonly<Record<string, string>>;
  /** False: the caller waits, for example after it has made an admin. */
  readonly waits?: boolean;
}

export interface CallOptions {
  readonly token?: string;
  /** Default: application/octet-stream for bytes, else application/json. */
  readonly contentType?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

export interface PluginAnswer<Json = Record<string, unknown>> {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  /** It is undefined for an answer without a body. */
  readonly json: Json;
}

/** Bytes are sent as they are, and any other body as JSON. */
type Caller = <Json = Record<string, unknown>>(
  method: string,
  path: string,
  body?: unknown,
  options?: CallOptions,
) => Promise<PluginAnswer<Json>>;

export interface PluginNode extends ServerProcess {
  /** It holds the data directory `data`, the configuration file and the modules. */
  readonly directory: string;
  /** Calls a path below /api/v1/plugins, such as `/bank/transfer`. */
  readonly call: Caller;
  /** Calls any path of the HTTP port. */
  readonly http: Caller;
  plugins(token?: string): Promise<readonly PluginJson[]>;
  /** Fails at once, with the error, if a plugin has failed without ever running. */
  untilRunning(token?: string): Promise<void>;
  /** `close` closes it. */
  client(token?: string): CairnClient;
  /** Kills the node, and removes its directory. The processes of its plugins end by themselves. */
  close(): Promise<void>;
}

/** Starts a real node on free ports, and waits until its plugins run. */
export async function startPluginNode(options: PluginNodeOptions): Promise<PluginNode> {
  const { plugins, flags = [], environment = {}, waits = true } = options;
  const directory = mkdtempSync(join(tmpdir(), 'cairn-plugins-'));
  const remove = (): void => rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  const allFlags = ['--config', writeConfig(directory, plugins), ...flags];
  const server = await startServer(join(directory, 'data'), allFlags, environment).catch((error: unknown) => {
    remove();
    throw error;
  });
  const node = pluginNode(server, directory, environment['CAIRN_TLS_CA'], remove);
  try {
    if (waits) await node.untilRunning();
  } catch (error) {
    await node.close();
    throw error;
  }
  return node;
}

function writeConfig(directory: string, plugins: PluginNodeOptions['plugins']): string {
  const entries = Object.entries(plugins).map(([name, { source, ...members }]) => {
    if (source === undefined) return [name, members] as const;
    const module = join(directory, `${name}.mjs`);
    writeFileSync(module, source);
    return [name, { module, ...members }] as const;
  });
  const file = join(directory, 'cairn.yaml');
  // JSON is YAML.
  writeFileSync(file, JSON.stringify({ plugins: Object.fromEntries(entries) }));
  return file;
}

function pluginNode(
  server: ServerProcess,
  directory: string,
  caFile: string | undefined,
  remove: () => void,
): PluginNode {
  const ca = caFile === undefined ? undefined : readFileSync(caFile, 'utf8');
  const agent = ca === undefined ? keepAliveAgent() : new HttpsAgent({ ca, keepAlive: true, timeout: 4000 });
  const protocol = ca === undefined ? 'http:' : 'https:';
  const clients: CairnClient[] = [];

  const http: Caller = (method, path, body, { token, contentType, headers: others, signal } = {}) => {
    const isBytes = body instanceof Uint8Array;
    const type = contentType ?? (isBytes ? 'application/octet-stream' : 'application/json');
    const bytes = isBytes || body === undefined ? body : Buffer.from(JSON.stringify(body));
    const headers = {
      ...(bytes !== undefined && { 'content-type': type, 'content-length': bytes.length }),
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
      ...others,
    };
    return new Promise((resolve, reject) => {
      const target = { agent, protocol, host: server.host, port: server.httpPort, method, path, headers, signal };
      const sent = request(target, (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('error', reject);
        response.on('end', () => {
          const text = Buffer.concat(chunks).toString();
          const isJson = text !== '' && response.headers['content-type']?.includes('json') === true;
          const json = (isJson ? JSON.parse(text) : undefined) as never;
          resolve({ status: response.statusCode ?? 0, headers: response.headers, text, json });
        });
      });
      sent.on('error', reject);
      sent.end(bytes);
    });
  };
  const status = (token?: string): Promise<PluginAnswer<PluginsJson>> =>
    http('GET', '/api/v1/plugins', undefined, token === undefined ? {} : { token });

  return {
    ...server,
    directory,
    http,
    call: (method, path, body, options) => http(method, `/api/v1/plugins${path}`, body, options),
    async plugins(token) {
      const answer = await status(token);
      assert.equal(answer.status, 200, answer.text);
      return answer.json.items;
    },
    untilRunning: (token) =>
      until('the plugins run', async () => {
        const answer = await status(token);
        if (answer.status === 503) return false;
        assert.equal(answer.status, 200, answer.text);
        const { items } = answer.json;
        const broken = items.find((each) => each.state === 'failed' && each.restarts > 1 && each.routes.length === 0);
        assert.equal(broken?.error, undefined);
        return items.every(({ state }) => state === 'running');
      }),
    client(token = '') {
      const endpoints = [`${server.host}:${server.clientPort}`];
      clients.push(new CairnClient({ endpoints, token, ...(ca !== undefined && { tls: { ca } }) }));
      return clients.at(-1)!;
    },
    async close() {
      agent.destroy();
      await Promise.all(clients.map((client) => client.close()));
      await server.stop('SIGKILL');
      remove();
    },
  };
}
