import assert from 'node:assert/strict';
import type { Agent } from 'node:http';
import { join } from 'node:path';
import { Loopback } from '../../bench/runner/loopback.ts';
import { TIMEOUT_MS } from './data-directory.ts';
import { call, keepAliveAgent } from './http-call.ts';
import { keyOfEachPartition } from './partition-keys.ts';
import { startServer, type ServerProcess } from './server-process.ts';

export const NODES = ['n1', 'n2', 'n3'];

/**
 * Enough that each of three nodes leads some. Elections, heartbeats and `whole` cost CPU time for each
 * partition.
 */
export const FEW_PARTITIONS = 16;

export interface ClusterOptions {
  /** Default: NODES. */
  readonly members?: readonly string[];
  /** The members that `start` starts. Default: all. */
  readonly started?: readonly string[];
  /** Default: FEW_PARTITIONS. */
  readonly partitions?: number;
  /** The default is so long that a busy machine does not reach it. */
  readonly requestTimeout?: string;
  /** Default: 1, so that little data reaches the tables. */
  readonly memtableSizeMb?: number;
  /** For the nodes that `start` starts. */
  readonly environment?: Readonly<Record<string, string>>;
  /** The zone of each node that has one. */
  readonly zones?: Readonly<Record<string, string>>;
}

/** Real nodes in directories of their own, three unless told. */
export class Cluster {
  readonly servers = new Map<string, ServerProcess>();
  readonly agent = keepAliveAgent();
  /** For nodes with TLS. */
  secureAgent: Agent | null = null;
  readonly names: readonly string[];
  readonly partitions: number;
  readonly #directory: string;
  readonly #host: string;
  readonly #firstPort: number;
  readonly #requestTimeout: string;
  readonly #memtableSizeMb: number;
  readonly #zones: Readonly<Record<string, string>>;

  private constructor(directory: string, host: string, firstPort: number, options: ClusterOptions) {
    this.names = options.members ?? NODES;
    this.partitions = options.partitions ?? FEW_PARTITIONS;
    this.#directory = directory;
    this.#host = host;
    this.#firstPort = firstPort;
    this.#requestTimeout = options.requestTimeout ?? '30s';
    this.#memtableSizeMb = options.memtableSizeMb ?? 1;
    this.#zones = options.zones ?? {};
  }

  static async start(directory: string, options: ClusterOptions = {}): Promise<Cluster> {
    const { members = NODES, started = members } = options;
    const loopback = await Loopback.claim();
    const cluster = new Cluster(directory, loopback.host, await loopback.port(2 * members.length), options);
    await Promise.all(started.map((name) => cluster.startNode(name, options.environment)));
    return cluster;
  }

  get host(): string {
    return this.#host;
  }

  get members(): string {
    return this.names.map((name) => `${name}=${this.#host}:${this.#peerPort(name)}`).join(',');
  }

  flags(name: string): string[] {
    const peerPort = String(this.#peerPort(name));
    const settings = ['--partitions', String(this.partitions), '--request-timeout', this.#requestTimeout];
    const zone = this.#zones[name];
    if (zone !== undefined) settings.push('--zone', zone);
    return ['--node-id', name, '--peer-port', peerPort, '--cluster', this.members, ...settings];
  }

  directory(name: string): string {
    return join(this.#directory, name);
  }

  async startNode(name: string, environment: Readonly<Record<string, string>> = {}): Promise<void> {
    // A node whose client port has changed tells the cluster before it logs "listening". Without a
    // majority that takes the whole request timeout.
    const clientPort = String(this.#peerPort(name) + this.names.length);
    const flags = [
      ...this.flags(name),
      '--client-port',
      clientPort,
      '--memtable-size-mb',
      String(this.#memtableSizeMb),
    ];
    this.servers.set(name, await startServer(this.directory(name), flags, environment, this.#host));
  }

  async stopNode(name: string, signal: NodeJS.Signals): Promise<number | null> {
    const server = this.servers.get(name)!;
    this.servers.delete(name);
    return server.stop(signal);
  }

  async stopAll(): Promise<void> {
    this.agent.destroy();
    this.secureAgent?.destroy();
    await Promise.all([...this.servers.keys()].map((name) => this.stopNode(name, 'SIGKILL')));
  }

  call(name: string, method: string, path: string, body?: string): ReturnType<typeof call> {
    const { httpPort, lines } = this.servers.get(name)!;
    const isSecure = lines.some((line) => line.includes('"https://'));
    return call(isSecure ? this.secureAgent! : this.agent, httpPort, method, path, body, this.#host);
  }

  /** Asks the management port. */
  manage(name: string, path: string): ReturnType<typeof call> {
    return call(this.agent, this.servers.get(name)!.managementPort, 'GET', path, undefined, this.#host);
  }

  /** Where a CairnClient finds the node. */
  endpoint(name: string): string {
    return `${this.#host}:${this.servers.get(name)!.clientPort}`;
  }

  /** Asks again while there is no leader: on a busy machine one may be lost at any time. */
  async read(name: string, path: string): ReturnType<typeof call> {
    const started = performance.now();
    for (;;) {
      const answer = await this.call(name, 'GET', path);
      if (answer.status !== 503 || performance.now() - started > TIMEOUT_MS) return answer;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  /** How long it took until writes through each running node succeed again, in all partitions. */
  async whole(): Promise<number> {
    const started = performance.now();
    const keys = keyOfEachPartition('probe:', this.partitions);
    await Promise.all([...this.servers.keys()].flatMap((name) => keys.map((key) => this.#probe(name, key, started))));
    return performance.now() - started;
  }

  #peerPort(name: string): number {
    return this.#firstPort + this.names.indexOf(name);
  }

  async #probe(name: string, key: string, started: number): Promise<void> {
    for (;;) {
      const answer = await this.call(name, 'PUT', `/api/v1/kv/${key}`, '{"value":0}').catch(() => null);
      if (answer?.status === 200) return;
      const found = answer === null ? 'no answer' : answer.body;
      assert.ok(
        performance.now() - started < TIMEOUT_MS,
        `Rule recovery-within-5-s: a majority that can talk recovers; found ${found}`,
      );
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
}
