import http, { type ClientRequest, type IncomingMessage, type RequestOptions } from 'node:http';
import https from 'node:https';
import { credentialsOf, hostOf, shownAddress } from '../../base/sink-address.js';
import type { Clock, Timer } from '../../ports/clock.js';
import { SINK_TIMEOUT_MS, SinkError, type MessageSink, type WebhookSpec } from '../../ports/sink.js';
import { networkReason } from './network-reason.js';
import { retryAfterMs } from './retry-after.js';
import { WebhookSigner } from './webhook-signer.js';

/**
 * The body of an answer is read only so that the connection can be used again. One that is larger
 * or takes longer ends the connection, and its status counts all the same.
 */
const [MAX_ANSWER_BYTES, ANSWER_BODY_MS] = [64 << 10, 1000];
const GONE = 410;

/**
 * POSTs each batch over one connection that is kept alive. It uses `node:http`, which follows no
 * redirect, and takes a fraction of the CPU time of `fetch`.
 */
export class WebhookSink implements MessageSink {
  readonly #name: string;
  readonly #clock: Clock;
  readonly #signer: WebhookSigner;
  readonly #agent: http.Agent;
  readonly #request: (options: RequestOptions) => ClientRequest;
  readonly #target: Pick<RequestOptions, 'host' | 'port' | 'path'>;
  /** Names and values. Node writes such a list as it is, and adds no `host`. */
  readonly #headers: readonly string[];
  #exchange: Exchange | null = null;
  #isClosed = false;

  constructor(spec: WebhookSpec, clock: Clock) {
    const url = new URL(spec.url);
    const library = url.protocol === 'https:' ? https : http;
    const credentials = credentialsOf(url);
    const basic = credentials && Buffer.from(`${credentials.user}:${credentials.password}`).toString('base64');
    this.#name = shownAddress(spec.url);
    this.#clock = clock;
    this.#signer = new WebhookSigner(spec, clock);
    this.#agent = new library.Agent({ keepAlive: true });
    this.#request = library.request;
    this.#target = { host: hostOf(url), port: url.port, path: url.pathname + url.search };
    this.#headers = ['host', url.host, 'user-agent', 'cairn', 'content-type', 'application/json'].concat(
      basic === null ? [] : ['authorization', `Basic ${basic}`],
    );
  }

  async send(body: Uint8Array): Promise<void> {
    const deadlineMs = this.#clock.monotonicMs() + SINK_TIMEOUT_MS;
    const headers = this.#headers.concat('content-length', String(body.length), await this.#signer.headers(body));
    let outcome = await this.#post(headers, body, deadlineMs);
    // The receiver has closed the idle connection just as the request went out. That is no fault
    // of its own, so a new connection gets the request at once.
    if (outcome.answer === null && outcome.wasStale) outcome = await this.#post(headers, body, deadlineMs);
    const { answer, failure } = outcome;
    if (answer !== null && !isSuccess(answer)) throw this.#refusal(answer);
    if (failure !== null) throw new SinkError(`${this.#name}: expected an answer with status 2xx, found ${failure}`);
  }

  close(): void {
    this.#isClosed = true;
    this.#exchange?.abort(STOPPED);
    this.#agent.destroy();
  }

  #post(headers: readonly string[], body: Uint8Array, deadlineMs: number): Promise<Outcome> {
    if (this.#isClosed) return Promise.resolve({ answer: null, failure: STOPPED, wasStale: false });
    const { host, port, path } = this.#target;
    const request = this.#request({ host, port, path, method: 'POST', agent: this.#agent, headers });
    return new Promise((resolve) => {
      this.#exchange = new Exchange(request, this.#clock, deadlineMs, resolve);
      this.#exchange.send(body);
    });
  }

  #refusal({ statusCode: status = 0, headers }: IncomingMessage): SinkError {
    let advice = '';
    if (status >= 300 && status < 400) advice = '; a feed follows no redirect, so give it the final URL';
    if (status === GONE) advice = '; the receiver wants no more';
    if (status === 413) advice = '; lower maxBytes of the feed, or let the receiver take larger bodies';
    return new SinkError(`${this.#name}: expected an answer with status 2xx, found ${status}${advice}`, {
      retryAfterMs: retryAfterMs(headers, this.#clock.wallMs()),
      isGone: status === GONE,
    });
  }
}

const STOPPED = 'that the feed was stopped';

interface Outcome {
  readonly answer: IncomingMessage | null;
  /** Null if the whole request was written and an answer came. */
  readonly failure: string | null;
  /** A connection that had served another request was closed. */
  readonly wasStale: boolean;
}

/** One request and its answer. When it ends, the socket no longer refers to the body. */
class Exchange {
  readonly #request: ClientRequest;
  readonly #clock: Clock;
  readonly #deadlineMs: number;
  #resolve: ((outcome: Outcome) => void) | null;
  #timer: Timer;
  #answer: IncomingMessage | null = null;
  #isWritten = false;
  #isRead = false;

  constructor(request: ClientRequest, clock: Clock, deadlineMs: number, resolve: (outcome: Outcome) => void) {
    this.#request = request;
    this.#clock = clock;
    this.#deadlineMs = deadlineMs;
    this.#resolve = resolve;
    this.#timer = clock.setTimer(deadlineMs - clock.monotonicMs(), () => {
      const what = this.#answer === null ? 'none' : 'that the receiver did not read the whole batch';
      this.abort(`${what} within ${SINK_TIMEOUT_MS / 1000} s`);
    });
    request.on('response', (answer) => this.#read(answer));
    request.on('error', (error: NodeJS.ErrnoException) => {
      const isReset = error.code === 'ECONNRESET' || error.code === 'EPIPE';
      this.abort(networkReason(error) ?? 'a broken connection', isReset && request.reusedSocket);
    });
    // If a write fails after the answer, Node takes its own listener off the socket before the error
    // is emitted, and the process would end.
    if (!request.reusedSocket) request.on('socket', (socket) => socket.on('error', () => {}));
    // This is the only event after an answer that changes the protocol.
    request.on('close', () => this.abort('that the connection was closed'));
  }

  send(body: Uint8Array): void {
    // Node calls back also for a write that has failed.
    this.#request.write(body, (error) => {
      this.#isWritten = !error && this.#request.socket?.destroyed === false;
      this.#advance();
    });
    this.#request.end();
  }

  /** Ends the connection. An answer that has come for a whole request still counts. */
  abort(failure: string, wasStale = false): void {
    if (this.#resolve === null) return;
    this.#end(this.#answer !== null && this.#isWritten ? null : failure, wasStale);
    this.#request.destroy();
  }

  #read(answer: IncomingMessage): void {
    this.#answer = answer;
    let bytes = 0;
    answer.on('data', (chunk: Buffer) => {
      if ((bytes += chunk.length) > MAX_ANSWER_BYTES) this.abort('a long answer before the batch was sent');
    });
    answer.on('end', () => {
      this.#isRead = true;
      this.#advance();
    });
    this.#advance();
  }

  /** A receiver may confirm before it reads the body. Then the body must still get there. */
  #advance(): void {
    if (this.#resolve === null || this.#answer === null) return;
    if (this.#isWritten && this.#isRead) return this.#end(null, false);
    if (!this.#isWritten && isSuccess(this.#answer)) return;
    this.#timer.cancel();
    const leftMs = Math.min(ANSWER_BODY_MS, this.#deadlineMs - this.#clock.monotonicMs());
    this.#timer = this.#clock.setTimer(leftMs, () => this.abort('an answer that does not end'));
  }

  #end(failure: string | null, wasStale: boolean): void {
    this.#timer.cancel();
    this.#resolve?.({ answer: this.#answer, failure, wasStale });
    this.#resolve = null;
  }
}

function isSuccess({ statusCode = 0 }: IncomingMessage): boolean {
  return statusCode >= 200 && statusCode < 300;
}
