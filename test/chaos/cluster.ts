import { mkdirSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import type { ClusterStatus } from '../../src/base/cluster-json.ts';
import { NodeProcess } from './node-process.ts';
import { sleep } from './system.ts';
import { ChaosViolation } from './violation.ts';

/** Where a node is and how it is started. Its ports stay when it is started again. */
export interface NodePlace {
  readonly name: string;
  readonly host: string;
  readonly httpPort: number;
  readonly clientPort: number;
  readonly managementPort: number;
  readonly etcdPort: number;
  /** Where it listens for peers, and where they reach it. */
  readonly peerPort: number;
  readonly reachedAt: string;
  /** In front of its command line. */
  readonly prefix: readonly string[];
}

/**
 * Small files, so that flushes, compactions and new segments come all the time. Short times, so
 * that faults have an effect.
 */
const FLAGS = {
  'memtable-size-mb': '1',
  'block-cache-size-mb': '8',
  'log-segment-size-mb': '18',
  'history-window': '1m',
  'request-timeout': '3s',
  workers: '1',
};
const STATUS_LIMIT_MS = 2000;
const LEADERS_LIMIT_MS = 60_000;
const COMPACT_LIMIT_MS = 60_000;

/** What a cluster begins with. */
export interface Beginning {
  readonly directory: string;
  readonly places: readonly NodePlace[];
  /** 0 starts the nodes without `--partitions`, so that the cluster splits as it grows. */
  readonly partitions: number;
  /** The node that the others join later. Null if all nodes begin together. */
  readonly first: string | null;
}

/** Real nodes, each a process. */
export class Cluster {
  readonly directory: string;
  readonly places: ReadonlyMap<string, NodePlace>;
  readonly partitions: number;
  /** A bug that the nodes are to have. */
  mutation: string | null = null;
  /** The zone with which each node starts from now on. */
  readonly zones = new Map<string, string>();
  /** Further flags with which each node starts from now on. They override the usual ones. */
  flags: readonly string[] = [];
  /** Further variables with which each node starts from now on. */
  readonly environments = new Map<string, Readonly<Record<string, string>>>();
  /** Whether the nodes open their etcd ports. */
  servesEtcd = false;
  /** Rejects with a node's last lines when it ends by itself. */
  readonly crashed: Promise<never>;
  #onCrash: (violation: ChaosViolation) => void = () => undefined;
  readonly #running = new Map<string, NodeProcess>();
  /** The nodes that belong to it, and the flags by which each finds the others. */
  readonly #members: Map<string, readonly string[]>;

  constructor({ directory, places, partitions, first }: Beginning) {
    this.partitions = partitions;
    this.directory = directory;
    this.crashed = new Promise((_, reject) => (this.#onCrash = reject));
    this.crashed.catch(() => undefined);
    this.places = new Map(places.map((place) => [place.name, place]));
    const founding = partitions === 0 ? [] : ['--partitions', String(partitions)];
    const together = [...founding, '--cluster', places.map(({ name, reachedAt }) => `${name}=${reachedAt}`).join(',')];
    this.#members = new Map(first === null ? places.map(({ name }) => [name, together]) : [[first, founding]]);
  }

  /** The nodes that belong to the cluster now. */
  get names(): string[] {
    return [...this.#members.keys()];
  }

  others(name: string): string[] {
    return this.names.filter((other) => other !== name);
  }

  dataDirectory(name: string): string {
    return join(this.directory, name);
  }

  async startAll(): Promise<void> {
    await Promise.all(this.names.map((name) => this.start(name)));
  }

  /** Starts a new node, which joins the cluster through another one. */
  async join(name: string, through: string): Promise<void> {
    this.#members.set(name, ['--join', this.places.get(through)!.reachedAt]);
    await this.start(name);
  }

  /** Asks for a node's removal. From now on it may end by itself, and `names` does not have it. */
  async remove(name: string, through: string): Promise<void> {
    const answer = await this.#manage(through, 'DELETE', `/api/v1/cluster/nodes/${name}`);
    if (answer === null) throw new ChaosViolation(`${through} does not take the removal of ${name}`);
    this.#members.delete(name);
  }

  /** False if the node does not accept the request. */
  async split(partitions: number, through: string): Promise<boolean> {
    return (await this.#manage(through, 'POST', '/api/v1/cluster/split', STATUS_LIMIT_MS, { partitions })) !== null;
  }

  /** Resolves when the process has ended, by itself or not. */
  async ended(name: string): Promise<void> {
    await this.#running.get(name)?.ended;
  }

  /**
   * Resolves when the node is ready to take requests. Rejects with its last lines if it ends
   * before.
   */
  async start(name: string): Promise<void> {
    const { prefix } = this.places.get(name)!;
    mkdirSync(this.dataDirectory(name), { recursive: true });
    const node = new NodeProcess({
      prefix,
      environment: {
        ...this.environments.get(name),
        ...(this.mutation !== null && { CAIRN_CHAOS_MUTATION: this.mutation }),
      },
      flags: this.#flags(name),
      logFile: join(this.directory, `${name}.log`),
    });
    this.#running.set(name, node);
    void node.ended.then(() => {
      // A node that ends during its start is left to the caller of `start`.
      if (this.#running.get(name) === node) this.#running.delete(name);
      else return;
      void node.listening.then(
        () =>
          this.#members.has(name) && this.#onCrash(new ChaosViolation(`${name} ended by itself:\n${node.lastLines}`)),
        () => undefined,
      );
    });
    await node.listening;
  }

  /** Resolves when it is gone. */
  async kill(name: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const node = this.#running.get(name);
    if (node === undefined) return;
    this.#running.delete(name);
    node.signal(signal);
    await node.ended;
  }

  async killAll(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((name) => this.kill(name)));
  }

  stop(name: string): void {
    this.#running.get(name)?.signal('SIGSTOP');
  }

  continue(name: string): void {
    this.#running.get(name)?.signal('SIGCONT');
  }

  isRunning(name: string): boolean {
    return this.#running.has(name);
  }

  /**
   * The leader of each partition, according to the first node that knows all of them. Waits for one
   * that does.
   */
  async leaders(): Promise<Map<number, string>> {
    for (const endMs = performance.now() + LEADERS_LIMIT_MS; performance.now() < endMs; await sleep(50)) {
      for (const name of this.names) {
        const status = await this.status(name);
        const led = status?.partitions.filter(({ leader }) => leader !== null) ?? [];
        if (status !== null && led.length === status.partitions.length && led.length > 0) {
          return new Map(led.map(({ partition, leader }) => [partition, leader!]));
        }
      }
    }
    throw new ChaosViolation(
      `Rule recovery-within-5-s: no node knows a leader of each partition for ${LEADERS_LIMIT_MS} ms`,
    );
  }

  async isCaughtUp(name: string): Promise<boolean> {
    return (await this.#manage(name, 'GET', '/readyz?caughtUp', STATUS_LIMIT_MS)) !== null;
  }

  /** False if the node does not take it now. */
  async setLeaderZone(zone: string, through: string): Promise<boolean> {
    return (await this.#manage(through, 'PUT', '/api/v1/cluster/leader-zone', STATUS_LIMIT_MS, { zone })) !== null;
  }

  /** Brings everything in memory into tables. */
  async compact(name: string): Promise<void> {
    const answer = await this.#manage(name, 'POST', '/api/v1/compact');
    if (answer === null) throw new Error(`${name} does not compact`);
  }

  async beginVerification(name: string): Promise<void> {
    const answer = await this.#manage(name, 'POST', `/api/v1/cluster/nodes/${name}/verify`);
    if (answer === null) throw new Error(`${name} does not verify its tables`);
  }

  /** The sum of a metric over its labels. */
  async metric(name: string, metric: string): Promise<number> {
    const text = (await this.#manage(name, 'GET', '/metrics', STATUS_LIMIT_MS)) ?? '';
    const lines = text.split('\n').filter((line) => line.startsWith(`${metric} `) || line.startsWith(`${metric}{`));
    return lines.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' '))), 0);
  }

  /** The stage of the split in progress. Metrics are served even while other requests wait for the switch. */
  async splitStage(name: string): Promise<string | undefined> {
    const text = await this.#manage(name, 'GET', '/metrics', STATUS_LIMIT_MS);
    return /^cairn_split_stage\{.*stage="(\w+)".*\} 1$/m.exec(text ?? '')?.[1];
  }

  /** The cluster as this node sees it; null when it does not answer. */
  async status(name: string): Promise<ClusterStatus | null> {
    const text = await this.#manage(name, 'GET', '/api/v1/cluster', STATUS_LIMIT_MS);
    return text === null ? null : (JSON.parse(text) as ClusterStatus);
  }

  /** The body of an answer of the management port; null without a good one. */
  #manage(
    name: string,
    method: string,
    path: string,
    timeoutMs = COMPACT_LIMIT_MS,
    body?: object,
  ): Promise<string | null> {
    const { host, managementPort: port } = this.places.get(name)!;
    return new Promise((resolve) => {
      const sent = request({ host, port, path, method, timeout: timeoutMs, agent: false }, (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('error', () => resolve(null));
        response.on('end', () => resolve(response.statusCode! < 300 ? Buffer.concat(chunks).toString() : null));
      });
      sent.on('error', () => resolve(null));
      sent.on('timeout', () => sent.destroy(new Error('no answer')));
      if (body !== undefined) sent.setHeader('content-type', 'application/json');
      sent.end(JSON.stringify(body));
    });
  }

  #flags(name: string): string[] {
    const { host, httpPort, clientPort, managementPort, peerPort, etcdPort } = this.places.get(name)!;
    const flags = {
      ...FLAGS,
      'node-id': name,
      'data-dir': this.dataDirectory(name),
      host,
      'management-host': host,
      'http-port': String(httpPort),
      'client-port': String(clientPort),
      'management-port': String(managementPort),
      'peer-port': String(peerPort),
      ...(this.servesEtcd && { 'etcd-port': String(etcdPort) }),
      ...(this.zones.has(name) && { zone: this.zones.get(name)! }),
    };
    const usual = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, value]);
    return [...usual, ...this.#members.get(name)!, ...this.flags];
  }
}
