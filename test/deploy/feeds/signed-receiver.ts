import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { Webhook } from 'standardwebhooks';
import { localPort } from '../../../bench/runner/loopback.ts';
import { batchOfMessage, reachOf, type Batch } from './arrivals.ts';

const SLOW_MS = 300;
/** The body of a refusal. It may hold anything, so no node may show it. */
export const REFUSAL = 'private-words-of-the-receiver';

/** `hangs` and `busy` handle nothing. `cuts` handles a batch, and then drops the connection. */
export type Behaviour = 'healthy' | 'slow' | 'hangs' | 'busy' | 'cuts';

/** The webhook of one feed. It verifies each request with the library of Standard Webhooks. */
export class SignedReceiver {
  readonly secret: string = `whsec_${randomBytes(32).toString('base64')}`;
  behaviour: Behaviour = 'healthy';
  readonly batches: Batch[] = [];
  /** The behaviour with which each request was handled. */
  readonly requestLog: Behaviour[] = [];
  readonly #feed: string;
  readonly #port: number;
  #failure: unknown = null;
  readonly #server = http.createServer((request, response) => {
    // A node that is killed leaves its request unfinished.
    text(request)
      .then((body) => this.#serve(request, body, response).catch((error: unknown) => (this.#failure ??= error)))
      .catch(() => response.destroy());
  });

  private constructor(feed: string, port: number) {
    this.#feed = feed;
    this.#port = port;
  }

  /** It has a port, and does not listen yet. */
  static async create(feed: string): Promise<SignedReceiver> {
    return new SignedReceiver(feed, await localPort());
  }

  get url(): string {
    return `http://127.0.0.1:${this.#port}/${this.#feed}`;
  }

  /** It has everything up to this revision. Throws if a request was not signed, or no batch. */
  get reach(): number {
    assert.ifError(this.#failure);
    return reachOf(this.batches);
  }

  async listen(): Promise<void> {
    await once(this.#server.listen(this.#port, '127.0.0.1'), 'listening');
  }

  dropConnections(): void {
    this.#server.closeAllConnections();
  }

  async kill(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.dropConnections();
    await closed;
  }

  async #serve({ headers }: IncomingMessage, body: string, response: ServerResponse): Promise<void> {
    const batch = batchOfMessage(new Webhook(this.secret).verify(body, headers as Record<string, string>), this.#feed);
    const { behaviour } = this;
    this.requestLog.push(behaviour);
    if (behaviour === 'hangs') return;
    if (behaviour === 'busy') return void response.writeHead(429, { 'retry-after': '1' }).end(REFUSAL);
    if (behaviour === 'slow') await sleep(SLOW_MS);
    this.batches.push(batch);
    if (behaviour === 'cuts') response.destroy();
    else response.writeHead(204).end();
  }
}
