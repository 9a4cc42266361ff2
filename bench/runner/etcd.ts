import fs from 'node:fs';
import path from 'node:path';
import { Child, isInstalled, runTool } from './child.js';
import { localPort } from './loopback.js';
import { Unavailable } from './row.js';
import { percentile } from './statistics.js';

const KEY = 'user:00000005';
const VALUE_BYTES = 100;
const API = { ETCDCTL_API: '3' };
/** etcd takes at most 128 operations in a transaction. */
const PUTS_PER_TRANSACTION = 100;

/** A transaction that puts some keys. */
export interface EtcdTxn {
  readonly puts: number;
  /** Whether it first compares the revision of each key. That succeeds. */
  readonly compares: boolean;
}

/** A cluster of etcd. h2load sends one and the same request over gRPC to its leader. */
export class Etcd {
  readonly #children: readonly Child[];
  readonly #endpoints: readonly string[];
  readonly #folder: string;
  /** host:port. */
  #leader = '';

  private constructor(children: readonly Child[], endpoints: readonly string[], folder: string) {
    this.#children = children;
    this.#endpoints = endpoints;
    this.#folder = folder;
  }

  /** Throws Unavailable when a tool is not installed. */
  static async start(folder: string, nodes = 3): Promise<Etcd> {
    for (const tool of ['etcd', 'etcdctl', 'h2load']) {
      if (!isInstalled(tool))
        throw new Unavailable(`${tool} is not installed (Debian: etcd-server etcd-client nghttp2-client)`);
    }
    const firstPort = await localPort(nodes * 2);
    const members = Array.from({ length: nodes }, (_, i) => ({
      name: `n${i + 1}`,
      client: `127.0.0.1:${firstPort + 2 * i}`,
      peer: `http://127.0.0.1:${firstPort + 2 * i + 1}`,
    }));
    const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(',');
    const children = members.map(({ name, client, peer }) => {
      return new Child(`etcd ${name}`, 'etcd', [
        ...['--name', name, '--data-dir', path.join(folder, `etcd-${name}`)],
        ...['--listen-client-urls', `http://${client}`, '--advertise-client-urls', `http://${client}`],
        ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
        ...['--initial-cluster', cluster, '--initial-cluster-state', 'new'],
      ]);
    });
    await Promise.all(
      children.map((child) => child.line((line) => (/ready to serve client requests/.test(line) ? true : null))),
    );
    fs.writeFileSync(
      path.join(folder, 'Put'),
      grpcFrame(Buffer.concat([field(1, Buffer.from(KEY)), field(2, Buffer.alloc(VALUE_BYTES, 'x'))])),
    );
    fs.writeFileSync(path.join(folder, 'Range'), grpcFrame(field(1, Buffer.from(KEY))));
    const etcd = new Etcd(
      children,
      members.map(({ client }) => client),
      folder,
    );
    await etcd.#findLeader();
    await etcd.#load('Put', 1, 1, ['-n', '1']);
    return etcd;
  }

  /** Synced puts a second, over `clients` connections with `streams` requests under way on each. */
  putsPerSecond(clients: number, streams: number, seconds: number): Promise<number> {
    return this.#writesPerSecond('Put', clients, streams, seconds);
  }

  /** The same transaction again and again, with one under way for each client. */
  txnsPerSecond(txn: EtcdTxn, clients: number, seconds: number): Promise<number> {
    fs.writeFileSync(path.join(this.#folder, 'Txn'), grpcFrame(txnRequest(txn)));
    return this.#writesPerSecond('Txn', clients, 1, seconds);
  }

  async #writesPerSecond(call: 'Put' | 'Txn', clients: number, streams: number, seconds: number): Promise<number> {
    const before = await this.#revision();
    const { perSecond, succeeded } = await this.#load(call, clients, streams, ['-D', String(seconds)]);
    // h2load counts a gRPC error as a success, because its HTTP status is 200. The revision counts
    // the puts and transactions.
    const written = (await this.#revision()) - before;
    if (written < succeeded) throw new Error(`etcd ${call}: expected ${succeeded} writes, found ${written}`);
    return perSecond;
  }

  /** Linearizable reads a second. */
  async getsPerSecond(clients: number, streams: number, seconds: number): Promise<number> {
    return (await this.#load('Range', clients, streams, ['-D', String(seconds)])).perSecond;
  }

  /** Stores items in batches, over the JSON gateway. This is not measured. */
  async fill(items: readonly (readonly [key: string, value: string])[]): Promise<void> {
    const base64 = (text: string): string => Buffer.from(text).toString('base64');
    for (let first = 0; first < items.length; first += PUTS_PER_TRANSACTION) {
      const success = items.slice(first, first + PUTS_PER_TRANSACTION).map(([key, value]) => {
        return { requestPut: { key: base64(key), value: base64(value) } };
      });
      const request = { method: 'POST', body: JSON.stringify({ success }) };
      const answer = await fetch(`http://${this.#leader}/v3/kv/txn`, request);
      if (answer.status !== 200) throw new Error(`etcd txn: ${answer.status} ${await answer.text()}`);
      await answer.arrayBuffer();
    }
  }

  /**
   * Linearizable ranges of all keys in [start, end) a second. There is no limit in the request,
   * because etcd counts all keys up to `end` in any case.
   */
  async rangesPerSecond(start: string, end: string, clients: number, seconds: number): Promise<number> {
    const range = Buffer.concat([field(1, Buffer.from(start)), field(2, Buffer.from(end))]);
    fs.writeFileSync(path.join(this.#folder, 'Range'), grpcFrame(range));
    return (await this.#load('Range', clients, 1, ['-D', String(seconds)])).perSecond;
  }

  /** The time in microseconds of transactions that run one after the other. */
  async txnUs(txn: EtcdTxn, seconds: number): Promise<{ readonly p50: number; readonly p99: number }> {
    fs.writeFileSync(path.join(this.#folder, 'Txn'), grpcFrame(txnRequest(txn)));
    const log = path.join(this.#folder, 'latencies');
    fs.rmSync(log, { force: true });
    await this.#load('Txn', 1, 1, ['-D', String(seconds), `--log-file=${log}`]);
    // Start in microseconds, status, microseconds until the end of the answer.
    const lines = fs.readFileSync(log, 'utf8').trim().split('\n');
    const times = lines.map((line) => Number(line.split('\t')[2]));
    return { p50: percentile(times, 0.5), p99: percentile(times, 0.99) };
  }

  async stop(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.stop()));
  }

  async #load(
    call: 'Put' | 'Range' | 'Txn',
    clients: number,
    streams: number,
    extent: readonly string[],
  ): Promise<{ perSecond: number; succeeded: number }> {
    const output = await runTool('h2load', [
      ...['-t1', '-c', String(clients), '-m', String(streams), ...extent, '-d', path.join(this.#folder, call)],
      ...['-H', 'content-type: application/grpc', '-H', 'te: trailers'],
      `http://${this.#leader}/etcdserverpb.KV/${call}`,
    ]);
    const perSecond = Number(/^finished in .*?, ([\d.]+) req\/s/m.exec(output)?.[1]);
    const [succeeded, failed] = [/(\d+) succeeded/, /(\d+) failed/].map((pattern) => Number(pattern.exec(output)?.[1]));
    if (!(perSecond > 0) || !(succeeded! > 0) || failed !== 0)
      throw new Error(`etcd ${call}: expected answers, h2load printed:\n${output}`);
    return { perSecond, succeeded: succeeded! };
  }

  async #status(): Promise<readonly EndpointStatus[]> {
    const args = ['--endpoints', this.#endpoints.join(','), 'endpoint', 'status', '-w', 'json'];
    return JSON.parse(await runTool('etcdctl', args, API)) as EndpointStatus[];
  }

  async #findLeader(): Promise<void> {
    const leader = (await this.#status()).find(({ Status }) => Status.leader === Status.header.member_id);
    if (leader === undefined) throw new Error('expected a leader among the etcd nodes, found none');
    this.#leader = leader.Endpoint;
  }

  async #revision(): Promise<number> {
    const statuses = await this.#status();
    return statuses.find(({ Endpoint }) => Endpoint === this.#leader)!.Status.header.revision;
  }
}

interface EndpointStatus {
  readonly Endpoint: string;
  readonly Status: {
    readonly leader: number;
    readonly header: { readonly member_id: number; readonly revision: number };
  };
}

/** etcd's TxnRequest. */
function txnRequest({ puts, compares }: EtcdTxn): Buffer {
  const keys = Array.from({ length: puts }, (_, i) => Buffer.from(`${KEY}${i}`));
  // The modification revision is not 1, which no key has. Result: not equal (3), target: MOD (2).
  const compare = (key: Buffer): Buffer =>
    field(1, Buffer.concat([Buffer.from([0x08, 3, 0x10, 2]), field(3, key), Buffer.from([0x30, 1])]));
  // Of RequestOp, request_put is field 2.
  const put = (key: Buffer): Buffer =>
    field(2, field(2, Buffer.concat([field(1, key), field(2, Buffer.alloc(VALUE_BYTES, 'x'))])));
  return Buffer.concat([...(compares ? keys.map(compare) : []), ...keys.map(put)]);
}

/** A length-delimited protobuf field below 128 bytes. */
function field(number: number, bytes: Buffer): Buffer {
  return Buffer.concat([Buffer.from([(number << 3) | 2, bytes.length]), bytes]);
}

function grpcFrame(message: Buffer): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}
