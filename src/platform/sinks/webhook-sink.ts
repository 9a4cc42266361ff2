import http from 'node:http';
import https from 'node:https';
import { credentialsOf, hostOf, shownAddress } from '../../base/sink-address.ts';
import type { Clock } from '../../ports/clock.ts';
import {
  LARGE_BATCH_REMEDY,
  SINK_TIMEOUT_MS,
  SinkError,
  type MessageSink,
  type WebhookSpec,
} from '../../ports/sink.ts';
import { isSuccess, post, type Outcome } from './http-post.ts';
import { WebhookSigner } from './webhook-signer.ts';

const UNAUTHORIZED = [401, 403];
const GONE = 410;
const TOO_LARGE = 413;
/** TCP probes an idle connection after this time, so that firewalls don't forget it. */
const AGENT_OPTIONS = { keepAlive: true, keepAliveMsecs: 30_000 };
const STOPPED: Outcome = { response: null, failure: 'the feed was stopped', wasStale: false };

/** POSTs each batch over one connection that is kept alive. */
export class WebhookSink implements MessageSink {
  readonly #name: string;
  readonly #clock: Clock;
  readonly #signer: WebhookSigner;
  readonly #agent: http.Agent;
  readonly #target: http.RequestOptions;
  readonly #headers: http.OutgoingHttpHeaders;
  #isClosed = false;

  constructor(spec: WebhookSpec, clock: Clock) {
    const url = new URL(spec.url);
    this.#name = shownAddress(spec.url);
    this.#clock = clock;
    this.#signer = new WebhookSigner(spec, clock);
    this.#agent = url.protocol === 'https:' ? new https.Agent(AGENT_OPTIONS) : new http.Agent(AGENT_OPTIONS);
    this.#target = { protocol: url.protocol, host: hostOf(url), port: url.port, path: url.pathname + url.search };
    this.#headers = headersOf(url, spec.headers);
  }

  async send(body: Uint8Array): Promise<void> {
    const deadlineMs = this.#clock.monotonicMs() + SINK_TIMEOUT_MS;
    const headers = { ...this.#headers, 'content-length': body.length, ...(await this.#signer.headers(body)) };
    let outcome = await this.#post(headers, body, deadlineMs);
    // The receiver has closed the idle connection just as the request went out. That is no fault
    // of its own, so a new connection gets the request at once.
    if (outcome.wasStale) outcome = await this.#post(headers, body, deadlineMs);
    const { response, failure } = outcome;
    if (response !== null && !isSuccess(response)) throw this.#refusal(response);
    if (failure !== null) throw new SinkError(`${this.#name}: the webhook request failed: ${failure}`);
  }

  prepare(body: Uint8Array): void {
    this.#signer.prepare(body);
  }

  close(): void {
    this.#isClosed = true;
    this.#agent.destroy();
  }

  async #post(headers: http.OutgoingHttpHeaders, body: Uint8Array, deadlineMs: number): Promise<Outcome> {
    if (this.#isClosed) return STOPPED;
    const outcome = await post({ ...this.#target, agent: this.#agent, headers }, body, this.#clock, deadlineMs);
    return this.#isClosed && outcome.failure !== null ? STOPPED : outcome;
  }

  #refusal({ statusCode: status = 0, headers }: http.IncomingMessage): SinkError {
    let advice = '';
    if (status >= 300 && status < 400) advice = '; a feed follows no redirect, so give it the final URL';
    if (UNAUTHORIZED.includes(status))
      advice = '; check that the receiver has the secret of this feed; `cairn feed update --headers-file` sets a token';
    if (status === GONE)
      advice = '; the receiver accepts no more batches, so delete the feed, or fix the receiver and resume';
    if (status === TOO_LARGE) advice = `; let the receiver accept larger bodies, ${LARGE_BATCH_REMEDY}`;
    return new SinkError(`${this.#name}: the webhook responded with status ${status}${advice}`, {
      retryAfterMs: parseRetryAfter(headers['retry-after'], headers.date, this.#clock.wallMs()),
      isGone: status === GONE,
    });
  }
}

function headersOf(url: URL, own: WebhookSpec['headers']): http.OutgoingHttpHeaders {
  const headers: Record<string, string> = { host: url.host, 'user-agent': 'cairn', 'content-type': 'application/json' };
  const credentials = credentialsOf(url);
  if (credentials !== null)
    headers['authorization'] = `Basic ${Buffer.from(`${credentials.user}:${credentials.password}`).toString('base64')}`;
  return { ...headers, ...own };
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
