import { createReadStream } from 'node:fs';
import { keysOfSet, type VerifyingKey } from '../../encoding/codec/jwks.ts';
import { CairnError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { decodeAsciiFormat } from '../disk/user-text.ts';
import { errorMessage } from '../../base/error-message.ts';
import { hostName, isLoopback } from '../../base/host-name.ts';
import { sendRequest } from '../http/send-request.ts';

const POLL_INTERVAL_MS = 60_000;
/** Anybody can send tokens with unknown keys. They make a node ask the issuer at most so often. */
const COOLDOWN_MS = 10_000;
const FETCH_MS = 10_000;
const MAX_BYTES = 1 << 20;
const MAX_REDIRECTS = 20;
const REDIRECTS: ReadonlySet<number> = new Set([301, 302, 303, 307, 308]);
const NO_USABLE_KEY =
  'the key set (JWKS) has no usable key; it needs keys for EdDSA, ES256 or RS256 (2,048 bits or more)';
const ALL_REFUSED = '--jwt-keys has provided no keys, so the tokens of its issuer are refused until it does';

type KeysClock = Pick<Clock, 'monotonicMs' | 'setTimer'>;

/**
 * The public keys of another issuer, from a file or a URL. They are read again every minute, and
 * when a token names an unknown one. Each JWKS replaces the one before, also if it has no usable
 * key: so an issuer withdraws a stolen key. Only while there is no JWKS to be had, the last one
 * counts.
 */
export class JwtKeys {
  #keys: readonly VerifyingKey[] = [];
  /** The text of the JWKS that is in use. */
  #text: string | null = null;
  #timer: Timer | null = null;
  #isReading = false;
  /** When the last read for an unknown key ended, by the monotonic clock. */
  #refreshedMs = -Infinity;
  readonly #source: string;
  readonly #logger: Logger;
  readonly #clock: KeysClock;
  #isClosed = false;

  private constructor(source: string, logger: Logger, clock: KeysClock) {
    this.#source = source;
    this.#logger = logger;
    this.#clock = clock;
  }

  /** Rejects with `configuration` if a file can't be used. A URL may answer later. */
  static async open(source: string, logger: Logger, clock: KeysClock): Promise<JwtKeys> {
    const keys = new JwtKeys(source, logger, clock);
    try {
      await keys.#read();
      if (keys.#keys.length === 0) throw new Error(NO_USABLE_KEY);
    } catch (error) {
      const text = `--jwt-keys ${source}: ${errorMessage(error)}`;
      if (!isUrl(source)) throw new CairnError('configuration', text, { cause: error });
      logger.error({ reason: text }, ALL_REFUSED);
    }
    keys.#next();
    return keys;
  }

  /** The same array while the JWKS is the same, as tokens are verified again when it changes. */
  get keys(): readonly VerifyingKey[] {
    return this.#keys;
  }

  /** Reads the keys again unless that was just done. Returns whether a read is under way. */
  refresh(): boolean {
    if (!this.#isReading && this.#clock.monotonicMs() - this.#refreshedMs >= COOLDOWN_MS) void this.#reload(true);
    return this.#isReading;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #next(): void {
    if (!this.#isClosed) this.#timer = this.#clock.setTimer(POLL_INTERVAL_MS, () => void this.#reload(false));
  }

  /** One at a time, so that a late answer can't bring a withdrawn key back. */
  async #reload(isRefresh: boolean): Promise<void> {
    this.#timer?.cancel();
    this.#isReading = true;
    try {
      if (await this.#read()) this.#logChange();
    } catch (error) {
      const fields = { source: this.#source, reason: errorMessage(error) };
      this.#logger.warn(fields, 'cannot read --jwt-keys; the previous keys stay in use');
    }
    this.#isReading = false;
    if (isRefresh) this.#refreshedMs = this.#clock.monotonicMs();
    this.#next();
  }

  #logChange(): void {
    const source = this.#source;
    const ids = this.#keys.map(({ id }) => id);
    if (ids.length > 0) this.#logger.info({ source, ids }, 'the keys in --jwt-keys have changed');
    else this.#logger.error({ source, reason: NO_USABLE_KEY }, ALL_REFUSED);
  }

  /** Whether the JWKS has changed. */
  async #read(): Promise<boolean> {
    const source = this.#source;
    const text = await textOf(isUrl(source) ? await fetched(source) : createReadStream(source), source);
    if (text === this.#text) return false;
    const keys = keysOfSet(JSON.parse(text));
    if (keys === null) throw new Error('the JSON is not a key set (JWKS): it lacks the list "keys"');
    this.#keys = keys;
    this.#text = text;
    return true;
  }
}

async function fetched(source: string): Promise<AsyncIterable<Uint8Array>> {
  const signal = AbortSignal.timeout(FETCH_MS);
  let url = new URL(source);
  for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
    // The log shows the URL, so the URL is no place for a secret.
    if (url.username !== '' || url.password !== '') throw new Error('the URL must not contain a user or a password');
    const { ok, status, headers, body } = await sendRequest(url, { signal });
    if (ok) return body;
    body.destroy();
    if (!REDIRECTS.has(status) || headers.location === undefined)
      throw new Error(`the server at --jwt-keys answered with status ${status}`);
    url = redirectTarget(url, headers.location);
  }
  throw new Error(
    `the server at --jwt-keys redirects more than ${MAX_REDIRECTS} times; pass the final URL of the key set`,
  );
}

/** Whoever can change the keys in transit can sign tokens. So plain HTTP must begin and stay on this machine. */
function redirectTarget(from: URL, location: string): URL {
  const to = new URL(location, from);
  const isLocal = from.protocol === 'http:' && to.protocol === 'http:' && isLoopback(hostName(to.host));
  if (to.protocol === 'https:' || isLocal) return to;
  throw new Error(
    `the server redirects to ${to.protocol}//${to.host}${to.pathname}, where others could replace the keys in transit; ` +
      'pass the final https:// URL of the key set',
  );
}

async function textOf(stream: AsyncIterable<Uint8Array>, name: string): Promise<string> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of stream) {
    length += chunk.length;
    if (length > MAX_BYTES) throw new Error(`the key set exceeds the limit of ${MAX_BYTES} bytes`);
    chunks.push(chunk);
  }
  return decodeAsciiFormat(Buffer.concat(chunks), name);
}

function isUrl(source: string): boolean {
  return /^https?:\/\//.test(source);
}
