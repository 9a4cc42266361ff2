// Counts and times the requests of one connection, and logs slow requests. Most requests are answered while they are
// read, so only the other requests need an object and an entry in a map. Until it is counted, a request has a state:
//
// - *Current*: the request is being read, since `begin`. `answered` or `memoryGet` counts it. `forget` ends it
//   uncounted, because it has no response of its own. Otherwise `hold` or `wait` moves it to one of the next states.
// - *Held*: a Get waits for its confirmation, and held-gets.ts keeps its call. `confirmedGet` counts the Get if memory
//   answers it. Otherwise `resume` makes it a waiting request.
// - *Waiting*: the map has the request under its id. `answered` counts it, and `drop` ends it uncounted. If a client
//   breaks the protocol and uses one id for two requests at a time, only one of them is counted.
import { IdMap } from '../../../base/id-map.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import { OK, type RequestSeries } from '../../observability/request-metrics.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Admission, AdmittedRequest, AuditedCall } from '../admission.ts';
import { addressOfPeer } from '../client-address.ts';

/** What the connections of one server share. */
export interface RequestObservers {
  readonly admission: Admission;
  readonly getSeries: RequestSeries;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/** The key or range of a request; null without an audit log. */
type Names = AuditedCall['names'] | null;

/** A request in flight. Its strings are getters, so they are built only if the request is audited or slow. */
export class BinaryCall implements AdmittedRequest {
  readonly id: number;
  readonly series: RequestSeries;
  readonly partition: number;
  readonly startedMs: number;
  readonly details: RequestDetails;
  /** The client has stopped waiting for this write. */
  isCancelled = false;
  readonly #connection: RequestsUnderWay;
  readonly #names: Names;

  constructor(connection: RequestsUnderWay, id: number, series: RequestSeries, partition: number, names: Names) {
    this.id = id;
    this.series = series;
    this.partition = partition;
    this.startedMs = connection.readMs;
    this.details = connection.details;
    this.#connection = connection;
    this.#names = names;
  }

  get requestId(): string {
    return this.#connection.nameOf(this.id);
  }

  get address(): string {
    return this.#connection.address;
  }

  get user(): string | undefined {
    return this.#connection.user ?? undefined;
  }

  get isFromPlugin(): boolean {
    return this.#connection.isFromPlugin;
  }

  get audited(): AuditedCall | null {
    return this.#names && { what: this.series.label, names: this.#names, user: this.#connection.user };
  }
}

export class RequestsUnderWay {
  readonly #observers: RequestObservers;
  readonly #peer: string;
  /** Finds the call of an open watch, which was counted when it began. */
  readonly #watchOf: (id: number) => AdmittedRequest | undefined;
  readonly #waiting = new IdMap<BinaryCall>();
  /** When the requests arrived that are being read. */
  readMs = 0;
  /** The partition of the current request; -1 without a key and with several. */
  partition = -1;
  /** The series of the current request; null if no request is current. */
  #series: RequestSeries | null = null;
  #id = 0;
  #names: Names = null;
  #requestBytes = 0;
  /** A Get that memory answers usually needs none. */
  #details: RequestDetails | null = null;
  #memoryGets = 0;
  /** Who sends the requests; null while authentication is off. */
  user: string | null = null;
  isFromPlugin = false;
  /** The client's address without its port. */
  readonly address: string;

  constructor(observers: RequestObservers, peer: string, watchOf: (id: number) => AdmittedRequest | undefined) {
    this.#watchOf = watchOf;
    this.#observers = observers;
    this.#peer = peer;
    this.address = addressOfPeer(peer);
  }

  /** Must be called before requests are read. They share one reading of the clock. */
  readingBegins(): void {
    this.readMs = this.#observers.clock.monotonicMs();
  }

  begin(id: number, series: RequestSeries, names: Names, requestBytes: number): void {
    this.#requestBytes = requestBytes;
    this.#details = null;
    this.#id = id;
    this.partition = -1;
    this.#series = series;
    this.#names = names;
  }

  /** The details of the current request. */
  get details(): RequestDetails {
    if (this.#details !== null) return this.#details;
    this.#details = this.#observers.admission.newDetails();
    this.#details.bytes = this.#requestBytes;
    return this.#details;
  }

  /** Returns undefined if the request has been counted already. */
  detailsOf(id: number): RequestDetails | undefined {
    return this.#series !== null && id === this.#id ? this.details : this.#waiting.get(id)?.details;
  }

  /** Adds the size of a response before the request is counted. */
  sent(id: number, bytes: number): void {
    const details = this.#observers.admission.isProfiling ? this.detailsOf(id) : undefined;
    if (details !== undefined) details.bytes += bytes;
  }

  /** Reports the size of a page of a range, or of a part of a watch. */
  streamed(id: number, bytes: number): void {
    const { admission } = this.#observers;
    const call = admission.isProfiling ? (this.waitingCall(id) ?? this.#watchOf(id)) : undefined;
    if (call !== undefined) admission.streamed(call, bytes);
  }

  waitingCall(id: number): BinaryCall | undefined {
    return this.#waiting.get(id);
  }

  get running(): readonly BinaryCall[] {
    return this.#waiting.values();
  }

  /** Does nothing if no request is current. */
  wait(): void {
    if (this.#series !== null) this.#waiting.add(this.hold(this.partition));
  }

  /** Ends the state *current*. The caller keeps the call, or counts it at once. */
  hold(partition: number): BinaryCall {
    const call = new BinaryCall(this, this.#id, this.#series!, partition, this.#names);
    this.#series = null;
    return call;
  }

  resume(call: BinaryCall): void {
    this.#waiting.add(call);
  }

  confirmedGet(call: BinaryCall, valueBytes: number): void {
    call.details.bytes += valueBytes;
    this.#observers.admission.ended(call, OK, this.readMs - call.startedMs);
  }

  forget(): void {
    this.#series = null;
  }

  cancel(id: number): void {
    const call = this.#waiting.get(id);
    if (call !== undefined) call.isCancelled = true;
  }

  drop(id: number): void {
    this.#waiting.take(id);
  }

  /** Memory has answered the current Get. `written` adds it to the metrics. */
  memoryGet(bytes: Uint8Array, keyStart: number, keyLength: number, valueBytes: number): void {
    this.#memoryGets++;
    const { admission, clock, getSeries } = this.#observers;
    const weight = admission.sample(getSeries, this.#requestBytes + valueBytes, this.readMs);
    if (weight > 0 || admission.isAudited) {
      if (weight > 0) this.details.noteKey(bytes, keyStart, keyLength);
      this.details.bytes += valueBytes;
      admission.observe(this.hold(-1), OK, clock.monotonicMs() - this.readMs, weight);
    }
    this.#series = null;
  }

  /** Returns undefined if the request has been counted already. */
  seriesOf(id: number): RequestSeries | undefined {
    return this.#series !== null && id === this.#id ? this.#series : this.#waiting.get(id)?.series;
  }

  /** `code` is `OK`, `aborted`, or the code of the error. */
  answered(id: number, code: string, nowMs = this.#observers.clock.monotonicMs()): void {
    const isCurrent = this.#series !== null && id === this.#id;
    const call = isCurrent ? this.hold(-1) : this.#waiting.take(id);
    if (call !== undefined) this.#observers.admission.ended(call, code, nowMs - call.startedMs);
  }

  /** Must be called when answers are written to the connection. */
  written(): void {
    if (this.#memoryGets === 0) return;
    const { getSeries, clock } = this.#observers;
    getSeries.count(OK, clock.monotonicMs() - this.readMs, this.#memoryGets);
    this.#memoryGets = 0;
  }

  /** Counts the held and the waiting requests as aborted, because the client has gone. */
  abort(held: readonly BinaryCall[]): void {
    const nowMs = this.#observers.clock.monotonicMs();
    for (const call of [...held, ...this.#waiting.takeAll()])
      this.#observers.admission.ended(call, 'aborted', nowMs - call.startedMs);
  }

  /** What log lines call a request. */
  nameOf(id: number): string {
    return `${this.#peer}#${id}`;
  }
}
