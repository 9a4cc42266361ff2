import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { FeedJson, FeedListJson } from '../../../src/base/feed-json.ts';
import { Cluster, NODES } from '../../integration/cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { call } from '../../integration/http-call.ts';
import type { ServerProcess } from '../../integration/server-process.ts';

const PARTITIONS = 4;
/** What an operator can ask a node about feeds and their surroundings. */
const PAGES = ['/api/v1/feeds', '/api/v1/cluster', '/api/v1/backup', '/api/v1/slow-requests', '/metrics'];

/** Three real nodes with a short history window. It keeps all that they have shown to an operator. */
export class FeedingCluster {
  readonly #cluster: Cluster;
  readonly #directory: string;
  readonly #allowed: readonly string[];
  /** Those that were killed too. */
  readonly #processes: ServerProcess[] = [];
  readonly #answers = new Set<string>();

  private constructor(cluster: Cluster, directory: string, allowed: readonly string[]) {
    this.#cluster = cluster;
    this.#directory = directory;
    this.#allowed = allowed;
  }

  static async start(t: TestContext, allowed: readonly string[]): Promise<FeedingCluster> {
    const directory = temporaryDirectory(t);
    const cluster = await Cluster.start(directory, { started: [], partitions: PARTITIONS });
    afterwards(t, () => cluster.stopAll());
    const feeding = new FeedingCluster(cluster, directory, allowed);
    await Promise.all(NODES.map((name) => feeding.startNode(name)));
    await cluster.whole();
    return feeding;
  }

  get endpoints(): string[] {
    return NODES.map((name) => this.#cluster.endpoint(name));
  }

  get auditLogs(): string[] {
    return NODES.map((name) => this.#auditLog(name));
  }

  /** All logs, and all answers of the management ports. */
  get shown(): string[] {
    return [...this.#answers, ...this.#processes.flatMap((each) => [...each.lines, each.errorOutput()])];
  }

  async startNode(name: string): Promise<void> {
    await this.#cluster.startNode(name, {
      CAIRN_FEED_ALLOW: this.#allowed.join(','),
      CAIRN_HISTORY_WINDOW: '1s',
      CAIRN_LOG_LEVEL: 'debug',
      CAIRN_AUDIT_LOG: this.#auditLog(name),
    });
    this.#processes.push(this.#cluster.servers.get(name)!);
  }

  async kill(name: string): Promise<void> {
    await this.#cluster.stopNode(name, 'SIGKILL');
  }

  /** Resolves with the node that delivers the feeds. */
  async owner(): Promise<string> {
    let owner = '';
    await until('a running node delivers the feeds', async () => {
      owner = (await this.#feeds())[0]?.node ?? '';
      return this.#cluster.servers.has(owner);
    });
    return owner;
  }

  async status(name: string): Promise<FeedJson> {
    return (await this.#feeds()).find((feed) => feed.name === name)!;
  }

  async store(path: string, body: object): Promise<void> {
    await this.#manage(this.#anyNode, 'PUT', path, JSON.stringify(body));
  }

  async resume(name: string): Promise<void> {
    await this.#manage(this.#anyNode, 'POST', `/api/v1/feeds/${name}/resume`, '{}');
  }

  /** Drops, on each running node, the old versions that nothing holds. */
  async compact(): Promise<void> {
    await Promise.all([...this.#cluster.servers.keys()].map((name) => this.#manage(name, 'POST', '/api/v1/compact')));
  }

  /** Asks each running node for all its pages. */
  async inspect(): Promise<void> {
    for (const name of this.#cluster.servers.keys()) for (const page of PAGES) await this.#manage(name, 'GET', page);
  }

  /** Whether no running node can read at this revision any more. */
  async hasDropped(revision: number): Promise<boolean> {
    const path = `/api/v1/kv/range?prefix=other&at=${revision}`;
    const answers = await Promise.all([...this.#cluster.servers.keys()].map((name) => this.#cluster.read(name, path)));
    return answers.every(({ status }) => status === 410);
  }

  get #anyNode(): string {
    return [...this.#cluster.servers.keys()][0]!;
  }

  #auditLog(name: string): string {
    return join(this.#directory, `${name}.audit`);
  }

  async #feeds(): Promise<readonly FeedJson[]> {
    return (JSON.parse(await this.#manage(this.#anyNode, 'GET', '/api/v1/feeds')) as FeedListJson).items;
  }

  /** Asks again while there is no leader: on a busy machine one may be lost at any time. */
  async #manage(name: string, method: string, path: string, body?: string): Promise<string> {
    const { agent, servers, host } = this.#cluster;
    let text = '';
    await until(`${method} ${path} is answered`, async () => {
      const answer = await call(agent, servers.get(name)!.managementPort, method, path, body, host).catch(() => null);
      if (answer === null) return false;
      this.#answers.add((text = answer.body));
      assert.ok(answer.status < 300 || answer.status >= 503, `${method} ${path}: ${answer.status} ${text}`);
      return answer.status < 300;
    });
    return text;
  }
}
