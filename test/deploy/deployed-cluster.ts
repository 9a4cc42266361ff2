import { Agent } from 'node:http';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { Loopback } from '../../bench/runner/loopback.ts';
import { afterwards, until } from '../integration/data-directory.ts';
import type { CertificateFolder } from '../integration/certificate-folder.ts';
import { call, type Answer } from '../integration/http-call.ts';
import { startServer, type ServerProcess } from '../integration/server-process.ts';
import type { NodeAddress } from './load-balancer.ts';

export const NODES = ['n1', 'n2', 'n3'] as const;
export type NodeName = (typeof NODES)[number];

interface NodePorts extends NodeAddress {
  readonly client: number;
  readonly peer: number;
}

/** Three real nodes that keep their ports over restarts, as those behind a load balancer do. */
export class DeployedCluster {
  readonly ports: ReadonlyMap<NodeName, NodePorts>;
  readonly #directory: string;
  readonly #environment: Readonly<Record<string, string>>;
  readonly #certificates: CertificateFolder | null;
  readonly #servers = new Map<NodeName, ServerProcess>();
  readonly #agent: Agent;

  private constructor(
    directory: string,
    ports: ReadonlyMap<NodeName, NodePorts>,
    environment: Readonly<Record<string, string>>,
    certificates: CertificateFolder | null,
  ) {
    this.#directory = directory;
    this.ports = ports;
    this.#environment = environment;
    this.#certificates = certificates;
    this.#agent = certificates?.agent() ?? new Agent();
  }

  /** Stopped when the test ends. Resolves when all nodes are ready. `certificates`: for nodes with TLS. */
  static async start(
    t: TestContext,
    directory: string,
    environment: Readonly<Record<string, string>> = {},
    certificates: CertificateFolder | null = null,
  ): Promise<DeployedCluster> {
    const loopback = await Loopback.claim();
    for (const name of certificates === null ? [] : NODES) {
      await certificates?.run('node', name, '--host', loopback.host);
    }
    const ports = new Map<NodeName, NodePorts>();
    for (const name of NODES) {
      const http = await loopback.port(4);
      ports.set(name, { host: loopback.host, http, management: http + 1, client: http + 2, peer: http + 3 });
    }
    const cluster = new DeployedCluster(directory, ports, environment, certificates);
    afterwards(t, () => Promise.all([...cluster.#servers.values()].map((server) => server.stop('SIGKILL'))));
    await Promise.all(NODES.map((name) => cluster.startNode(name)));
    return cluster;
  }

  async startNode(name: NodeName, variables: Readonly<Record<string, string>> = {}): Promise<void> {
    const { host, http, management, client, peer } = this.ports.get(name)!;
    const members = [...this.ports].map(([member, ports]) => `${member}=${ports.host}:${ports.peer}`).join(',');
    const flags = ['--node-id', name, '--cluster', members];
    const ports = ['--http-port', http, '--management-port', management, '--client-port', client, '--peer-port', peer];
    const environment = { ...this.#environment, ...this.#certificates?.of(name), ...variables };
    const server = await startServer(this.directoryOf(name), [...flags, ...ports.map(String)], environment, host);
    this.#servers.set(name, server);
    await until(`${name} is ready`, () => this.isReady(name));
  }

  directoryOf(name: NodeName): string {
    return join(this.#directory, name);
  }

  /** Resolves with the exit code. */
  stopNode(name: NodeName, signal: NodeJS.Signals): Promise<number | null> {
    return this.#servers.get(name)!.stop(signal);
  }

  /** Resolves with the exit code of a node that stops by itself. */
  exited(name: NodeName): Promise<number | null> {
    return this.#servers.get(name)!.exited;
  }

  async isReady(name: NodeName): Promise<boolean> {
    return (await this.#ask(name, '/readyz')).status === 200;
  }

  async metrics(name: NodeName): Promise<string> {
    return (await this.#ask(name, '/metrics')).body;
  }

  #ask(name: NodeName, path: string): Promise<Answer> {
    const { host, management } = this.ports.get(name)!;
    return call(this.#agent, management, 'GET', path, undefined, host);
  }
}
