import { createCipheriv, createHash, createHmac, createSecretKey, hkdfSync, type KeyObject } from 'node:crypto';
import type { Clock } from '../../ports/clock.ts';
import type { WebhookSpec } from '../../ports/sink.ts';
import { digest } from './digest.ts';

/** From this size on, GMAC saves more than it takes to set it up. */
const GMAC_BYTES = 4096;
/** A precomputed signature is used for at most this long, so that its timestamp is close to the attempt. */
const PREPARED_MS = 500;
const NONCE = new Uint8Array(12);

type SignedHeaders = Readonly<Record<string, string>>;

/** Signs requests as Standard Webhooks says (standardwebhooks.com), with the scheme `v1`. */
export class WebhookSigner {
  readonly #keys: readonly { readonly key: KeyObject; readonly untilMs: number }[];
  readonly #idKey: KeyObject;
  readonly #clock: Clock;
  readonly #prepared = new WeakMap<Uint8Array, { readonly atMs: number; readonly headers: Promise<SignedHeaders> }>();

  constructor({ secret, previous }: WebhookSpec, clock: Clock) {
    const secrets = [{ secret, untilMs: Infinity }, ...(previous === undefined ? [] : [previous])];
    this.#keys = secrets.map((each) => ({
      key: createSecretKey(each.secret.slice('whsec_'.length), 'base64'),
      untilMs: each.untilMs,
    }));
    this.#idKey = createSecretKey(new Uint8Array(hkdfSync('sha256', this.#keys[0]!.key, '', 'webhook-id', 16)));
    this.#clock = clock;
  }

  /** Signs a body ahead of its first attempt. */
  prepare(body: Uint8Array): void {
    this.#prepared.set(body, { atMs: this.#clock.monotonicMs(), headers: this.#sign(body) });
  }

  /** Resolves with the three headers, for one attempt. */
  headers(body: Uint8Array): Promise<SignedHeaders> {
    const prepared = this.#prepared.get(body);
    this.#prepared.delete(body);
    const isFresh = prepared !== undefined && this.#clock.monotonicMs() - prepared.atMs < PREPARED_MS;
    return isFresh ? prepared.headers : this.#sign(body);
  }

  async #sign(body: Uint8Array): Promise<SignedHeaders> {
    const id = this.#idOf(body);
    const nowMs = this.#clock.wallMs();
    const timestamp = Math.floor(nowMs / 1000);
    const signatures: string[] = [];
    for (const { key, untilMs } of this.#keys) {
      if (nowMs >= untilMs) continue;
      signatures.push(`v1,${await digest(createHmac('sha256', key).update(`${id}.${timestamp}.`), body, 'base64')}`);
    }
    return { 'webhook-id': id, 'webhook-timestamp': String(timestamp), 'webhook-signature': signatures.join(' ') };
  }

  /**
   * The signature covers the id, so the body is read twice. SHA-256 for both would double the cost
   * of a byte, and GMAC is over ten times as fast. Nobody without the key can make two bodies with
   * the same tag, as long as no tag is known. So the id is a hash of the tag, and the nonce may repeat.
   */
  #idOf(body: Uint8Array): string {
    const hash = createHash('sha256');
    if (body.length < GMAC_BYTES) return hash.update(body).digest('hex');
    const gmac = createCipheriv('aes-128-gcm', this.#idKey, NONCE).setAAD(body);
    gmac.final();
    return hash.update(gmac.getAuthTag()).digest('hex');
  }
}
