// A client of the binary protocol sends many requests on one connection without waiting for their responses. The node
// must serve them with few system calls, and with bounded memory even if the client never reads a response.
//
// A connection therefore reads all complete frames in one loop. A Get whose key is in memory is answered within that
// loop, or in a cluster after its confirmation (held-gets.ts). After a cache miss, the disk read's callback answers the
// Get. Other requests are *in flight* until the service calls back, so responses may leave in any order. A range, a
// query or a watch is a *stream*, which sends many responses under one request id. The responses of one loop turn are
// written together (connection-output.ts).
//
// - The first request is the hello. Every request passes `#admit`, which checks the token and the rate limit.
// - `#mustWait` lists the limits at which the connection reads no further request. read-flow.ts has the states.
// - All connections share `host.reader` and `host.writer`. A connection that has put bytes into the writer must flush
//   them before another connection runs.
// - Malformed input closes only this connection (rule bad-input-costs-one-connection).
import type { Identity } from '../../../database/access/identity.ts';
import type { Allowance } from '../../../database/access/rate-limits.ts';
import { AssertionFailure } from '../../../base/assert.ts';
import { CairnError, errorOrThrow, SlowClientError } from '../../../base/errors.ts';
import type { LogFields, Logger } from '../../../base/logger.ts';
import { PLUGIN_CLIENT_NAME } from '../../../base/plugin-messages.ts';
import type { HotRequestReader } from '../../../encoding/codec/client-hot-codec.ts';
import {
  CONNECTION_ID,
  decodeRequest,
  errorToWire,
  MAX_HELLO_BYTES,
  maxWatchFrameBytes,
  wire,
  type Request,
  type ResponseFields,
} from '../../../encoding/codec/client-protocol.ts';
import { FrameSplitter } from '../../../encoding/codec/frame.ts';
import { keyLengthProblem } from '../../../database/commands/write-limits.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import { OK, type RequestSeries } from '../../observability/request-metrics.ts';
import type { Caller } from '../../../ports/admission-queue.ts';
import type { Connection } from '../../../ports/network.ts';
import { SMALL_MESSAGE_BYTES, type MemoryShare } from '../../../ports/memory-budget.ts';
import { DiskRead } from '../../../database/reads/disk-read.ts';
import { ReadConfirmation } from '../../../database/reads/read-confirmation.ts';
import type { ReadOptions } from '../../../database/reads/scan.ts';
import type { Service } from '../../../database/service/service.ts';
import { FOR_KEYS, type AuditedCall } from '../admission.ts';
import { BodyShare } from '../body-share.ts';
import { withinBudget } from '../budgeted-reads.ts';
import { networkOf } from '../client-address.ts';
import { ConnectionUse } from '../cut-off.ts';
import { clippedKey } from '../../observability/audited-writes.ts';
import type { Session } from '../operations/binary-request.ts';
import { operationOf } from '../operations/table.ts';
import { countPartialFailure } from '../partial-failures.ts';
import type { RequestGate } from '../request-gate.ts';
import type { WriterPool } from '../writer-pool.ts';
import { ConnectionOutput, type OutputHost } from './connection-output.ts';
import { ConnectionStreams } from './connection-streams.ts';
import { ConnectionTimeouts } from './connection-timeouts.ts';
import { authenticate, helloOf, helloResponse, type HandshakeHost } from './handshake.ts';
import { HeldGets, type HeldGet } from './held-gets.ts';
import type { PageFrame, ServerPageStream } from './page-stream.ts';
import { ReadFlow } from './read-flow.ts';
import { RequestsUnderWay, type RequestObservers } from './requests-under-way.ts';
import { LATEST_READ, stalenessField, staleRead, type Body } from './requests.ts';
import { answerTooLarge, type CallKind, type UnaryRequests } from './unary-requests.ts';

/** What the connections of one server share. */
export interface ConnectionHost extends HandshakeHost, OutputHost, RequestObservers {
  readonly clock: HandshakeHost['clock'];
  readonly logger: Logger;
  /** Executes the requests of anonymous clients. */
  readonly requests: UnaryRequests;
  requestsOf(service: Service, user: string): UnaryRequests;
  readonly putSeries: RequestSeries;
  seriesOf(body: Body | undefined): RequestSeries;
  readonly writers: WriterPool;
  readonly reader: HotRequestReader;
  readonly draining: boolean;
  readonly gate: Pick<RequestGate, 'isHolding'>;
  /** Asks for `finishTurn` at the end of this loop turn. */
  wake(connection: ClientConnection): void;
  closed(connection: ClientConnection): void;
}

type State =
  /** Waits for the hello. */
  | 'hello'
  | 'open'
  /** The last answer is being sent. Further input is dropped. */
  | 'closing'
  | 'closed';

/** These requests do not show whether a client needs leaders. */
const AUXILIARY: ReadonlySet<Body> = new Set(['ping', 'clusterMap', 'rights', 'rangeMore', 'rangeStop']);

/** From this protocol version on, a client moves a stalled watch as soon as another node can serve it. */
const MINOR_WITH_FAILOVER = 16;

/** A class, because an object literal with a getter would cost each write a closure. */
class WriteCaller implements Caller {
  readonly #connection: ClientConnection;
  readonly #id: number;

  constructor(connection: ClientConnection, id: number) {
    this.#connection = connection;
    this.#id = id;
  }

  get isOpen(): boolean {
    return this.#connection.awaits(this.#id);
  }
}

export class ClientConnection implements Session {
  readonly host: ConnectionHost;
  readonly #stream: Connection;
  readonly #flow: ReadFlow;
  readonly #underWay: RequestsUnderWay;
  readonly #output: ConnectionOutput;
  readonly #timeouts: ConnectionTimeouts;
  /** Anonymous clients share a rate limit with their network. */
  readonly #network: string;
  readonly #share: BodyShare;
  readonly #splitter: FrameSplitter;
  #state: State = 'hello';
  identity: Identity | null = null;
  clientMinor = 0;
  service: Service;
  requests: UnaryRequests;
  #inFlight = 0;
  #waitingReads = 0;
  readonly #heldGets = new HeldGets(() => this.#wake());
  /** Ranges, watches and queries. */
  readonly #streams: ConnectionStreams;
  #awake = false;
  /** Input has arrived since the last sweep. */
  #active = true;
  #framesRead = 0;
  #helloId = 0;
  #wantsKeepalive = false;
  readonly #use = new ConnectionUse();
  /** False for older clients, and for mirrors of every version. */
  #keepsStreams = false;
  /** The client was asked to connect again, so the connection closes as soon as it is idle. */
  #isLetGo = false;

  constructor(stream: Connection, host: ConnectionHost, nowMs: number) {
    this.#stream = stream;
    this.host = host;
    this.#flow = new ReadFlow(stream, () => {
      if (this.isOpen) this.#readRequests();
    });
    this.#share = new BodyShare(host);
    this.#splitter = new FrameSplitter(MAX_HELLO_BYTES, this.#share);
    this.service = host.admission.serviceFor(null, host.service);
    this.requests = host.requests;
    this.#underWay = new RequestsUnderWay(host, stream.peer, (id) => this.#streams.get(id)?.countedCall);
    this.#network = networkOf(this.#underWay.address);
    this.#output = new ConnectionOutput(stream, host, this.#underWay);
    this.#streams = new ConnectionStreams(host.limits);
    this.#timeouts = new ConnectionTimeouts(host.limits, nowMs);
    stream.onData = (chunk) => this.#receive(chunk);
    stream.onDrain = () => this.#drained();
    stream.onEnd = () => {
      this.#flow.hasPeerEnded = true;
      this.#endWhenDone();
    };
    stream.onClose = () => this.#closed();
  }

  get isOpen(): boolean {
    return this.#state !== 'closed';
  }

  get readMs(): number {
    return this.#underWay.readMs;
  }

  get acceptsPages(): boolean {
    return !this.#output.isFull;
  }

  // --- Input ---

  #receive(chunk: Uint8Array): void {
    if (this.#state === 'closing' || this.#state === 'closed') return;
    this.#active = true;
    if (this.#splitter.inFrame) this.#share.memory.progressed(chunk.length);
    this.#splitter.push(chunk);
    // A large frame occupies memory until its last chunk is read, so its chunks do not wait.
    const mayWait = this.#state === 'open' && this.#share.memory.bytes <= SMALL_MESSAGE_BYTES;
    if (mayWait && this.#flow.tryQueue(chunk.length)) this.#share.memory.awaitClient(null);
    else this.#readRequests();
  }

  /** Reads requests until the input ends or a limit is reached, then writes the answers so far. */
  #readRequests(): void {
    const flow = this.#flow;
    if (flow.isReading) return;
    flow.isReading = true;
    this.#underWay.readingBegins();
    const waits = this.#readUntilLimit();
    this.#output.flush(true);
    flow.isReading = false;
    this.#splitter.forgetFrame();
    if (this.#splitter.inFrame) this.#share.memory.awaitClient(waits ? null : this.#evict);
    if (this.isOpen) flow.setPaused(waits);
    if (!waits) this.#endWhenDone();
  }

  /** Returns true at a limit, and false if no complete request is left or the connection ends. */
  #readUntilLimit(): boolean {
    const { maxBytes } = this.#output;
    // While the gate holds requests, the node that has confirmed the gets may close.
    if (this.#heldGets.isReady && this.#state === 'open' && !this.host.gate.isHolding)
      this.#heldGets.retry(this.#retryGet);
    while (this.#state === 'hello' || this.#state === 'open') {
      if (this.#mustWait()) return true;
      if (!this.#nextRequest()) return this.#share.isWaiting;
      if (this.host.writer.at >= maxBytes) this.#output.flush();
    }
    return false;
  }

  #mustWait(): boolean {
    const { gate, limits } = this.host;
    if (this.#flow.isQueued || this.#share.isWaiting || (gate.isHolding && this.#state === 'open')) return true;
    const held = this.#heldGets;
    // Reads have limits of their own, so that they go on beside nearly as many writes as a client may send.
    if (this.#inFlight - this.#waitingReads >= limits.maxInFlight) return true;
    if (held.length >= limits.maxInFlight || held.keyBytes >= limits.maxHeldKeyBytes) return true;
    return this.#waitingReads >= limits.maxWaitingReads || this.#output.isFull;
  }

  /** Whether requests that have arrived could not be executed yet. */
  get #hasBacklog(): boolean {
    return this.#flow.isPaused || this.#heldGets.isReady;
  }

  #waitForMemory(): void {
    const queueFull = this.#share.wait(this.#splitter.chunkBytes, this.identity?.user, (refusal) => {
      if (refusal !== null) this.#evict(refusal);
      this.#readRequests();
    });
    if (queueFull !== null) this.#evict(queueFull);
  }

  readonly #evict = (reason: CairnError): void => {
    // The request has not been read, so the failure is attributed to the hello that opened the connection.
    countPartialFailure(this.host.seriesOf('hello'), [reason]);
    this.#splitter.drop();
    this.refuse(reason);
  };

  /** False when the next request is incomplete, or the connection ends. */
  #nextRequest(): boolean {
    try {
      if (!this.#splitter.next()) return false;
    } catch (error) {
      const refusal = errorOrThrow(error);
      if (refusal.code === 'overloaded') this.#waitForMemory();
      else this.refuse(refusal);
      return false;
    }
    this.#framesRead++;
    const { bytes, start, end } = this.#splitter;
    const { reader, getSeries, putSeries } = this.host;
    if (this.#state === 'open') {
      const plain = reader.read(bytes, start, end);
      if (plain !== 'other') {
        this.#admit(reader.id, plain === 'get' ? getSeries : putSeries, null);
        return true;
      }
    }
    let request: Request;
    try {
      request = decodeRequest(bytes, start, end);
    } catch (error) {
      this.refuse(errorOrThrow(error));
      return false;
    }
    this.#admit(request.id, this.host.seriesOf(request.body), request);
    return true;
  }

  /**
   * Every request of the binary protocol passes here first, so this checks what must hold for all.
   * `request` is null for a plain Get or Put: the host's reader then has its fields.
   */
  #admit(id: number, series: RequestSeries, request: Request | null): void {
    const underWay = this.#underWay;
    const names = this.host.admission.isAudited ? this.#auditedNames(request) : null;
    underWay.begin(id, series, names, this.#splitter.end - this.#splitter.start);
    if (request !== null && this.#state === 'hello') this.#hello(request);
    else if (id === CONNECTION_ID) {
      const problem = 'each request needs an id of at least 1';
      this.refuse(new CairnError('protocol_error', problem));
    } else if (this.host.draining) this.answerError(id, shuttingDown());
    else if (this.#mayCall(id) && this.#isWithinLimit(id, request)) {
      if (request !== null) this.#dispatch(request);
      else this.#plain(series);
    }
    underWay.wait();
  }

  /** Closes the connection and returns false if its token is no longer valid, or if a token is now required. */
  #mayCall(id: number): boolean {
    const { admission } = this.host;
    if (!admission.needsUser(FOR_KEYS)) {
      if (this.identity !== null) this.#serve(null);
      return true;
    }
    const refusal = admission.refusal(this.identity, FOR_KEYS);
    if (refusal === null) return true;
    this.fail(id, refusal);
    return false;
  }

  get allowance(): Allowance | null {
    return this.host.admission.allowance(this.identity, this.#network);
  }

  /** Rejects the request and returns false if the client has exceeded its rate limit. */
  #isWithinLimit(id: number, request: Request | null): boolean {
    const { allowance } = this;
    if (allowance === null) return true;
    const keys = request === null ? 1 : this.#costOf(request);
    if (keys === 0) return true;
    const refusal = allowance.take(this.#underWay.readMs);
    if (refusal === null) allowance.charge(keys);
    else this.answerError(id, refusal);
    return refusal === null;
  }

  #costOf(request: Request): number {
    if (request.body === undefined) return 0;
    const accounting = operationOf(request.body).request;
    const fields = request[request.body]!;
    return accounting.isExempt?.(fields, this) === true ? 0 : accounting.cost(fields);
  }

  #auditedNames(request: Request | null): AuditedCall['names'] {
    if (request !== null)
      return request.body === undefined ? {} : operationOf(request.body).request.audited(request[request.body]!);
    const { keyStart, keyLength } = this.host.reader;
    return { key: clippedKey(this.#splitter.bytes.subarray(keyStart, keyStart + keyLength)) };
  }

  /** Executes the Get or Put that the host's reader has just read. */
  #plain(series: RequestSeries): void {
    const { reader, putSeries } = this.host;
    const { bytes } = this.#splitter;
    this.#use.note(series !== putSeries && reader.isStale);
    if (series === putSeries) return this.requests.plainPut(this, bytes, reader);
    const options = reader.isStale ? staleRead(0, reader.minRevision) : LATEST_READ;
    this.#get(reader.id, bytes, reader.keyStart, reader.keyLength, options);
  }

  #hello(request: Request): void {
    const host = this.host;
    try {
      const hello = helloOf(request);
      this.#serve(authenticate(host, this.#stream, hello));
      const response = helloResponse(host, hello, this.identity !== null);
      if (host.draining) throw shuttingDown();
      this.#state = 'open';
      this.#helloId = request.id;
      this.clientMinor = hello.versionMinor ?? 0;
      this.#keepsStreams = this.clientMinor >= MINOR_WITH_FAILOVER;
      this.#underWay.isFromPlugin = hello.clientName === PLUGIN_CLIENT_NAME;
      this.#splitter.maxFrameBytes = host.limits.maxFrameBytes;
      this.answer({ id: request.id, hello: response });
    } catch (error) {
      this.fail(request.id, errorOrThrow(error));
    }
  }

  #serve(identity: Identity | null): void {
    const { admission, service, requests } = this.host;
    this.identity = identity;
    this.#underWay.user = identity?.user ?? null;
    this.service = admission.serviceFor(identity, service);
    this.requests = identity === null ? requests : this.host.requestsOf(this.service, identity.user);
  }

  #dispatch(request: Request): void {
    const { id, body } = request;
    try {
      if (body === undefined) {
        throw new CairnError('not_implemented', 'this node does not support this kind of request; upgrade the node');
      }
      const fields = request[body]!;
      if (body === 'mirror') this.#keepsStreams = false;
      if (!AUXILIARY.has(body))
        this.#use.note('consistency' in fields && fields.consistency === wire.Consistency.STALE);
      operationOf(body).request.handle(this, request, fields);
    } catch (error) {
      this.answerError(id, errorOrThrow(error));
    }
  }

  // --- Requests ---

  get(id: number, key: Uint8Array, options: ReadOptions): void {
    if (options.at === 0) this.#get(id, key, 0, key.length, options);
    else this.requests.get(this, id, key, options);
  }

  /** Answers at once when the key is in memory, and needs no confirmation. */
  #get(id: number, bytes: Uint8Array, keyStart: number, keyLength: number, options: ReadOptions): void {
    const problem = keyLengthProblem(keyLength);
    if (problem !== null) return this.answerError(id, problem);
    const underWay = this.#underWay;
    const { service, host } = this;
    const tried = service.tryGet(bytes, keyStart, keyLength, options, underWay.readMs);
    const outcome = withinBudget(tried, service, host.memory);
    if (typeof outcome === 'object') {
      if (outcome instanceof DiskRead) this.#readFromDisk(id, outcome);
      else this.#heldGets.add(underWay.hold(outcome.group.partition), bytes, keyStart, keyLength, outcome);
    } else if (outcome !== 'blocked') {
      underWay.memoryGet(bytes, keyStart, keyLength, outcome === 'found' ? service.found.length : 0);
      const stalenessMs = options.consistency === 'stale' ? stalenessField(service.stalenessMs) : 0;
      this.#output.addGet(id, outcome === 'found' ? service.found : null, stalenessMs);
    } else this.requests.get(this, id, bytes.subarray(keyStart, keyStart + keyLength), options);
  }

  /** Tries a get again after its confirmation. Returns false if the get must go on waiting. */
  readonly #retryGet = (get: HeldGet): boolean => {
    const mayBlock = this.#waitingReads < this.host.limits.maxWaitingReads;
    if (this.#output.isFull || (get.isBlocked && !mayBlock)) return false;
    const { call, keyStart, keyLength } = get;
    const { options } = get.confirmation;
    const { keys } = this.#heldGets;
    const { service, host } = this;
    const outcome = withinBudget(service.tryGet(keys, keyStart, keyLength, options), service, host.memory);
    if (outcome instanceof ReadConfirmation) {
      get.confirmation = outcome;
      return false;
    }
    if (outcome === 'found' || outcome === 'absent') {
      const { isProfiling, slowMs } = host.admission;
      if (isProfiling || this.#underWay.readMs - call.startedMs >= slowMs) this.#heldGets.noteKey(get);
      this.#underWay.confirmedGet(call, outcome === 'found' ? service.found.length : 0);
      this.#output.addGet(call.id, outcome === 'found' ? service.found : null, 0);
      if (host.writer.at >= this.#output.maxBytes) this.#output.flush();
      return true;
    }
    get.isBlocked = true;
    if (!mayBlock) return false;
    this.#underWay.resume(call);
    if (outcome === 'blocked') this.requests.get(this, call.id, keys.subarray(keyStart, keyStart + keyLength), options);
    else this.#readFromDisk(call.id, outcome);
    return true;
  };

  #readFromDisk(id: number, read: DiskRead): void {
    const details = this.detailsOf(id);
    if (details !== undefined) details.key = read.key.bytes;
    this.began('read', read.key.partition);
    read.begin(() => this.#answerFromDisk(id, read));
  }

  #answerFromDisk(id: number, { key: { bytes }, options }: DiskRead): void {
    this.ended('read');
    if (this.#state !== 'open') return;
    const { service, host } = this;
    const outcome = withinBudget(service.tryGet(bytes, 0, bytes.length, options), service, host.memory);
    if (outcome !== 'found' && outcome !== 'absent') return this.requests.get(this, id, bytes, options);
    const stalenessMs = options.consistency === 'stale' ? stalenessField(service.stalenessMs) : 0;
    this.#output.addDiskGet(id, outcome === 'found' ? service.found : null, stalenessMs);
  }

  addStream(stream: ServerPageStream): boolean {
    const { id } = stream;
    if (this.#streams.get(id) !== undefined) {
      const problem = `request id ${id} is in use by an open range or watch`;
      this.fail(id, new CairnError('protocol_error', problem));
      return false;
    }
    const refusal = this.#streams.add(stream, this.#splitter.end - this.#splitter.start);
    if (refusal !== null) this.answerError(id, refusal);
    return refusal === null;
  }

  continueStream(id: number, credits: number): void {
    this.#underWay.forget();
    this.#streams.get(id)?.more(credits);
  }

  endStream(id: number, isLate: boolean): void {
    this.#underWay.forget();
    const stream = this.#streams.get(id);
    if (stream === undefined) return this.#underWay.cancel(id);
    this.#underWay.answered(id, stream.hasResult && !isLate ? OK : 'aborted');
    this.#streams.remove(id);
  }

  get runningCalls(): RequestsUnderWay['running'] {
    return this.#underWay.running;
  }

  detailsOf(id: number): RequestDetails | undefined {
    return this.#underWay.detailsOf(id);
  }

  writerOf(id: number): Caller {
    return new WriteCaller(this, id);
  }

  /** A client that has closed its connection looks like one that has closed only its half, so neither counts. */
  awaits(id: number): boolean {
    return this.isOpen && !this.#flow.hasPeerEnded && this.#underWay.waitingCall(id)?.isCancelled !== true;
  }

  leaveUnrecorded(id: number): void {
    this.#underWay.drop(id);
  }

  allowSlowLink(): void {
    this.#timeouts.isLinkSlow = true;
    this.#output.unsent.mayEvict = false;
  }

  get isDraining(): boolean {
    return this.host.draining;
  }

  watchBegan(id: number): void {
    const stream = this.#streams.get(id);
    if (stream !== undefined) stream.countedCall = this.#underWay.waitingCall(id);
    this.#underWay.answered(id, OK);
  }

  sendPart(id: number, watch: NonNullable<ResponseFields['watch']>): void {
    const { maxFrameBytes, maxValueBytes } = this.host.limits;
    this.answer({ id, watch }, maxWatchFrameBytes(maxFrameBytes, maxValueBytes));
    this.#output.flush();
  }

  defer(bytes: number, send: () => void): Promise<void> {
    return this.#output.defer(bytes, send);
  }

  sendProgress(id: number, revision: number): void {
    if (this.#state === 'closed') return;
    this.#output.addProgress(id, revision);
    this.#wake();
  }

  get writers(): WriterPool {
    return this.host.writers;
  }

  sendPage(id: number, page: PageFrame, share?: MemoryShare): void {
    if (this.#state === 'closed') return;
    const { limits } = this.host;
    if (page.maxBytes > limits.maxFrameBytes) this.answerError(id, answerTooLarge(limits.maxFrameBytes));
    else this.#output.addPage(id, page);
    // The stream reads on in the same turn, so `acceptsPages` must already count this page.
    this.#output.flush();
    if (share !== undefined && share.bytes > 0) this.#output.unsent.absorb(share);
  }

  streamEnded(id: number, error: CairnError | null): void {
    if (error !== null) countPartialFailure(this.#streams.get(id)?.countedCall?.series, [error]);
    this.#streams.remove(id);
    if (error !== null) this.answerError(id, error);
    else this.#underWay.answered(id, OK);
    this.#wake();
  }

  callerOf(id: number): LogFields {
    return { user: this.identity?.user ?? null, address: this.#underWay.address, requestId: this.#underWay.nameOf(id) };
  }

  unexpected(error: unknown, id: number): CairnError {
    // A broken invariant is not answered: as an unhandled rejection it ends the process.
    if (error instanceof AssertionFailure) throw error;
    const requestId = this.#underWay.nameOf(id);
    this.host.logger.error({ err: error, requestId }, 'a client request failed unexpectedly');
    return new CairnError('internal', 'the request failed; the log of the node says why', { cause: error });
  }

  began(kind: CallKind, partition: number): void {
    this.#underWay.partition = partition;
    this.#inFlight++;
    if (kind === 'read') this.#waitingReads++;
  }

  ended(kind: CallKind): void {
    this.#inFlight--;
    if (kind === 'read') this.#waitingReads--;
    this.#wake();
  }

  // --- Output ---

  answerPut(id: number, revision: number): void {
    this.#output.addPut(id, revision);
  }

  answer(response: ResponseFields, maxFrameBytes = this.host.limits.maxFrameBytes): void {
    if (this.#state === 'closed') return;
    this.#output.add(response, maxFrameBytes);
    this.#wake();
  }

  get maxMemoryWaitMs(): number {
    return this.host.limits.maxMemoryWaitMs;
  }

  newShare(): MemoryShare {
    return this.host.memory.share('response');
  }

  answerWithin(response: ResponseFields, share: MemoryShare): void {
    if (this.#state === 'closed') return;
    this.#output.add(response, this.host.limits.maxFrameBytes, true);
    if (share.bytes > 0) this.#output.unsent.absorb(share);
    this.#wake();
  }

  answerError(id: number, error: CairnError): void {
    this.answer({ id, error: errorToWire(error) });
  }

  reportParts(id: number, outcomes: readonly unknown[]): void {
    countPartialFailure(this.#underWay.seriesOf(id), outcomes);
  }

  #wake(): void {
    if (this.#awake || this.#flow.isReading || this.#state === 'closed') return;
    this.#awake = true;
    this.host.wake(this);
  }

  /** Called at the end of a loop turn in which there were answers. */
  finishTurn(): void {
    this.#awake = false;
    if (this.#state === 'closed') return;
    this.#output.flush(true);
    if (this.#hasBacklog) this.#readRequests();
    this.#endWhenDone();
  }

  #drained(): void {
    if (!this.#output.drained()) return;
    for (const range of this.#streams.values()) range.resume();
    if (this.#hasBacklog) this.#readRequests();
    // Watches come last, because they may fill the output again.
    this.#output.sendDeferred();
  }

  // --- A reopening of the node ---

  get isDrained(): boolean {
    if (this.#inFlight > 0 || this.#heldGets.isConfirming) return false;
    for (const stream of this.#streams.values()) if (stream.isExecuting) return false;
    return true;
  }

  endStreams(reason: CairnError): void {
    for (const stream of this.#streams.values()) stream.interrupt(reason);
  }

  /** A closed connection tells the client that the outcome of its requests is unknown. */
  abortRequests(): void {
    if (this.#inFlight > 0 || this.#heldGets.isConfirming || this.#streams.size > 0) this.#close();
  }

  useCurrentNode(): void {
    this.#serve(this.host.admission.current(this.identity));
  }

  enableKeepalive(): void {
    this.#wantsKeepalive = true;
  }

  /**
   * While the gate holds requests, pings are not read either. A mirror would close the silent connection, and the
   * outcome of its forwarded writes would be unknown. Mirrors of all releases ignore a second response to their hello.
   */
  #sendKeepalive(): void {
    if (this.#wantsKeepalive && this.host.gate.isHolding) this.answer({ id: this.#helloId, ping: {} });
  }

  gateOpened(): void {
    if (this.#hasBacklog) this.#wake();
  }

  // --- The end ---

  /** Answers with the error, then closes. Input that is still to come is dropped. */
  fail(id: number, error: CairnError): void {
    const fields = { peer: this.#stream.peer, code: error.code, reason: error.message };
    this.host.logger.debug(fields, 'closing a client connection');
    this.answerError(id, error);
    this.#close();
  }

  #close(): void {
    if (this.#state === 'closing' || this.#state === 'closed') return;
    this.#output.flush();
    this.#state = 'closing';
    this.#streams.clear();
    this.#output.unsent.writePieces(Infinity);
    this.#stream.end();
  }

  /** Ends the connection with an error that belongs to no request. */
  refuse(error: CairnError): void {
    this.fail(CONNECTION_ID, error);
  }

  get #isIdle(): boolean {
    return this.#inFlight === 0 && this.#heldGets.length === 0 && this.#streams.size === 0;
  }

  #endWhenDone(): void {
    if (!this.#flow.isExhausted) return;
    for (const stream of this.#streams.values()) if (stream.endsWithInput) this.#streams.remove(stream.id);
    if (this.#isIdle) this.#close();
  }

  /** Tells the client that the node shuts down. Requests under way are still answered. */
  startDrain(): void {
    if (this.#state !== 'open') return;
    this.answer({ id: CONNECTION_ID, error: errorToWire(shuttingDown()) });
  }

  /** The node is cut off. Clients of all releases connect again after the notice of a shutdown. */
  letGo(): void {
    if (this.#state !== 'open' || this.#use.isOnlyStale) return;
    const reason = new CairnError('shutting_down', 'the node is cut off from its cluster; connect again');
    if (!this.#isLetGo) this.answer({ id: CONNECTION_ID, error: errorToWire(reason) });
    this.#isLetGo = true;
    // The client gets a whole sweep to leave by itself.
    this.#active = true;
    if (this.#keepsStreams) return;
    for (const stream of this.#streams.values()) if (stream.isStalled) stream.interrupt(reason);
  }

  /**
   * Closes the connection when every request that was read has been answered. Its last message
   * tells the client that requests without an answer were not executed.
   */
  endDrain(): void {
    if (this.#state === 'hello') this.refuse(shuttingDown());
    if (this.#state !== 'open' || !this.#isIdle) return;
    const drained = new CairnError('shutting_down', 'the node is shutting down', { extra: { drained: true } });
    this.refuse(drained);
  }

  destroy(): void {
    if (this.isOpen) this.#stream.destroy();
  }

  #closed(): void {
    this.#state = 'closed';
    this.#output.close();
    this.#splitter.drop();
    this.#share.giveBack();
    this.#underWay.abort(this.#heldGets.takeAll());
    this.#streams.clear();
    this.host.closed(this);
  }

  /** Checks all timeouts. Called every `sweepMs`. */
  sweep(nowMs: number): void {
    if (this.#state === 'closed') return;
    const { limits, logger } = this.host;
    const timeouts = this.#timeouts;
    const { peer } = this.#stream;
    const { bufferedBytes } = this.#output.unsent;
    const isStalled = timeouts.isOutputStalled(nowMs, bufferedBytes, this.#output.writtenBytes, this.#stream);
    if (this.#state === 'closing') {
      if (timeouts.hasLingered(nowMs, bufferedBytes > 0 && !isStalled)) this.#stream.destroy();
    } else if (this.#state === 'hello' && timeouts.isHelloLate(nowMs)) {
      const problem = `the client sent no hello message within ${limits.helloTimeoutMs} ms`;
      this.refuse(new CairnError('protocol_error', problem));
    } else if (isStalled) {
      logger.debug({ peer, bufferedBytes }, 'closing a client connection: the client does not read its answers');
      this.#stream.destroy();
    } else if (timeouts.isFrameStalled(nowMs, this.#splitter.inFrame && !this.#flow.isPaused, this.#framesRead)) {
      const problem = `the client did not send the rest of a frame within ${limits.frameTimeoutMs} ms`;
      this.refuse(new CairnError('protocol_error', problem));
    } else {
      this.#sendKeepalive();
      const timeoutMs = timeouts.streamTimeoutMs(bufferedBytes);
      for (const range of this.#streams.values()) if (range.isAbandoned(nowMs, timeoutMs)) this.#abandon(range);
      if (timeouts.isIdleTooLong(nowMs, !this.#active && this.#isIdle)) this.#close();
      else if (this.#isLetGo && !this.#active) this.endDrain();
      this.#active = false;
    }
  }

  #abandon(range: ServerPageStream): void {
    const problem =
      `the client did not request the next page within ${this.host.limits.rangeTimeoutMs} ms, ` +
      'so the node ended the read; request the rest again';
    range.end(new SlowClientError('deadline_exceeded', problem));
  }
}

function shuttingDown(): CairnError {
  return new CairnError('shutting_down', 'the node is shutting down; nothing was executed');
}
