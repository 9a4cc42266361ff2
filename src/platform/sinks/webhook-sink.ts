import { credentialsOf, shownAddress } from '../../base/sink-address.js';
import type { Clock } from '../../ports/clock.js';
import {
  LARGE_BATCH_REMEDY,
  SINK_TIMEOUT_MS,
  SinkError,
  type MessageSink,
  type WebhookSpec,
} from '../../ports/sink.js';
import type { AnswerHead } from './http-answer.js';
import { HttpConnection, isSuccess, type Outcome } from './http-connection.js';
import { WebhookSigner } from './webhook-signer.js';

const UNAUTHORIZED = [401, 403];
const GONE = 410;
const TOO_LARGE = 413;
const STOPPED = 'the feed was stopped';

/** POSTs each batch over one connection that is kept alive. */
export class WebhookSink implements MessageSink {
  readonly #url: URL;
  readonly #name: string;
  readonly #clock: Clock;
  readonly #signer: WebhookSigner;
  /** The lines that all requests begin with. */
  readonly #head: string;
  #connection: HttpConnection | null = null;
  #isClosed = false;

  constructor(spec: WebhookSpec, clock: Clock) {
    this.#url = new URL(spec.url);
    this.#name = shownAddress(spec.url);
    this.#clock = clock;
    this.#signer = new WebhookSigner(spec, clock);
    this.#head = headOf(this.#url, spec.headers);
  }

  async send(body: Uint8Array): Promise<void> {
    const deadlineMs = this.#clock.monotonicMs() + SINK_TIMEOUT_MS;
    const head = `${this.#head}content-length: ${body.length}\r\n${await this.#signer.headers(body)}\r\n`;
    let outcome = await this.#post(head, body, deadlineMs);
    // The receiver has closed the idle connection just as the request went out. That is no fault
    // of its own, so a new connection gets the request at once.
    if (outcome.wasStale) outcome = await this.#post(head, body, deadlineMs);
    const { answer, failure } = outcome;
    if (answer !== null && !isSuccess(answer)) throw this.#refusal(answer);
    if (failure !== null) throw new SinkError(`${this.#name}: the webhook request failed: ${failure}`);
  }

  prepare(body: Uint8Array): void {
    this.#signer.prepare(body);
  }

  close(): void {
    this.#isClosed = true;
    this.#connection?.close(STOPPED);
  }

  #post(head: string, body: Uint8Array, deadlineMs: number): Promise<Outcome> {
    if (this.#isClosed) return Promise.resolve({ answer: null, failure: STOPPED, wasStale: false });
    if (this.#connection?.isOpen !== true) {
      this.#connection?.close(STOPPED);
      this.#connection = new HttpConnection(this.#url, this.#clock);
    }
    return this.#connection.request(head, body, deadlineMs);
  }

  #refusal({ status, headers }: AnswerHead): SinkError {
    let advice = '';
    if (status >= 300 && status < 400) advice = '; a feed follows no redirect, so give it the final URL';
    if (UNAUTHORIZED.includes(status))
      advice = '; check that the receiver has the secret of this feed; `cairn feed update --headers-file` sets a token';
    if (status === GONE)
      advice = '; the receiver accepts no more batches, so delete the feed, or fix the receiver and resume';
    if (status === TOO_LARGE) advice = `; let the receiver accept larger bodies, ${LARGE_BATCH_REMEDY}`;
    return new SinkError(`${this.#name}: the webhook responded with status ${status}${advice}`, {
      retryAfterMs: parseRetryAfter(headers.get('retry-after'), headers.get('date'), this.#clock.wallMs()),
      isGone: status === GONE,
    });
  }
}

/** A parsed URL has escaped all spaces, control characters and other bytes than ASCII. */
function headOf(url: URL, own: WebhookSpec['headers']): string {
  const headers: Record<string, string> = { host: url.host, 'user-agent': 'cairn', 'content-type': 'application/json' };
  const credentials = credentialsOf(url);
  if (credentials !== null)
    headers['authorization'] = `Basic ${Buffer.from(`${credentials.user}:${credentials.password}`).toString('base64')}`;
  const lines = Object.entries({ ...headers, ...own }).map(([name, value]) => `${name}: ${value}\r\n`);
  return `POST ${url.pathname}${url.search} HTTP/1.1\r\n${lines.join('')}`;
}

/** A wrong header must not hold a feed back until its history is gone. */
export const MAX_RETRY_AFTER_MS = 3_600_000;

/** The pause that `Retry-After` asks for, in seconds or as a date. Null without a valid one. */
export function parseRetryAfter(text: string | undefined, date: string | undefined, nowMs: number): number | null {
  if (text === undefined) return null;
  // The receiver means the date by its own clock, which its header `Date` shows.
  const pauseMs = /^\d+$/.test(text) ? Number(text) * 1000 : dateMs(text) - (dateMs(date ?? '') || nowMs);
  return Number.isNaN(pauseMs) ? null : Math.min(Math.max(pauseMs, 0), MAX_RETRY_AFTER_MS);
}

/** All three forms of RFC 9110 begin with a day's name and are in GMT. The oldest does not say so. */
function dateMs(text: string): number {
  if (!/^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun).* \d\d:\d\d:\d\d /.test(text)) return Number.NaN;
  return Date.parse(/:\d\d \d{4}$/.test(text) ? `${text} GMT` : text);
}
