import { Agent } from 'node:http';
import type { TestContext } from 'node:test';
import { FarLink } from '../../bench/runner/far-link.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { call, type Answer } from './http-call.ts';
import { startServer, type ServerProcess } from './server-process.ts';

/** A real node that is killed when its test ends. It keeps its data over a restart, but not its ports. */
export class SingleNode {
  readonly dataDir: string;
  /** Sent with each call. */
  token = '';
  /** Of each start. */
  flags: readonly string[];
  readonly #agent: Agent;
  #server: ServerProcess | null = null;

  /** A node with TLS needs an `agent` that trusts it. */
  constructor(t: TestContext, flags: readonly string[], agent = new Agent()) {
    this.dataDir = temporaryDirectory(t);
    this.flags = flags;
    this.#agent = agent;
    afterwards(t, () => this.kill());
  }

  get server(): ServerProcess {
    return this.#server!;
  }

  /** For `CairnClient`, `--endpoints` and `--mirror-from`. */
  get endpoint(): string {
    return `127.0.0.1:${this.server.clientPort}`;
  }

  /** Resolves when its ports answer. `moreFlags` override those of the constructor. */
  async start(moreFlags: readonly string[] = []): Promise<this> {
    this.#server = await startServer(this.dataDir, [...this.flags, ...moreFlags]);
    return this;
  }

  async ready(): Promise<this> {
    await until('the node is ready', async () => (await this.manage('GET', '/readyz')).status === 200);
    return this;
  }

  async kill(): Promise<void> {
    await this.#server?.stop('SIGKILL');
  }

  /** A call of the HTTP port. `path` follows `/api/v1/`. */
  api(method: string, path: string, body?: unknown, token = this.token): Promise<Answer> {
    return this.#call(this.server.httpPort, method, `/api/v1/${path}`, body, token);
  }

  /** A call of the management port. */
  manage(method: string, path: string, body?: unknown, token = this.token): Promise<Answer> {
    return this.#call(this.server.managementPort, method, path, body, token);
  }

  #call(port: number, method: string, path: string, body: unknown, token: string): Promise<Answer> {
    return call(this.#agent, port, method, path, body === undefined ? body : JSON.stringify(body), '127.0.0.1', token);
  }
}

export interface SourceAndEdge {
  readonly source: SingleNode;
  readonly edge: SingleNode;
  /** The edge reaches the source only through it. After a restart of the source, set its `targetPort`. */
  readonly link: FarLink;
}

/** Resolves when both are ready, so the edge has its first copy. With `--standby NAME` it is a standby. */
export async function startSourceAndEdge(
  t: TestContext,
  edgeFlags: readonly string[] = [],
  sourceFlags: readonly string[] = [],
): Promise<SourceAndEdge> {
  const source = await new SingleNode(t, ['--partitions', '4', ...sourceFlags]).start();
  const link = await FarLink.open(source.server.clientPort);
  afterwards(t, () => link.close());
  const edge = await new SingleNode(t, ['--mirror-from', link.address, ...edgeFlags]).start();
  await Promise.all([source.ready(), edge.ready()]);
  return { source, edge, link };
}
