import type { ErrorCode } from '../../base/errors.js';
import type { Request } from '../../codec/client-protocol.js';
import { Durations, type Sample } from '../../observability/durations.js';
import type { Metrics } from '../../observability/metrics.js';
import { statusOf } from '../problem.js';

type Body = NonNullable<Request['body']>;

/** The code of a request that was answered without an error. */
export const OK = 'ok';

/** Requests of one kind: how many were answered, how, and how long they took. */
export class RequestKind {
  /** As in metrics and log lines. */
  readonly name: string;
  readonly durations = new Durations();
  #ok = 0;
  readonly #errors = new Map<string, number>();

  constructor(name: string) {
    this.name = name;
  }

  /** Counts `count` requests that took this long each. `code` is `OK` or that of the error. */
  answered(code: string, milliseconds: number, count = 1): void {
    if (code === OK) this.#ok += count;
    else this.#errors.set(code, (this.#errors.get(code) ?? 0) + count);
    this.durations.observe(milliseconds, count);
  }

  /** Requests that the node could not carry out. Others were refused for what the client sent. */
  get failures(): number {
    let failures = 0;
    for (const [code, count] of this.#errors) if (statusOf(code as ErrorCode) >= 500) failures += count;
    return failures;
  }

  *samples(): Iterable<Sample> {
    if (this.#ok > 0) yield { labels: { kind: this.name, code: OK }, value: this.#ok };
    for (const [code, value] of this.#errors) yield { labels: { kind: this.name, code }, value };
  }
}

/** The kinds of request of the binary protocol, with their metrics. */
export class RequestKinds {
  readonly get = new RequestKind('get');
  readonly put = new RequestKind('put');
  readonly #other = new RequestKind('other');
  readonly #byBody: Readonly<Record<Body, RequestKind>>;
  #aborted = 0;

  constructor(metrics: Metrics) {
    const range = new RequestKind('range');
    this.#byBody = {
      hello: new RequestKind('hello'),
      get: this.get,
      put: this.put,
      delete: new RequestKind('delete'),
      patch: new RequestKind('patch'),
      batch: new RequestKind('batch'),
      txn: new RequestKind('txn'),
      versions: new RequestKind('versions'),
      watch: new RequestKind('watch'),
      multiGet: new RequestKind('multi_get'),
      range,
      rangeMore: range,
      rangeStop: range,
      clusterMap: new RequestKind('cluster_map'),
      rights: new RequestKind('rights'),
      ping: new RequestKind('ping'),
    };
    const kinds = [...new Set([...Object.values(this.#byBody), this.#other])];
    const { get, multiGet, versions, put, patch, batch, txn } = this.#byBody;
    const durationsOf = (some: readonly RequestKind[]): Durations[] => some.map(({ durations }) => durations);
    metrics.traffic.add(
      durationsOf([get, multiGet, range, versions]),
      durationsOf([put, this.#byBody.delete, patch, batch, txn]),
      () => kinds.reduce((sum, kind) => sum + kind.failures, 0),
    );
    metrics.counter(
      'cairn_tcp_requests_total',
      'Requests of the binary protocol answered, by kind and error code; ok: without an error',
      ['kind', 'code'],
      () => kinds.flatMap((kind) => [...kind.samples()]),
    );
    metrics.counter(
      'cairn_tcp_aborted_total',
      'Requests of the binary protocol whose client left before the answer',
      [],
      () => [{ labels: {}, value: this.#aborted }],
    );
    metrics.histogram(
      'cairn_tcp_request_duration_seconds',
      'Time from reading a request of the binary protocol to its last answer, by kind',
      () => kinds.map((kind) => [{ kind: kind.name }, kind.durations]),
    );
  }

  /** A request of a kind that only a later version knows counts as `other`. */
  of(request: Request): RequestKind {
    return request.body === undefined ? this.#other : this.#byBody[request.body];
  }

  aborted(): void {
    this.#aborted++;
  }
}
