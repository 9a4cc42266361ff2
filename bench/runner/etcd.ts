import path from 'node:path';
import { Prng } from '../../sim/prng.ts';
import { compiled } from './c-program.ts';
import { Child, isInstalled, runTool } from './child.ts';
import { etcdTxn, type Item } from './etcd-requests.ts';
import { localPort } from './loopback.ts';
import { replayAll, RequestSequence, type Request, type Target } from './replay.ts';
import { Unavailable } from './row.ts';

/** etcd takes at most 128 operations in a transaction. */
const PUTS_PER_TRANSACTION = 100;
const FILL_CONNECTIONS = 8;
/** The default of 2 GiB is too small for the large store. */
const QUOTA_BYTES = 8 * 2 ** 30;
/** A large store rebuilds its index at a restart. */
const READY_TIMEOUT_MS = 300_000;

interface Member {
  readonly name: string;
  readonly client: string;
  readonly peer: string;
}

/** A cluster of etcd. Its leader gets all requests, over gRPC. */
export class Etcd {
  readonly #folder: string;
  readonly #members: readonly Member[];
  readonly #seeds = new Prng(1);
  #children: readonly Child[] = [];
  #leaderPort = 0;

  private constructor(folder: string, members: readonly Member[]) {
    this.#folder = folder;
    this.#members = members;
  }

  get endpoints(): string[] {
    return this.#members.map(({ client }) => `http://${client}`);
  }

  get leader(): Target {
    const cpuMs = (): number => this.#children.reduce((sum, child) => sum + child.cpuMs(), 0);
    return { protocol: 'grpc', port: this.#leaderPort, cpuMs };
  }

  get leaderProcess(): Child {
    return this.#children[this.#members.findIndex(({ client }) => client.endsWith(`:${this.#leaderPort}`))]!;
  }

  static async version(): Promise<string> {
    return /etcd Version: (\S+)/.exec(await runTool('etcd', ['--version']))![1]!;
  }

  /** Throws Unavailable when a tool is not installed. */
  static async start(folder: string, nodes = 3): Promise<Etcd> {
    for (const tool of ['etcd', 'etcdctl']) {
      if (!isInstalled(tool)) throw new Unavailable(`${tool} is not installed (Debian: etcd-server etcd-client)`);
    }
    compiled('replay');
    const firstPort = await localPort(nodes * 2);
    const members = Array.from({ length: nodes }, (_, i) => ({
      name: `n${i + 1}`,
      client: `127.0.0.1:${firstPort + 2 * i}`,
      peer: `http://127.0.0.1:${firstPort + 2 * i + 1}`,
    }));
    const etcd = new Etcd(folder, members);
    await etcd.#launch();
    return etcd;
  }

  /**
   * Call this after many writes. etcd 3.4 copies a buffer for each read (etcd-io/etcd#12933), and the buffer keeps the
   * size that the writes have given it. Reads are then far slower than after a restart. The leader may change.
   */
  async restart(): Promise<void> {
    // After SIGKILL, replaying the last writes would enlarge the buffer again.
    for (const child of this.#children) await child.stop();
    await this.#launch();
  }

  async #launch(): Promise<void> {
    const members = this.#members;
    const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(',');
    this.#children = members.map(({ name, client, peer }) => {
      return new Child(`etcd ${name}`, 'etcd', [
        ...['--name', name, '--data-dir', path.join(this.#folder, `etcd-${name}`)],
        ...['--listen-client-urls', `http://${client}`, '--advertise-client-urls', `http://${client}`],
        ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
        ...['--initial-cluster', cluster, '--initial-cluster-state', 'new'],
        ...['--quota-backend-bytes', String(QUOTA_BYTES)],
      ]);
    });
    const findReady = (line: string): true | null => (line.includes('ready to serve client requests') ? true : null);
    await Promise.all(this.#children.map((child) => child.line(findReady, READY_TIMEOUT_MS)));
    this.#leaderPort = await leaderPort(members.map(({ client }) => client));
  }

  /** Random requests over `clients` connections, with `streams` requests in flight on each. */
  requests(next: (prng: Prng) => Request, clients: number, streams = 1): RequestSequence {
    const prng = this.#seeds.fork();
    return new RequestSequence(this.leader, () => next(prng), clients, streams);
  }

  async fill(items: readonly Item[]): Promise<void> {
    await putAll(this.leader, items);
    await this.restart();
  }

  async stop(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.stop('SIGKILL')));
  }
}

/** Stores the items through etcd's API, in transactions. */
export async function putAll(target: Target, items: readonly Item[]): Promise<void> {
  const requests = Array.from({ length: Math.ceil(items.length / PUTS_PER_TRANSACTION) }, (_, i) =>
    etcdTxn(items.slice(i * PUTS_PER_TRANSACTION, (i + 1) * PUTS_PER_TRANSACTION)),
  );
  await replayAll(target, requests, FILL_CONNECTIONS);
}

interface EndpointStatus {
  readonly Endpoint: string;
  readonly Status: { readonly leader: number; readonly header: { readonly member_id: number } };
}

async function leaderPort(endpoints: readonly string[]): Promise<number> {
  const args = ['--endpoints', endpoints.join(','), 'endpoint', 'status', '-w', 'json'];
  const statuses = JSON.parse(await runTool('etcdctl', args, { ETCDCTL_API: '3' })) as EndpointStatus[];
  const leader = statuses.find(({ Status }) => Status.leader === Status.header.member_id);
  if (leader === undefined) throw new Error('expected a leader among the etcd nodes, found none');
  return Number(leader.Endpoint.split(':')[1]);
}
