import { CairnError } from '../../../base/errors.ts';
import { MAX_ETCD_REQUEST_BYTES } from '../../../database/commands/etcd/spec.ts';
import { succeedsWithin } from '../../../ports/backoff.ts';
import type { Timer } from '../../../ports/clock.ts';
import type { Grpc, GrpcCall, GrpcClient, GrpcListener, GrpcReceiver } from '../../../ports/grpc.ts';
import { sharedNextTurn } from '../../../ports/slice.ts';
import type { MemoryBudget } from '../../../ports/memory-budget.ts';
import type { QueuePool } from '../../../ports/queue-pool.ts';
import type { Metrics } from '../../observability/metrics.ts';
import { UNKNOWN_KIND, type RequestSeries } from '../../observability/request-metrics.ts';
import { Admission, MAX_AUDITED_ID_LENGTH, type AdmissionOptions } from '../admission.ts';
import { addressOfPeer, networkOf } from '../client-address.ts';
import { ConnectionUse, type CutOff } from '../cut-off.ts';
import type { BrowserGuardOptions } from '../http/browser-guard.ts';
import { OpenRequests } from '../open-requests.ts';
import { statusOfOutcome } from '../problem.ts';
import { interrupted, type GatedPort } from '../request-gate.ts';
import { NO_LEADER } from './admitted-call.ts';
import { Gateway } from './gateway/gateway.ts';
import { EtcdMembers, type EtcdMembersOptions } from './members.ts';
import type { Method, StreamMethod } from './method.ts';
import { StreamCall, type StreamHost } from './stream-call.ts';
import { METHODS } from './table.ts';
import { EtcdUnaryCall, type UnaryHost } from './unary-call.ts';
import { WaitingCalls } from './waiting-calls.ts';

export type EtcdServerOptions = AdmissionOptions &
  BrowserGuardOptions &
  EtcdMembersOptions &
  Pick<
    StreamHost,
    'etcd' | 'service' | 'access' | 'accessCalls' | 'feeds' | 'clock' | 'logger' | 'gate' | 'needsCredential'
  > & {
    readonly grpc: Grpc;
    readonly cutOff?: CutOff;
    /** 0 picks a free port. */
    readonly port: number;
    /** '' stands for the host by which other nodes reach this node. */
    readonly advertiseHost: string;
    readonly metrics: Metrics;
    readonly memory: MemoryBudget;
    readonly queuePool: QueuePool;
  };

const TICK_MS = 1000;
/** As in etcd, open streams outlast an ordinary election, because reopening them is expensive. */
const MAX_LEADERLESS_TICKS = 3;

/** Serves the table of methods over gRPC, and through the JSON gateway. */
export class EtcdServer implements GatedPort {
  readonly #host: StreamHost & UnaryHost;
  readonly #routes = new Map<string, { readonly method: Method; readonly series: RequestSeries }>();
  readonly #unknownSeries: RequestSeries;
  readonly #uses = new WeakMap<GrpcClient, ConnectionUse>();
  #listener!: GrpcListener;
  #timer: Timer | null = null;
  #leaderlessTicks = 0;

  private constructor(options: EtcdServerOptions) {
    this.#host = {
      ...options,
      admission: new Admission(options),
      members: new EtcdMembers(options, options.etcd.keyspace),
      nextTurn: sharedNextTurn(options.clock),
      streams: new Set(),
      certifiedUsers: new WeakMap(),
      executing: new OpenRequests(),
      waiting: new WaitingCalls(options.etcd, options.clock, options.queuePool),
    };
    const metrics = options.metrics.addProtocol('etcd', statusOfOutcome);
    for (const [path, method] of Object.entries(METHODS)) {
      this.#routes.set(path, { method, series: metrics.series(method) });
    }
    this.#unknownSeries = metrics.series(UNKNOWN_KIND);
  }

  /** Rejects with `configuration` if the port is taken. */
  static async listen(options: EtcdServerOptions): Promise<EtcdServer> {
    const { grpc, service, advertiseHost } = options;
    const server = new EtcdServer(options);
    const { memory, members } = server.#host;
    const gateway = new Gateway(server.#host, options, (client) => server.#connected(client));
    server.#listener = await grpc.listen(options.host, options.port, {
      maxMessageBytes: MAX_ETCD_REQUEST_BYTES,
      memory,
      connected: (client) => server.#connected(client),
      connectedJson: (client) => gateway.connected(client),
    });
    const host = advertiseHost || service.status().advertiseHost || options.host;
    members.start({ scheme: grpc.scheme, host, port: server.port });
    server.#tick();
    options.gate.add(server);
    options.cutOff?.onRound(() => server.#letGo());
    return server;
  }

  /** Answers the other nodes through the node in `options`, which has just opened. */
  servePeers(options: EtcdServerOptions): void {
    const members = new EtcdMembers(options, options.etcd.keyspace, this.#host.members);
    members.start();
    Object.assign(this.#host, { members });
  }

  /** Serves the node in `options` from now on. Call it only while the gate holds requests. */
  switchTo(options: EtcdServerOptions): void {
    this.#host.admission.switchTo(options);
    Object.assign(this.#host, options, {
      waiting: new WaitingCalls(options.etcd, options.clock, options.queuePool),
      certifiedUsers: new WeakMap(),
    });
  }

  get isDrained(): boolean {
    return this.#host.executing.all.length === 0 && this.#host.waiting.isSettled;
  }

  /** A waiter must delete its key when it ends, which is impossible once a split has sealed the partition. */
  holdChanged(isHolding: boolean): void {
    if (!isHolding) return;
    const reason = interrupted(false);
    for (const stream of this.#host.streams) if (stream.isWaiter) stream.end(reason);
  }

  endStreams(reason: CairnError = new CairnError('shutting_down', 'the node is shutting down')): void {
    for (const stream of this.#host.streams) stream.end(reason);
  }

  abortRequests(): void {
    for (const call of [...this.#host.executing.all]) call.abandon();
  }

  /** The client URLs of the member list, for a client that has reached this node at `authority`. */
  async endpoints(authority: string): Promise<string[]> {
    return (await this.#host.members.list(authority)).flatMap(({ clientURLs }) => clientURLs);
  }

  get port(): number {
    return this.#listener.port;
  }

  #connected(client: GrpcClient): (call: GrpcCall) => GrpcReceiver {
    const address = addressOfPeer(client.peer);
    const network = networkOf(address);
    const use = this.#uses.getOrInsertComputed(client, () => new ConnectionUse());
    const connection = { host: this.#host, client, address, network, use };
    return (call) => {
      const path = call.header(':path');
      const { method, series } = this.#routes.get(path) ?? { method: unknownMethod(path), series: this.#unknownSeries };
      if ('call' in method) return new EtcdUnaryCall(connection, call, method, series);
      return new StreamCall(connection, call, method, series);
    };
  }

  #tick(): void {
    const { clock, etcd, gate, members, streams } = this.#host;
    this.#timer = clock.setTimer(TICK_MS, () => this.#tick());
    if (gate.isHolding) return;
    members.greetNewNodes();
    this.#leaderlessTicks = etcd.keyspace.leader === null ? this.#leaderlessTicks + 1 : 0;
    if (this.#leaderlessTicks < MAX_LEADERLESS_TICKS) return;
    for (const stream of streams) if (stream.requiresLeader) stream.end(NO_LEADER);
  }

  /** Without GOAWAY, a client behind a load balancer would repeat its calls on the same connection forever. */
  #letGo(): void {
    if (this.#host.etcd.keyspace.leader !== null) return;
    this.#listener.letGo((client) => this.#uses.get(client)?.isOnlyStale !== true);
  }

  /** Ends all streams, and resolves when the other calls have their responses or the time is over. */
  async drain(timeoutMs: number): Promise<void> {
    // GOAWAY comes first, so that clients open their streams again on another node.
    const drained = this.#listener.drain();
    this.endStreams();
    await Promise.all([succeedsWithin(this.#host.clock, drained, timeoutMs), this.#host.waiting.drain(timeoutMs)]);
  }

  close(): void {
    this.#timer?.cancel();
    this.endStreams();
    this.#listener.close();
  }
}

/** It has the form of a stream, so it fails without waiting for a request. */
function unknownMethod(path: string): StreamMethod {
  return {
    ...UNKNOWN_KIND,
    right: 'anybody',
    request: 'Empty',
    response: 'Empty',
    open() {
      const name = path.slice(0, MAX_AUDITED_ID_LENGTH);
      throw new CairnError(
        'not_implemented',
        `Cairn does not implement ${name}; see docs/reference/etcd-differences.md`,
      );
    },
  };
}
