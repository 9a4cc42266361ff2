import { allowManyListeners } from './abort-listeners.ts';
import type { KeyRange } from '../base/key-ranges.ts';
import { Semaphore } from '../base/semaphore.ts';
import type { Channel } from './connection/channel.ts';
import { LINEARIZABLE_FIELDS, ReadConsistency, type ConsistencyFields } from './consistency.ts';
import { DeadlineQueue } from './deadline-queue.ts';
import { EndpointReturn } from './connection/endpoint-return.ts';
import { ConflictError, type UnavailableError, unavailable, atCaller, invalid } from './errors.ts';
import { Failover } from './connection/failover.ts';
import { found } from './found.ts';
import { KnownCluster } from './connection/known-cluster.ts';
import { Leaders } from './connection/leaders.ts';
import type { CallOptions, ClientOptions } from './options.ts';
import type { ClientPorts } from './client-ports.ts';
import { PendingWrites, type VersionsOf } from './pending-writes.ts';
import { type Channels, EndpointPool } from './connection/pool.ts';
import type { ScanRoute } from './connection/replica-set.ts';
import { WHOLE_DEADLINE, type StepOptions } from './step-options.ts';
import { type CallLimits, UnaryCall, type UnaryRequest } from './unary-call.ts';
import { SessionSlots } from './session-slots.ts';
import { WriteOrder, type OrderedWrite } from './write-order.ts';

/** The deadline is longer than a node's --request-timeout (10 s), so that its answer arrives. */
const DEFAULT_DEADLINE_MS = 15_000;
/** The client disconnects from a silent node after twice this time, as the node's peers do. */
const DEFAULT_SILENCE_MS = 1500;
/** After a reconnect, thousands of watches resume. Other calls would wait behind them if all resumed at once. */
const MAX_RESUMING_WATCHES = 256;
/** The default of every `options`. A call that has it skips their check. */
export const NO_OPTIONS = {};
/** The `Calls` of each client, for bulk.ts. A member of the client would be in its published types. */
export const CALLS_OF = new WeakMap<object, Calls>();

/**
 * What all calls of one client share: the connections, the limits, and the calls that are in
 * flight.
 */
export class Calls {
  readonly pool: EndpointPool;
  readonly #leaders: Leaders | null;
  readonly #failover: Failover;
  readonly ports: ClientPorts;
  readonly #limits: CallLimits;
  /** The deadlines of the calls that have the client's `deadlineMs`. */
  readonly #deadlines: DeadlineQueue;
  readonly consistency: ReadConsistency;
  /** A watch holds a permit from its attempt to resume after a revision until its first part. */
  readonly resumingWatches = new Semaphore(MAX_RESUMING_WATCHES);
  readonly slots: SessionSlots;
  readonly order = new WriteOrder();
  readonly writes = new PendingWrites(() => this.order.pending.toArray().flatMap(({ stores }) => stores ?? []));
  #callCount = 0;
  /** Set while `close` waits for the calls in flight. */
  #onIdle: (() => void) | null = null;
  isClosed = false;

  constructor(options: ClientOptions, ports: ClientPorts) {
    const {
      deadlineMs = DEFAULT_DEADLINE_MS,
      connectTimeoutMs = 5000,
      silenceMs = DEFAULT_SILENCE_MS,
      backoffMs = 50,
      maxBackoffMs = 2000,
    } = options;
    this.consistency = new ReadConsistency(options.consistency === 'stale');
    this.#limits = {
      deadlineMs,
      wholeDeadlineMs: undefined,
      signal: undefined,
      maxAttempts: options.maxAttempts ?? Number.POSITIVE_INFINITY,
    };
    this.#deadlines = new DeadlineQueue(ports.clock);
    this.ports = ports;
    this.slots = new SessionSlots(ports.random);
    // A caller in JavaScript may omit the endpoints.
    const endpoints = (options.endpoints ?? []).map(parseEndpoint);
    if (endpoints.length === 0) {
      throw invalid('invalid_request', 'options.endpoints: expected at least one "host:port", found none');
    }
    const pool = {
      endpoints,
      cluster: new KnownCluster(options.sameCluster !== false),
      mayChangeCluster: false,
      token: options.token,
      clientName: options.clientName ?? 'cairn-kv',
      connectTimeoutMs,
      silenceMs,
      backoffMs,
      maxBackoffMs,
      isOptional: true,
      onSilence: () => this.#suspectAll(),
      onStall: (channel: Channel) => this.#failover.examine(channel),
    };
    const onConnected = (): void => endpointReturn.connected();
    const mayChangeCluster = !pool.cluster.isRequired;
    this.pool = new EndpointPool({ ...pool, isOptional: false, mayChangeCluster, onConnected }, ports);
    const endpointReturn = new EndpointReturn(this.pool, ports);
    this.#leaders = options.routing === false ? null : new Leaders(pool, ports, this.pool, () => this.order.disturb());
    this.#failover = new Failover(this.pool, ports.clock, this.#leaders);
  }

  /**
   * Pings every connected node. Nodes fall silent together when their zone is lost, and without the pings a call would
   * wait at one dead connection after the other.
   */
  #suspectAll(): void {
    this.pool.suspect();
    this.#leaders?.suspect();
  }

  routeTo(key: Uint8Array, start = 0, length = key.length): Channels {
    return this.#leaders?.of(key, start, length) ?? this.pool;
  }

  /**
   * Keeps the list of members current for calls that need no leader. Call it after a response: a request for the map
   * that preceded a call would meet an expired token first, and the node would close the connection under that call.
   */
  refreshMap(): void {
    this.#leaders?.refresh();
  }

  /** A follower that fails costs an attempt, so a get with a single attempt goes to the leader. */
  routeOfGet(key: Uint8Array): Channels {
    return this.#leaders !== null && this.#limits.maxAttempts > 1 ? this.#leaders.ofGet(key) : this.routeTo(key);
  }

  /** A stale scan stays at the endpoint, which is near. So does a scan that has no second attempt for a failed replica. */
  routeOfScan(range: KeyRange, { consistency }: ConsistencyFields): ScanRoute {
    const isRouted = consistency === LINEARIZABLE_FIELDS.consistency && this.#limits.maxAttempts > 1;
    return (isRouted ? this.#leaders?.ofScan(range) : null) ?? { route: this.pool, waitFor: (page) => page };
  }

  limitsOf(options: StepOptions): CallLimits {
    if (options === NO_OPTIONS) return this.#limits;
    const { deadlineMs = this.#limits.deadlineMs, signal } = options;
    if (signal !== undefined) allowManyListeners(signal);
    return { deadlineMs, wholeDeadlineMs: options[WHOLE_DEADLINE], signal, maxAttempts: this.#limits.maxAttempts };
  }

  /** `close` waits for a call that is made of several requests. */
  async whileUnderWay<T>(promise: Promise<T>, versionsOf?: VersionsOf<T>): Promise<T> {
    const isCounted = this.#begin();
    const write = versionsOf && this.#addWrite(promise, versionsOf);
    try {
      return await promise;
    } finally {
      if (write !== undefined) this.#endWrite(write);
      if (isCounted) this.#end();
    }
  }

  /** `runsWhileClosing` is for requests that release a lock or finish a batch after `close` was called. */
  async unary<T>(
    options: CallOptions,
    route: Channels,
    request: UnaryRequest<T>,
    runsWhileClosing = false,
  ): Promise<T> {
    if (this.isClosed && !(runsWhileClosing && !this.pool.isClosed)) {
      if (request.place !== undefined) this.order.end(request.place);
      throw closedError();
    }
    const isNoted = this.consistency.isStale && !request.isRead;
    const limits = this.limitsOf(options);
    const { promise } = new UnaryCall(
      isNoted ? this.#noting(request) : request,
      limits,
      route,
      this.ports,
      this.slots,
      limits.deadlineMs === this.#limits.deadlineMs ? this.#deadlines : undefined,
    );
    const isCounted = this.#begin();
    const { versionsOf, place } = request;
    const write = versionsOf === undefined ? place : this.#addWrite(promise, versionsOf, place);
    try {
      const result = await promise;
      if (route === this.pool) this.refreshMap();
      return result;
    } catch (error) {
      // The caller reads again after a conflict, and must not get the value that has caused it.
      if (isNoted && error instanceof ConflictError) this.consistency.demand(error.currentRevision);
      throw atCaller(error);
    } finally {
      if (write !== undefined) this.#endWrite(write);
      if (isCounted) this.#end();
    }
  }

  #addWrite<T>(promise: Promise<T>, versionsOf: VersionsOf<T>, write = this.order.begin(null)): OrderedWrite {
    write.stores = this.writes.add(promise, versionsOf);
    return write;
  }

  #endWrite(write: OrderedWrite): void {
    if (write.stores !== null) this.writes.remove(write.stores);
    this.order.end(write);
  }

  /** Counts a call, unless `close` already waits: the release of a lock has a shorter time limit than its requests. */
  #begin(): boolean {
    if (this.#onIdle !== null) return false;
    this.#callCount++;
    return true;
  }

  #end(): void {
    if (--this.#callCount === 0) this.#onIdle?.();
  }

  #noting<T>(write: UnaryRequest<T>): UnaryRequest<T> {
    return {
      ...write,
      decode: (response, isUncertain, isRecorded) => {
        this.consistency.wrote(response);
        return write.decode(response, isUncertain, isRecorded);
      },
    };
  }

  /** Refuses new calls, and disconnects when `release` and the calls in flight have ended. */
  async close(release: () => Promise<void>): Promise<void> {
    this.isClosed = true;
    await Promise.all([release(), this.#callCount > 0 && new Promise<void>((resolve) => (this.#onIdle = resolve))]);
    this.#leaders?.close();
    this.#failover.close();
    this.pool.close();
  }
}

function parseEndpoint(endpoint: string): { host: string; port: number } {
  const match = /^(?:\[([^\]]+)\]|([^:\s]+)):(\d{1,5})$/.exec(endpoint);
  const port = Number(match?.[3]);
  if (match === null || port < 1 || port > 65_535) {
    throw invalid('invalid_request', `options.endpoints: expected "host:port", found ${found(endpoint)}`);
  }
  return { host: (match[1] ?? match[2])!, port };
}

export function closedError(): UnavailableError {
  return unavailable('the client was closed');
}
