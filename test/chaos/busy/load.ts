import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { request, type Agent } from 'node:http';
import { join } from 'node:path';
import { Cluster } from '../../integration/cluster-processes.ts';
import { until } from '../../integration/data-directory.ts';
import { keepAliveAgent } from '../../integration/http-call.ts';
import { REQUESTS, userKey, type SmallRequest } from './requests.ts';

export interface BusyOptions {
  readonly nodes: number;
  readonly connections: number;
  readonly partitions: number;
  readonly requestTimeout: string;
}

export interface RouteResult {
  requests: number;
  slowestMs: number;
  readonly errors: string[];
}

const PLUGIN = `export default (plugin) => {
  plugin.route('GET', '/keys/:key', async ({ cairn, params }) => ({ found: Boolean(await cairn.get(params.key)) }));
};`;

/** Real nodes, and many connections. All connections go to the first node, because the limits apply to each node. */
export class BusyCluster {
  readonly #cluster: Cluster;
  readonly #agents: readonly Agent[];

  private constructor(cluster: Cluster, connections: number) {
    this.#cluster = cluster;
    this.#agents = Array.from({ length: connections }, () => keepAliveAgent(1));
  }

  static async start(directory: string, { nodes, connections, ...options }: BusyOptions): Promise<BusyCluster> {
    const members = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
    const plugin = join(directory, 'lookup.mjs');
    writeFileSync(plugin, PLUGIN);
    const cluster = await Cluster.start(directory, { ...options, members, started: [], memtableSizeMb: 32 });
    await Promise.all(
      members.map((name) => cluster.startNode(name, name === 'n1' ? { CAIRN_PLUGINS: `lookup=${plugin}` } : {})),
    );
    return new BusyCluster(cluster, connections);
  }

  /** Stores a key for each connection, and waits for the index and the plugin. */
  async prepare(): Promise<void> {
    const cluster = this.#cluster;
    await cluster.whole();
    const users = JSON.stringify(Object.fromEntries(this.#agents.map((_, id) => [userKey(id), { id }])));
    const stored = await cluster.call('n1', 'POST', '/api/v1/kv/batch', users);
    assert.equal(stored.status, 200, stored.body);
    await until('the index is ready', async () => {
      const { body } = await cluster.call('n1', 'PUT', '/api/v1/indexes/by-id', '{"prefix":"user:","fields":["id"]}');
      return body.includes('"ready"');
    });
    await until('the plugin runs', async () =>
      (await cluster.read('n1', '/api/v1/plugins')).body.includes('"running"'),
    );
  }

  /** Each connection sends the request `rounds` times, without pauses or retries. */
  async repeat(route: string, rounds: number): Promise<RouteResult> {
    const result: RouteResult = { requests: 0, slowestMs: 0, errors: [] };
    const connections = this.#agents.map(async (agent, id) => {
      for (let round = 0; round < rounds; round++) {
        const sentMs = performance.now();
        await this.#send(agent, REQUESTS[route]!(id, round)).catch((error: Error) => result.errors.push(error.message));
        result.requests++;
        result.slowestMs = Math.max(result.slowestMs, performance.now() - sentMs);
      }
    });
    await Promise.all(connections);
    return result;
  }

  stop(): Promise<void> {
    for (const agent of this.#agents) agent.destroy();
    return this.#cluster.stopAll();
  }

  /** Rejects unless the status is 200. */
  #send(agent: Agent, { method, path, body, headers, isEndless }: SmallRequest): Promise<void> {
    const { host, servers } = this.#cluster;
    const target = { agent, host, port: servers.get('n1')!.httpPort, method, path: `/api/v1${path}`, headers };
    return new Promise((resolve, reject) => {
      const sent = request(target, (response) => {
        const isOk = response.statusCode === 200;
        let text = '';
        response.on('data', (chunk: Buffer) => (text += chunk.toString())).on('error', reject);
        response.on('end', () => (isOk ? resolve() : reject(new Error(`${response.statusCode} ${text}`))));
        if (!isOk || isEndless !== true) return;
        resolve();
        sent.destroy();
      });
      sent.on('error', reject).end(JSON.stringify(body));
    });
  }
}
