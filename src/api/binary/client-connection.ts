import type { Identity } from '../../access/identity.js';
import type { Authenticator } from '../../access/authenticator.js';
import type { RateLimits } from '../../access/rate-limits.js';
import { AssertionFailure, unreachable } from '../../base/assert.js';
import { CairnError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import {
  MAX_PROGRESS_FRAME_BYTES,
  MAX_PUT_ANSWER_FRAME_BYTES,
  type HotRequestReader,
  maxGetAnswerFrameBytes,
  maxPageFrameBytes,
  writeAbsentAnswerFrame,
  writeGetAnswerFrame,
  writePageFrame,
  writeProgressFrame,
  writePutAnswerFrame,
} from '../../codec/client-hot-codec.js';
import {
  CONNECTION_ID,
  MAX_HELLO_BYTES,
  PROTOCOL_MAGIC,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type Request,
  type ResponseFields,
  decodeRequest,
  encodeResponse,
  errorToWire,
  frame,
  maxWatchFrameBytes,
} from '../../codec/client-protocol.js';
import { FrameSplitter } from '../../codec/frame.js';
import type { Clock } from '../../ports/clock.js';
import type { Connection } from '../../ports/network.js';
import type { WriterPool } from '../writer-pool.js';
import type { Service } from '../../service/service.js';
import type { ReadOptions } from '../../reads/scan.js';
import type { AuditLog } from '../../observability/audit-log.js';
import type { BodyBudget } from '../body-budget.js';
import { networkOf } from '../client-address.js';
import type { SlowRequestLog } from '../../observability/slow-requests.js';
import type { AnswerWriter } from './answer-writer.js';
import type { ClusterMapFields } from './cluster-map-answer.js';
import { rightsAnswer } from './rights-answer.js';
import { auditedNames, countedKeys, textOf } from './counted-requests.js';
import type { TcpLimits } from './limits.js';
import type { PageStream } from './page-stream.js';
import { RangeStream, type RangeOwner, type RangePage } from './range-stream.js';
import { OK, type RequestKind, type RequestKinds } from './request-kinds.js';
import { RequestsUnderWay } from './requests-under-way.js';
import { LATEST_READ, keyProblem, readOptionsOf } from './requests.js';
import { WatchStream, type WatchOwner } from './watch-stream.js';
import { type AnswerSink, type CallKind, type UnaryRequests, answerTooLarge } from './unary-requests.js';

/** What the connections of one server share. */
export interface ConnectionHost {
  readonly service: Service;
  readonly limits: TcpLimits;
  readonly logger: Logger;
  /** Null: the port has no authentication. */
  readonly access: Authenticator | null;
  /** For clients that don't have to say who they are. */
  readonly requests: UnaryRequests;
  requestsOf(service: Service, user: string): UnaryRequests;
  readonly kinds: RequestKinds;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly slowRequests: SlowRequestLog;
  readonly audit: Pick<AuditLog, 'record'> | null;
  readonly rateLimits: RateLimits;
  clusterMap(): ClusterMapFields;
  readonly writer: AnswerWriter;
  readonly writers: WriterPool;
  readonly reader: HotRequestReader;
  readonly draining: boolean;
  /** For requests that have not arrived as a whole. */
  readonly bodies: BodyBudget;
  /** Output that waits for slow peers. */
  unreadBytes: number;
  /** Asks for `finishTurn` at the end of this loop turn. */
  wake(connection: ClientConnection): void;
  closed(connection: ClientConnection): void;
}

/** Larger ones are written without another copy, and only while `maxUnreadBytes` has room. */
const LARGE_ANSWER_BYTES = 64 << 10;

type State =
  /** Waits for the hello. */
  | 'hello'
  | 'open'
  /** The last answer is being sent. Further input is dropped. */
  | 'closing'
  | 'closed';

/**
 * The connection of one client. Gets that memory can answer are answered at once, other requests
 * when the service calls back. All answers of one loop turn leave in one write. An error here costs
 * only this connection (rule bad-input-costs-one-connection).
 */
export class ClientConnection implements AnswerSink, RangeOwner, WatchOwner {
  readonly #host: ConnectionHost;
  readonly #stream: Connection;
  readonly #underWay: RequestsUnderWay;
  /** For rate limits of clients without a user. */
  readonly #network: string;
  /** The partition of the request that is being read; -1 without a key and with several. */
  #partition = -1;
  readonly #splitter: FrameSplitter;
  #state: State = 'hello';
  /** Null while nobody has to say who he is. */
  #identity: Identity | null = null;
  /** What this client may do. */
  #service: Service;
  #requests: UnaryRequests;
  #inFlight = 0;
  #waitingReads = 0;
  /** Ranges and watches. */
  readonly #streams = new Map<number, PageStream>();
  /** Answers to puts since the last write: id, revision, id, revision. */
  #putAnswers: number[] = [];
  /** The same of watches that have told their progress. */
  #progress: number[] = [];
  #frames: Uint8Array[] = [];
  #reading = false;
  #paused = false;
  /** At least `maxBufferedBytes` wait for the peer. `onDrain` ends this. */
  #outputFull = false;
  /** What this connection has added to `unreadBytes` of the host. */
  #unreadBytes = 0;
  #peerEnded = false;
  #awake = false;

  // `sweep` compares these with the time or the state at its last call.
  #openedMs: number;
  #active = true;
  #activeMs: number;
  #closingMs = 0;
  #framesRead = 0;
  #frameMs: number;
  #framesReadAtFrameMs = 0;
  #writtenBytes = 0;
  #takenBytes = 0;
  #takenMs: number;

  constructor(stream: Connection, host: ConnectionHost, nowMs: number) {
    this.#stream = stream;
    this.#host = host;
    this.#splitter = new FrameSplitter(MAX_HELLO_BYTES, host.bodies);
    this.#service = host.service;
    this.#requests = host.requests;
    this.#underWay = new RequestsUnderWay(host, stream.peer);
    this.#network = networkOf(this.#underWay.address);
    this.#openedMs = this.#activeMs = this.#frameMs = this.#takenMs = nowMs;
    stream.onData = (chunk) => this.#receive(chunk);
    stream.onDrain = () => this.#drained();
    stream.onEnd = () => {
      this.#peerEnded = true;
      this.#endWhenDone();
    };
    stream.onClose = () => this.#closed();
  }

  get isOpen(): boolean {
    return this.#state !== 'closed';
  }

  get acceptsPages(): boolean {
    return !this.#outputFull;
  }

  // --- Input ---

  #receive(chunk: Uint8Array): void {
    if (this.#state === 'closing' || this.#state === 'closed') return;
    this.#active = true;
    this.#splitter.push(chunk);
    this.#readRequests();
  }

  /** Reads requests until the input ends or a limit is reached, then writes the answers so far. */
  #readRequests(): void {
    if (this.#reading) return;
    this.#reading = true;
    this.#underWay.readingBegins();
    let waits = false;
    while (this.#state === 'hello' || this.#state === 'open') {
      if (this.#mustWait()) {
        waits = true;
        break;
      }
      if (!this.#nextRequest()) break;
      if (this.#host.writer.pendingBytes >= this.#host.limits.maxBufferedBytes) this.#flush();
    }
    this.#flush();
    this.#reading = false;
    if (waits !== this.#paused && this.#state !== 'closed') {
      this.#paused = waits;
      if (waits) this.#stream.pause();
      else this.#stream.resume();
    }
    if (!waits && this.#peerEnded) this.#endWhenDone();
  }

  #mustWait(): boolean {
    const limits = this.#host.limits;
    return this.#inFlight >= limits.maxInFlight || this.#waitingReads >= limits.maxWaitingReads || this.#outputFull;
  }

  /** False when the next request is incomplete, or the connection ends. */
  #nextRequest(): boolean {
    try {
      if (!this.#splitter.next()) return false;
    } catch (error) {
      this.#fail(CONNECTION_ID, expected(error));
      return false;
    }
    this.#framesRead++;
    const { bytes, start, end } = this.#splitter;
    const { reader, kinds } = this.#host;
    if (this.#state === 'open') {
      const plain = reader.read(bytes, start, end);
      if (plain !== 'other') {
        this.#admit(reader.id, kinds[plain], null);
        return true;
      }
    }
    let request: Request;
    try {
      request = decodeRequest(bytes, start, end);
    } catch (error) {
      this.#fail(CONNECTION_ID, expected(error));
      return false;
    }
    this.#admit(request.id, kinds.of(request), request);
    return true;
  }

  /**
   * Every request of the binary protocol passes here first, so this checks what must hold for all.
   * `request` is null for a plain Get or Put: the host's reader then has its fields.
   */
  #admit(id: number, kind: RequestKind, request: Request | null): void {
    const underWay = this.#underWay;
    if (this.#host.audit === null) underWay.begin(id, kind);
    else underWay.begin(id, kind, request === null ? { key: this.#plainKey() } : auditedNames(request));
    this.#partition = -1;
    if (request !== null && this.#state === 'hello') this.#hello(request);
    else if (id === CONNECTION_ID) {
      const problem = 'expected a request id of at least 1, found 0 or none';
      this.#fail(CONNECTION_ID, new CairnError('protocol_error', problem));
    } else if (this.#host.draining) this.answerError(id, shuttingDown());
    else if (this.#mayCall(id) && this.#isWithinLimit(id, request)) {
      if (request !== null) this.#dispatch(request);
      else this.#plain(kind);
    }
    if (underWay.waits) underWay.wait(this.#partition);
  }

  /** False if the connection ends, because its token does not count any more, or it needs one now. */
  #mayCall(id: number): boolean {
    const { access } = this.#host;
    if (access === null) return true;
    if (!access.isRequired) {
      if (this.#identity !== null) this.#serve(null);
      return true;
    }
    const refusal = this.#identity === null ? access.strangerRefusal() : this.#identity.refusal();
    if (refusal === null) return true;
    this.#fail(id, refusal);
    return false;
  }

  /** False if it has answered the request, as the client sends too many. */
  #isWithinLimit(id: number, request: Request | null): boolean {
    const { rateLimits } = this.#host;
    const identity = this.#identity;
    const allowance = identity === null ? rateLimits.ofNetwork(this.#network) : rateLimits.ofUser(identity);
    if (allowance === null) return true;
    const keys = request === null ? 1 : countedKeys(request);
    if (keys === 0) return true;
    const refusal = allowance.take(this.#underWay.readMs);
    if (refusal === null) allowance.charge(keys);
    else this.answerError(id, refusal);
    return refusal === null;
  }

  /** Of the Get or Put that the host's reader has just read. */
  #plainKey(): string {
    const { keyStart, keyLength } = this.#host.reader;
    return textOf(this.#splitter.bytes.subarray(keyStart, keyStart + keyLength));
  }

  /** Executes the Get or Put that the host's reader has just read. */
  #plain(kind: RequestKind): void {
    const { reader, kinds } = this.#host;
    const { bytes } = this.#splitter;
    if (kind === kinds.put) this.#requests.plainPut(this, bytes, reader);
    else this.#get(reader.id, bytes, reader.keyStart, reader.keyLength, LATEST_READ);
  }

  #hello(request: Request): void {
    const hello = request.hello;
    const { service, limits } = this.#host;
    if (!hello || hello.magic !== PROTOCOL_MAGIC) {
      const found = hello ? `magic 0x${(hello.magic ?? 0).toString(16)}` : (request.body ?? 'something else');
      this.#fail(
        request.id,
        new CairnError('protocol_error', `expected a hello with magic 0x4e524943 first, found ${found}`),
      );
      return;
    }
    if (hello.versionMajor !== PROTOCOL_MAJOR) {
      const problem = `expected protocol version ${PROTOCOL_MAJOR}.x, found ${hello.versionMajor ?? 0}.${hello.versionMinor ?? 0}`;
      const extra = { versionMajor: PROTOCOL_MAJOR, versionMinor: PROTOCOL_MINOR };
      this.#fail(request.id, new CairnError('protocol_error', problem, { extra }));
      return;
    }
    try {
      this.#identify(hello.token ?? '');
    } catch (error) {
      // So a client can find out whose port this is before it sends a token.
      const { code, message, extra } = expected(error);
      const { clusterId } = service.status();
      this.#fail(request.id, new CairnError(code, message, { extra: { ...extra, clusterId } }));
      return;
    }
    const status = service.status();
    if (hello.clusterId && hello.clusterId !== status.clusterId) {
      const problem = `expected a client of cluster ${status.clusterId}, found one of ${hello.clusterId}`;
      this.#fail(request.id, new CairnError('protocol_error', problem));
      return;
    }
    if (this.#host.draining) {
      this.#fail(request.id, shuttingDown());
      return;
    }
    this.#state = 'open';
    this.#splitter.maxFrameBytes = limits.maxFrameBytes;
    this.answer({
      id: request.id,
      hello: {
        magic: PROTOCOL_MAGIC,
        versionMajor: PROTOCOL_MAJOR,
        versionMinor: PROTOCOL_MINOR,
        nodeId: service.nodeId,
        clusterId: status.clusterId,
        serverVersion: status.version,
        maxFrameBytes: limits.maxFrameBytes,
        maxInFlight: limits.maxInFlight,
        maxValueBytes: limits.maxValueBytes,
        partitionCount: status.partitions.length,
        hasUser: this.#identity !== null,
      },
    });
  }

  /** Throws `unauthenticated`. */
  #identify(token: string): void {
    const { access } = this.#host;
    if (access === null || !access.isRequired) return;
    const { certifiedUser, certifiedUntilMs = Infinity, certificateProblem } = this.#stream;
    if (token === '' && certificateProblem !== undefined) {
      const expected = 'expected a token, or a certificate for one user';
      throw new CairnError('unauthenticated', `${expected}, found ${certificateProblem}`);
    }
    const identity =
      token === '' && certifiedUser !== undefined
        ? access.ofCertificate(certifiedUser, certifiedUntilMs)
        : access.identify(token);
    const refusal = identity.refusal();
    if (refusal !== null) throw refusal;
    this.#serve(identity);
  }

  #serve(identity: Identity | null): void {
    const { service, requests } = this.#host;
    this.#identity = identity;
    this.#underWay.user = identity?.user ?? null;
    this.#service = identity === null ? service : identity.over(service);
    this.#requests = identity === null ? requests : this.#host.requestsOf(this.#service, identity.user);
  }

  #dispatch(request: Request): void {
    const { id, body } = request;
    const requests = this.#requests;
    switch (body) {
      case 'get': {
        const key = request.get!.key ?? new Uint8Array(0);
        const options = readOptionsOf(request.get!);
        if (options instanceof CairnError) this.answerError(id, options);
        else if (options.at !== 0) requests.get(this, id, key, options);
        else this.#get(id, key, 0, key.length, options);
        return;
      }
      case 'put':
      case 'delete':
      case 'patch':
      case 'batch':
      case 'txn':
        return requests.write(this, id, request);
      case 'versions':
        return requests.versions(this, id, request.versions!);
      case 'multiGet':
        return requests.multiGet(this, id, request.multiGet!);
      case 'range': {
        const range = new RangeStream(id, request.range!, this, this.#host.limits);
        if (this.#mayStream(range)) range.start(this.#service, request.range!);
        return;
      }
      case 'watch': {
        const watch = new WatchStream(id, request.watch!, this);
        if (this.#mayStream(watch)) watch.start(this.#service, request.watch!);
        return;
      }
      case 'rangeMore':
        this.#underWay.forget();
        this.#streams.get(request.rangeMore!.rangeId ?? 0)?.more(request.rangeMore!.credits ?? 0);
        return;
      case 'rangeStop': {
        this.#underWay.forget();
        const rangeId = request.rangeStop!.rangeId ?? 0;
        if (this.#streams.has(rangeId)) this.#underWay.answered(rangeId, OK);
        return this.#stopStream(rangeId);
      }
      case 'ping':
        this.answer({ id, ping: {} });
        return;
      case 'clusterMap':
        this.answer({ id, clusterMap: this.#host.clusterMap() });
        return;
      case 'rights':
        this.answer({ id, rights: rightsAnswer(this.#identity) });
        return;
      case 'hello':
        this.#fail(id, new CairnError('protocol_error', 'expected one hello, found a second'));
        return;
      case undefined:
        this.answerError(
          id,
          new CairnError('not_implemented', 'expected a request kind that this version knows, found another'),
        );
        return;
      default:
        unreachable(body);
    }
  }

  // --- Requests ---

  /** Answers at once when the key is in memory. */
  #get(id: number, bytes: Uint8Array, keyStart: number, keyLength: number, options: ReadOptions): void {
    const problem = keyProblem(keyLength);
    if (problem !== null) {
      this.answerError(id, problem);
      return;
    }
    const { writer } = this.#host;
    const service = this.#service;
    const outcome = service.tryGet(bytes, keyStart, keyLength);
    if (outcome === 'blocked') {
      this.#requests.get(this, id, bytes.subarray(keyStart, keyStart + keyLength), options);
      return;
    }
    this.#underWay.instantGet();
    const found = service.found;
    if (outcome === 'absent') {
      writer.reserve(MAX_PUT_ANSWER_FRAME_BYTES);
      writer.at = writeAbsentAnswerFrame(writer.bytes, writer.at, id);
      return;
    }
    writer.reserve(maxGetAnswerFrameBytes(found.length, found.contentType.length));
    writer.at = writeGetAnswerFrame(
      writer.bytes,
      writer.at,
      id,
      found.bytes,
      found.start,
      found.length,
      found.revision,
      found.expiresAtMs,
      found.contentType,
    );
  }

  /** Adds a range or watch to those under way, or refuses it. */
  #mayStream(stream: PageStream): boolean {
    const { limits } = this.#host;
    const { id } = stream;
    if (this.#streams.has(id)) {
      const problem = `expected a new request id, found ${id}, which a range or watch under way has`;
      this.#fail(id, new CairnError('protocol_error', problem));
      return false;
    }
    if (this.#streams.size >= limits.maxRanges) {
      const problem = `expected at most ${limits.maxRanges} ranges and watches under way on one connection, found one more`;
      this.answerError(id, new CairnError('overloaded', problem, { extra: { maxRanges: limits.maxRanges } }));
      return false;
    }
    this.#streams.set(id, stream);
    return true;
  }

  #stopStream(id: number): void {
    this.#streams.get(id)?.stop();
    this.#streams.delete(id);
  }

  get isDraining(): boolean {
    return this.#host.draining;
  }

  watchBegan(id: number): void {
    this.#underWay.answered(id, OK);
  }

  sendPart(id: number, watch: NonNullable<ResponseFields['watch']>): void {
    const { maxFrameBytes, maxValueBytes } = this.#host.limits;
    this.answer({ id, watch }, maxWatchFrameBytes(maxFrameBytes, maxValueBytes));
    this.#flush();
  }

  sendProgress(id: number, revision: number): void {
    if (this.#state === 'closed') return;
    this.#progress.push(id, revision);
    this.#wake();
  }

  get writers(): WriterPool {
    return this.#host.writers;
  }

  sendPage(id: number, { items, revision, done, stalenessMs }: RangePage): void {
    if (this.#state === 'closed') return;
    const { writer, limits } = this.#host;
    const frameBytes = maxPageFrameBytes(items.length);
    if (frameBytes > limits.maxFrameBytes) this.answerError(id, answerTooLarge(limits.maxFrameBytes));
    else {
      writer.reserve(frameBytes);
      writer.at = writePageFrame(writer.bytes, writer.at, id, items, revision, done, stalenessMs);
    }
    // The range reads on in the same turn, so `acceptsPages` must already count this page.
    this.#flush();
  }

  streamEnded(id: number, error: CairnError | null): void {
    this.#streams.delete(id);
    if (error !== null) this.answerError(id, error);
    else this.#underWay.answered(id, OK);
    this.#wake();
  }

  unexpected(error: unknown, id: number): CairnError {
    // A broken invariant is not answered: as an unhandled rejection it ends the process.
    if (error instanceof AssertionFailure) throw error;
    const requestId = this.#underWay.nameOf(id);
    this.#host.logger.error({ err: error, requestId }, 'a client request failed unexpectedly');
    return new CairnError('internal', 'the request failed; the log of the node says why', { cause: error });
  }

  began(kind: CallKind, partition: number): void {
    this.#partition = partition;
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
    this.#putAnswers.push(id, revision);
  }

  answer(response: ResponseFields, maxFrameBytes = this.#host.limits.maxFrameBytes): void {
    if (this.#state === 'closed') return;
    const id = response.id ?? CONNECTION_ID;
    let message = encodeResponse(response);
    let code = response.error?.code ?? OK;
    const error =
      message.len > maxFrameBytes
        ? answerTooLarge(maxFrameBytes)
        : message.len > LARGE_ANSWER_BYTES
          ? this.#noRoomFor(response, message.len)
          : null;
    if (error !== null) {
      message = encodeResponse({ id, error: errorToWire(error) });
      code = error.code;
    }
    this.#underWay.answered(id, code);
    this.#frames.push(frame(message));
    // The next answer of this turn must find this one counted.
    if (message.len > LARGE_ANSWER_BYTES) this.#countUnread(this.#unreadBytes + message.len);
    this.#wake();
  }

  /** Null if there is room. A watch sends no more than its client reads, and a batch gets no values. */
  #noRoomFor({ watch, batch, txn }: ResponseFields, bytes: number): CairnError | null {
    const { limits, unreadBytes } = this.#host;
    if (watch || batch || unreadBytes + bytes <= limits.maxUnreadBytes) return null;
    const problem = `${unreadBytes} bytes of answers wait for clients that read slowly; retry`;
    // A transaction has taken effect already, so its answer must not say that it was refused.
    return new CairnError(txn ? 'deadline_exceeded' : 'overloaded', problem);
  }

  answerError(id: number, error: CairnError): void {
    this.answer({ id, error: errorToWire(error) });
  }

  #wake(): void {
    if (this.#awake || this.#reading || this.#state === 'closed') return;
    this.#awake = true;
    this.#host.wake(this);
  }

  /** Called at the end of a loop turn in which there were answers. */
  finishTurn(): void {
    this.#awake = false;
    if (this.#state === 'closed') return;
    this.#flush();
    if (this.#paused) this.#readRequests();
    this.#endWhenDone();
  }

  #flush(): void {
    const writer = this.#host.writer;
    if (this.#putAnswers.length > 0) this.#writePutAnswers();
    if (this.#progress.length > 0) this.#writeProgress();
    if (this.#frames.length > 0) {
      const frames = this.#frames;
      this.#frames = [];
      for (const each of frames) {
        if (each.length <= LARGE_ANSWER_BYTES) writer.append(each);
        else {
          this.#write(writer.take());
          this.#write(each);
        }
      }
    }
    if (writer.pendingBytes > 0) this.#write(writer.take());
  }

  #write(bytes: Uint8Array): void {
    if (bytes.length === 0 || this.#state === 'closed') return;
    this.#underWay.written();
    this.#writtenBytes += bytes.length;
    this.#stream.write(bytes);
    const { bufferedBytes } = this.#stream;
    if (bufferedBytes >= this.#host.limits.maxBufferedBytes) {
      this.#outputFull = true;
      this.#countUnread(bufferedBytes);
    } else if (this.#unreadBytes > 0) this.#countUnread(0);
  }

  #countUnread(bytes: number): void {
    this.#host.unreadBytes += bytes - this.#unreadBytes;
    this.#unreadBytes = bytes;
  }

  #writePutAnswers(): void {
    const { writer, clock } = this.#host;
    const answers = this.#putAnswers;
    const nowMs = clock.monotonicMs();
    this.#putAnswers = [];
    for (let i = 0; i < answers.length; i += 2) {
      const id = answers[i]!;
      this.#underWay.answered(id, OK, nowMs);
      writer.reserve(MAX_PUT_ANSWER_FRAME_BYTES);
      writer.at = writePutAnswerFrame(writer.bytes, writer.at, id, answers[i + 1]!);
    }
  }

  #writeProgress(): void {
    const { writer } = this.#host;
    const progress = this.#progress;
    writer.reserve((progress.length / 2) * MAX_PROGRESS_FRAME_BYTES);
    for (let i = 0; i < progress.length; i += 2) {
      writer.at = writeProgressFrame(writer.bytes, writer.at, progress[i]!, progress[i + 1]!);
    }
    this.#progress = [];
  }

  #drained(): void {
    if (!this.#outputFull) return;
    this.#outputFull = false;
    this.#countUnread(0);
    for (const range of this.#streams.values()) range.resume();
    if (this.#paused) this.#readRequests();
  }

  // --- The end ---

  /** Answers with the error, then closes. Input that is still to come is dropped. */
  #fail(id: number, error: CairnError): void {
    this.#host.logger.debug(
      { peer: this.#stream.peer, code: error.code, reason: error.message },
      'closing a client connection',
    );
    this.answerError(id, error);
    this.#close();
  }

  #close(): void {
    if (this.#state === 'closing' || this.#state === 'closed') return;
    this.#flush();
    this.#state = 'closing';
    this.#stopStreams();
    this.#stream.end();
  }

  /** For a connection over the limit. */
  refuse(error: CairnError): void {
    this.#fail(CONNECTION_ID, error);
  }

  get #isIdle(): boolean {
    return this.#inFlight === 0 && this.#streams.size === 0;
  }

  #endWhenDone(): void {
    if (!this.#peerEnded || this.#paused) return;
    // The peer sends nothing more, so a range without credits can't go on.
    for (const range of this.#streams.values()) if (range.isStarved) this.#stopStream(range.id);
    if (this.#isIdle) this.#close();
  }

  /** Tells the client that the node shuts down. Requests under way are still answered. */
  startDrain(): void {
    if (this.#state !== 'open') return;
    this.answer({ id: CONNECTION_ID, error: errorToWire(shuttingDown()) });
  }

  /**
   * Closes the connection when every request that was read has been answered. Its last message
   * tells the client that requests without an answer were not executed.
   */
  endDrain(): void {
    if (this.#state === 'hello') this.#fail(CONNECTION_ID, shuttingDown());
    if (this.#state !== 'open' || !this.#isIdle) return;
    const drained = new CairnError('shutting_down', 'the node is shutting down', { extra: { drained: true } });
    this.#fail(CONNECTION_ID, drained);
  }

  destroy(): void {
    if (this.#state === 'closed') return;
    this.#stream.destroy();
  }

  #closed(): void {
    this.#state = 'closed';
    this.#countUnread(0);
    this.#splitter.drop();
    this.#underWay.abort();
    this.#frames = [];
    this.#putAnswers = [];
    this.#progress = [];
    this.#stopStreams();
    this.#host.closed(this);
  }

  #stopStreams(): void {
    for (const range of this.#streams.values()) range.stop();
    this.#streams.clear();
  }

  // --- Time-outs ---

  /** Checks all time-outs. Called every `sweepMs`. */
  sweep(nowMs: number): void {
    const { limits } = this.#host;
    if (this.#state === 'closed') return;
    if (this.#state === 'closing') {
      // The connection stays while the peer still reads its answers.
      if (this.#closingMs === 0 || (this.#stream.bufferedBytes > 0 && !this.#hasStalledOutput(nowMs)))
        this.#closingMs = nowMs;
      else if (nowMs - this.#closingMs >= limits.lingerMs) this.#stream.destroy();
      return;
    }
    if (this.#state === 'hello' && nowMs - this.#openedMs >= limits.helloTimeoutMs) {
      this.#fail(
        CONNECTION_ID,
        new CairnError('protocol_error', `expected a hello within ${limits.helloTimeoutMs} ms`),
      );
      return;
    }
    if (this.#hasStalledOutput(nowMs)) {
      this.#host.logger.debug(
        { peer: this.#stream.peer, bufferedBytes: this.#stream.bufferedBytes },
        'closing a client connection: the client does not read its answers',
      );
      this.#stream.destroy();
      return;
    }
    if (this.#hasStalledFrame(nowMs)) {
      this.#fail(
        CONNECTION_ID,
        new CairnError('protocol_error', `expected the rest of a frame within ${limits.frameTimeoutMs} ms`),
      );
      return;
    }
    for (const range of this.#streams.values())
      if (range.isAbandoned(nowMs, limits.rangeTimeoutMs)) this.#abandon(range);
    if (this.#active || !this.#isIdle) {
      this.#active = false;
      this.#activeMs = nowMs;
    } else if (nowMs - this.#activeMs >= limits.idleTimeoutMs) this.#close();
  }

  #abandon(range: PageStream): void {
    this.#stopStream(range.id);
    const problem = `expected a request for more pages within ${this.#host.limits.rangeTimeoutMs} ms`;
    this.answerError(range.id, new CairnError('deadline_exceeded', problem));
  }

  #hasStalledOutput(nowMs: number): boolean {
    const buffered = this.#stream.bufferedBytes;
    const taken = this.#writtenBytes - buffered;
    if (buffered === 0 || taken !== this.#takenBytes) {
      this.#takenBytes = taken;
      this.#takenMs = nowMs;
    }
    return nowMs - this.#takenMs >= this.#host.limits.writeTimeoutMs;
  }

  #hasStalledFrame(nowMs: number): boolean {
    if (!this.#splitter.inFrame || this.#paused || this.#framesRead !== this.#framesReadAtFrameMs) {
      this.#framesReadAtFrameMs = this.#framesRead;
      this.#frameMs = nowMs;
    }
    return nowMs - this.#frameMs >= this.#host.limits.frameTimeoutMs;
  }
}

function shuttingDown(): CairnError {
  return new CairnError('shutting_down', 'the node is shutting down; nothing was executed');
}

/** Returns a CairnError. Throws anything else, which is a bug. */
function expected(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  throw error;
}
