import { createHmac, createSecretKey, type KeyObject } from 'node:crypto';
import type { Clock } from '../../ports/clock.js';
import type { WebhookSpec } from '../../ports/sink.js';
import { digest, messageId } from './message-id.js';

/** Signs requests as Standard Webhooks says (standardwebhooks.com), with the scheme `v1`. */
export class WebhookSigner {
  readonly #keys: readonly { readonly key: KeyObject; readonly untilMs: number }[];
  readonly #clock: Clock;

  constructor({ secret, previous }: WebhookSpec, clock: Clock) {
    const secrets = [{ secret, untilMs: Infinity }, ...(previous === undefined ? [] : [previous])];
    this.#keys = secrets.map((each) => ({
      key: createSecretKey(each.secret.slice('whsec_'.length), 'base64'),
      untilMs: each.untilMs,
    }));
    this.#clock = clock;
  }

  /** Resolves with the names and values of the headers for one attempt. */
  async headers(body: Uint8Array): Promise<string[]> {
    const id = await messageId(body);
    const nowMs = this.#clock.wallMs();
    const timestamp = String(Math.floor(nowMs / 1000));
    const signatures: string[] = [];
    for (const { key, untilMs } of this.#keys) {
      if (nowMs >= untilMs) continue;
      signatures.push(`v1,${await digest(createHmac('sha256', key).update(`${id}.${timestamp}.`), body, 'base64')}`);
    }
    return ['webhook-id', id, 'webhook-timestamp', timestamp, 'webhook-signature', signatures.join(' ')];
  }
}
