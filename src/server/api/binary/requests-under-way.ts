import { IdMap } from '../../../base/id-map.js';
import type { RequestDetails } from '../../observability/request-details.js';
import { OK, type RequestSeries } from '../../observability/request-metrics.js';
import type { Clock } from '../../../ports/clock.js';
import type { Admission, AdmittedRequest, AuditedCall } from '../admission.js';
import { addressOfPeer } from '../client-address.js';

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

/**
 * Counts and times the requests of one connection, and logs slow ones. Most are answered while they
 * are read, so only the others need an entry in a map. When a client breaks the protocol and uses
 * an id twice at a time, only one of the two requests is counted.
 */
export class RequestsUnderWay {
  readonly #observers: RequestObservers;
  readonly #peer: string;
  readonly #waiting = new IdMap<BinaryCall>();
  /** When the requests arrived that are being read. */
  readMs = 0;
  /** The series of the request that is being read; null when it has been answered. */
  #series: RequestSeries | null = null;
  #id = 0;
  #names: Names = null;
  #weight: number | null = null;
  #requestBytes = 0;
  /** A Get that memory answers usually needs none. */
  #details: RequestDetails | null = null;
  #memoryGets = 0;
  /** Who sends the requests; null while authentication is off. */
  user: string | null = null;
  isFromPlugin = false;
  /** The client's address without its port. */
  readonly address: string;

  /** `peer` is the client's address. */
  constructor(observers: RequestObservers, peer: string) {
    this.#observers = observers;
    this.#peer = peer;
    this.address = addressOfPeer(peer);
  }

  /** Must be called before requests are read. They share one reading of the clock. */
  readingBegins(): void {
    this.readMs = this.#observers.clock.monotonicMs();
  }

  begin(id: number, series: RequestSeries, names: Names, requestBytes: number): void {
    this.#weight = this.#observers.admission.sample(series);
    this.#requestBytes = requestBytes;
    this.#details = null;
    this.#id = id;
    this.#series = series;
    this.#names = names;
  }

  /** Whether `cairn top` counts the request that began last. */
  get isSampled(): boolean {
    return this.#weight !== null && this.#weight > 0;
  }

  /** The details of the request that began last. */
  get details(): RequestDetails {
    if (this.#details !== null) return this.#details;
    this.#details = this.#observers.admission.newDetails(this.#weight);
    this.#details.bytes = this.#requestBytes;
    return this.#details;
  }

  /** Returns undefined if the request has been counted already. */
  detailsOf(id: number): RequestDetails | undefined {
    return this.#series !== null && id === this.#id ? this.details : this.#waiting.get(id)?.details;
  }

  /** Adds the size of a response, or of a page, before the request is counted. */
  sent(id: number, bytes: number): void {
    const details = this.#observers.admission.isProfiling ? this.detailsOf(id) : undefined;
    if (details !== undefined) details.bytes += bytes;
  }

  get running(): readonly BinaryCall[] {
    return this.#waiting.values();
  }

  /** Whether the request that began last waits for its answer. */
  get waits(): boolean {
    return this.#series !== null;
  }

  /** The request that began last is answered later. `partition` is -1 without a key. */
  wait(partition: number): void {
    this.#waiting.add(this.#take(partition));
  }

  /** The caller keeps the request that began last, until it passes the request to `confirmedGet` or `resume`. */
  hold(partition: number): BinaryCall {
    return this.#take(partition);
  }

  /** A request that was held waits for its answer like any other. */
  resume(call: BinaryCall): void {
    this.#waiting.add(call);
  }

  /** Memory has answered a Get that was held. */
  confirmedGet(call: BinaryCall, valueBytes: number): void {
    call.details.bytes += valueBytes;
    this.#observers.admission.ended(call, OK, this.readMs - call.startedMs);
  }

  /** The request that began last has no answer of its own. */
  forget(): void {
    this.#series = null;
  }

  /** The answer to this waiting request will not be counted. */
  drop(id: number): void {
    this.#waiting.take(id);
  }

  /** The request that began last is a Get that memory has answered. It is counted by `written`. */
  memoryGet(): void {
    this.#memoryGets++;
    const { admission, clock } = this.#observers;
    if (admission.isAudited || this.isSampled) admission.observe(this.#take(-1), OK, clock.monotonicMs() - this.readMs);
    this.#series = null;
  }

  /** Returns undefined if the request has been counted already. */
  seriesOf(id: number): RequestSeries | undefined {
    return this.#series !== null && id === this.#id ? this.#series : this.#waiting.get(id)?.series;
  }

  /** `code` is `OK`, `aborted`, or the code of the error. */
  answered(id: number, code: string, nowMs = this.#observers.clock.monotonicMs()): void {
    const isBeingRead = this.#series !== null && id === this.#id;
    const call = isBeingRead ? this.#take(-1) : this.#waiting.take(id);
    if (call !== undefined) this.#observers.admission.ended(call, code, nowMs - call.startedMs);
  }

  /** Must be called when answers are written to the connection. */
  written(): void {
    if (this.#memoryGets === 0) return;
    const { getSeries, clock } = this.#observers;
    getSeries.count(OK, clock.monotonicMs() - this.readMs, this.#memoryGets);
    this.#memoryGets = 0;
  }

  /** The client has gone. */
  abort(held: readonly BinaryCall[]): void {
    const nowMs = this.#observers.clock.monotonicMs();
    for (const call of [...held, ...this.#waiting.takeAll()])
      this.#observers.admission.ended(call, 'aborted', nowMs - call.startedMs);
  }

  /** What log lines call a request. */
  nameOf(id: number): string {
    return `${this.#peer}#${id}`;
  }

  /** Takes the request that began last. */
  #take(partition: number): BinaryCall {
    const call = new BinaryCall(this, this.#id, this.#series!, partition, this.#names);
    this.#series = null;
    return call;
  }
}
