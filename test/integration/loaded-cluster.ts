// Nodes in the process of the test, with authentication, and clients of all ports that never retry.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { EtcdClient } from '../../bench/runner/etcd-client.ts';
import { Loopback } from '../../bench/runner/loopback.ts';
import { SILENT_LOGGER, type Logger } from '../../src/base/logger.ts';
import { CairnClient } from '../../src/client/index.ts';
import type { RunningNode } from '../../src/main.ts';
import { connect } from '../server/api/etcd/etcd-node.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { call, keepAliveAgent, member, type Answer } from './http-call.ts';
import { startInProcess } from './node-in-process.ts';

const PASSWORD = 'correct horse';

export class LoadedCluster {
  readonly nodes: RunningNode[] = [];
  /** The warnings and errors that the nodes have logged since the load began. */
  readonly warnings: string[] = [];
  readonly host: string;
  token = '';
  readonly #t: TestContext;
  readonly #agent = keepAliveAgent();
  readonly #loops: Promise<void>[] = [];
  /** The finished rounds of each loop. */
  readonly #rounds: number[] = [];
  readonly #failures: unknown[] = [];
  #isLoaded = false;

  private constructor(t: TestContext, host: string) {
    this.#t = t;
    this.host = host;
  }

  /** The second node uses the built-in HTTP server. */
  static async start(t: TestContext, count: number, flags: readonly string[]): Promise<LoadedCluster> {
    const folder = temporaryDirectory(t);
    writeFileSync(join(folder, 'password'), PASSWORD);
    const loopback = await Loopback.claim();
    const { host } = loopback;
    const firstPort = await loopback.port(2 * count);
    const cluster = new LoadedCluster(t, host);
    const note = (fields: object, message: string): void => {
      // A busy machine makes requests slow.
      // A node that has reopened may refuse a slower node.
      if (!/slow request/.test(message) && !/split"/.test(JSON.stringify(fields)))
        cluster.warnings.push(`${message} ${JSON.stringify(fields)}`);
    };
    const logger: Logger = { ...SILENT_LOGGER, warn: note, error: note };
    const numbers = Array.from({ length: count }, (_, i) => i);
    const start = (i: number): Promise<RunningNode> =>
      startInProcess(
        join(folder, `n${i}`),
        [
          ...['--node-id', `n${i}`, '--host', host, '--management-host', host, '--etcd-port', '0'],
          ...['--peer-port', String(firstPort + i), '--client-port', String(firstPort + count + i)],
          ...['--cluster', numbers.map((n) => `n${n}=${host}:${firstPort + n}`).join()],
          ...['--request-timeout', '30s', '--shutdown-timeout', '500ms'],
          ...['--admin-password-file', join(folder, 'password')],
          ...(i === 1 ? ['--http-server', 'node'] : []),
          ...flags,
        ],
        logger,
      );
    cluster.nodes.push(...(await Promise.all(numbers.map(start))));
    afterwards(t, () => cluster.#stop());
    await until('all nodes are ready', () => cluster.nodes.every(({ isReady }) => isReady));
    const { managementPort } = cluster.nodes[0]!;
    const login = await cluster.ok(managementPort, 'POST', '/api/v1/auth/login', { user: 'admin', password: PASSWORD });
    cluster.token = String(member(login.body, 'token'));
    await cluster.ok(managementPort, 'PUT', '/api/v1/auth', { enabled: true });
    await cluster.ok(managementPort, 'POST', '/api/v1/etcd/enable');
    return cluster;
  }

  async ok(port: number, method: string, path: string, body?: object): Promise<Answer> {
    const answer = await call(this.#agent, port, method, path, body && JSON.stringify(body), this.host, this.token);
    assert.equal(answer.status, 200, `${method} ${path}: ${answer.body}`);
    return answer;
  }

  binaryClient({ clientPort }: RunningNode, maxAttempts = 1): CairnClient {
    const endpoints = [`${this.host}:${clientPort}`];
    const client = new CairnClient({ endpoints, token: this.token, maxAttempts, routing: false, deadlineMs: 60_000 });
    afterwards(this.#t, () => client.close());
    return client;
  }

  etcdClient({ etcdPort }: RunningNode): Promise<EtcdClient> {
    return connect(this.#t, `http://${this.host}:${etcdPort}`);
  }

  /** On each port of each node, a client writes new keys and reads them back. */
  async startLoad(): Promise<void> {
    this.#isLoaded = true;
    this.warnings.length = 0;
    for (const [i, node] of this.nodes.entries()) {
      this.#repeat((n) => this.#useHttp(node.httpPort, `http-${i}-${n}`));
      this.#repeat((n) => this.#useHttp(node.managementPort, `management-${i}-${n}`));
      this.#repeat(() => this.#probe(node.managementPort));
      const binary = this.binaryClient(node);
      this.#repeat((n) => useBinary(binary, `binary-${i}-${n}`));
      const etcd = await this.etcdClient(node);
      this.#repeat((n) => useEtcd(etcd, this.token, `etcd-${i}-${n}`));
    }
    await this.progress();
  }

  /** Resolves when each client has finished two more rounds. Rejects if a request has failed. */
  async progress(): Promise<void> {
    const before = [...this.#rounds];
    await until('all clients make progress', () => {
      if (this.#failures.length > 0) throw this.#failures[0];
      return this.#rounds.every((rounds, i) => rounds >= before[i]! + 2);
    });
  }

  async stopLoad(): Promise<void> {
    this.#isLoaded = false;
    await Promise.all(this.#loops);
    assert.deepEqual(this.#failures, []);
  }

  #repeat(round: (n: number) => Promise<void>): void {
    const index = this.#rounds.push(0) - 1;
    const loop = async (): Promise<void> => {
      while (this.#isLoaded) {
        await round(this.#rounds[index]!);
        this.#rounds[index]!++;
      }
    };
    this.#loops.push(loop().catch((error: unknown) => void this.#failures.push(error)));
  }

  async #useHttp(port: number, key: string): Promise<void> {
    await this.ok(port, 'PUT', `/api/v1/kv/${key}`, { value: key });
    assert.equal(member((await this.ok(port, 'GET', `/api/v1/kv/${key}`)).body, 'value'), key);
    assert.match((await this.ok(port, 'GET', `/api/v1/kv/range?prefix=${key}`)).body, new RegExp(key));
  }

  async #probe(port: number): Promise<void> {
    for (const path of ['/livez', '/readyz']) await this.ok(port, 'GET', path);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }

  async #stop(): Promise<void> {
    this.#isLoaded = false;
    this.#agent.destroy();
    await Promise.all(this.nodes.map((node) => node.stop()));
  }
}

async function useBinary(client: CairnClient, key: string): Promise<void> {
  await client.put(key, key, { ifAbsent: true });
  assert.equal((await client.get(key))?.value, key);
}

async function useEtcd(client: EtcdClient, token: string, name: string): Promise<void> {
  const [key, options] = [Buffer.from(name), { headers: { token } }];
  await client.call('Put', { key, value: key }, options);
  const { kvs } = await client.call('Range', { key }, options);
  assert.deepEqual(
    kvs.map(({ value, version }) => [Buffer.from(value).toString(), Number(version)]),
    [[name, 1]],
  );
}
