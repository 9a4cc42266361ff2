import { AwsV4Signer } from 'aws4fetch';
import { copyBytes } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { backOffMs, sleep } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';
import { sendRequest } from '../http/send-request.ts';
import { bucketUrl, DEFAULT_REGION, type S3Location } from './s3-address.ts';
import { type S3Answer, isTransientAnswer, s3Error, type S3ErrorContext } from './s3-answer.ts';
import type { CredentialSource, S3Credentials } from './s3-credentials.ts';
import { errorMessage } from '../../base/error-message.ts';

/** The default region is the region in the endpoint's name, or else `us-east-1`. */
export interface S3ClientOptions extends S3Location {
  /** Names the target in messages, such as `s3://bucket/prefix`. */
  readonly address: string;
  readonly bucket: string;
  readonly credentials: CredentialSource;
  readonly clock: Clock;
  readonly random: Random;
  /** Set if a user of the API chose the store. Errors then quote no text from the store's responses. */
  readonly untrusted?: UntrustedStore;
}

export interface UntrustedStore {
  readonly attempts: number;
  /** The timeout of a request. A large body extends the timeout. */
  readonly answerMs: number;
  readonly maxAnswerBytes: number;
  /** Ends the request under way, and prevents further ones. */
  readonly signal: AbortSignal;
}

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** The key is empty for a request about the bucket itself. */
  readonly key: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
}

const ATTEMPTS = 5;
/** A store answers unknown or expired credentials with one of these statuses. */
const REFUSED: ReadonlySet<number> = new Set([400, 401, 403]);
const [FIRST_PAUSE_MS, LAST_PAUSE_MS] = [200, 5000];
const MAX_HIDDEN_SECRETS = 30;
const ANSWER_MS = 30_000;
/** 100 kB/s. A slower connection can't keep up with a backup. */
const SLOWEST_BYTES_PER_MS = 100;

/** Signs requests to one bucket, sends them, and repeats them after a transient failure. */
export class S3Client {
  /** True once a response has shown that the bucket keeps versions. */
  hasSeenVersions = false;
  readonly #options: S3ClientOptions;
  readonly #base: string;
  readonly #isAmazon: boolean;
  readonly #region: string | undefined;
  readonly #target: S3ErrorContext;
  readonly #signingKeys = new Map<string, ArrayBuffer>();

  constructor(options: S3ClientOptions) {
    const { address, bucket, region } = options;
    this.#options = options;
    this.#base = bucketUrl(bucket, options);
    const { hostname } = new URL(this.#base);
    this.#isAmazon = /\.amazonaws\.com(\.cn)?$/.test(hostname);
    // Cloudflare refuses the region that the user may have set for Amazon.
    this.#region = hostname.endsWith('.r2.cloudflarestorage.com') ? 'auto' : region;
    this.#target = {
      address,
      bucket,
      region: region ?? DEFAULT_REGION,
      secrets: [],
      quotesAnswers: options.untrusted === undefined,
    };
  }

  /**
   * Resolves with the last answer, which may be a refusal: see `error`. Rejects with `unavailable`
   * if the store can't be reached, or if there are no credentials.
   */
  async send({ body, ...rest }: S3Request): Promise<S3Answer> {
    const { clock, random, credentials, untrusted } = this.#options;
    const attempts = untrusted?.attempts ?? ATTEMPTS;
    // WebCrypto takes no shared memory.
    const request =
      body === undefined ? rest : { ...rest, body: body.buffer instanceof SharedArrayBuffer ? copyBytes(body) : body };
    for (let failures = 1; ; failures++) {
      const used = await credentials.current();
      this.#hide(used);
      const answer = await this.#attempt(request, used).catch((error: unknown) => {
        if (failures === attempts) throw error;
        return null;
      });
      if (answer !== null) {
        this.hasSeenVersions ||= (answer.headers['x-amz-version-id'] ?? 'null') !== 'null';
        if (failures < attempts && REFUSED.has(answer.status) && (await credentials.renew(used))) continue;
        if (failures === attempts || !isTransientAnswer(answer)) return answer;
      }
      await sleep(clock, backOffMs(random, FIRST_PAUSE_MS, LAST_PAUSE_MS, failures));
    }
  }

  /**
   * Keeps the credentials out of error texts. Those of roles change every hour, so the oldest are
   * forgotten.
   */
  #hide(credentials: S3Credentials): void {
    const { secrets } = this.#target;
    const fresh = secretsOf(credentials).filter((secret) => !secrets.includes(secret));
    if (fresh.length === 0) return;
    secrets.push(...fresh);
    secrets.splice(0, secrets.length - MAX_HIDDEN_SECRETS);
    this.#signingKeys.clear();
  }

  error(answer: S3Answer): CairnError {
    return s3Error(this.#target, answer, this.#options.clock.wallMs());
  }

  async #attempt(request: S3Request, credentials: S3Credentials): Promise<S3Answer> {
    const { clock, untrusted } = this.#options;
    const { answerMs = ANSWER_MS, maxAnswerBytes = Infinity } = untrusted ?? {};
    const controller = new AbortController();
    const abort = (): void => controller.abort();
    if (untrusted?.signal.aborted === true) abort();
    untrusted?.signal.addEventListener('abort', abort);
    const limit = (bytes: number): { cancel(): void } => clock.setTimer(answerMs + bytes / SLOWEST_BYTES_PER_MS, abort);
    let timer = limit(request.body?.length ?? 0);
    try {
      const { method, body } = request;
      const { url, headers } = await this.#sign(request, credentials);
      // MinIO compresses lists if it may, and their length could not be checked. Not signed, as proxies may change it.
      headers.set('accept-encoding', 'identity');
      const { signal } = controller;
      const response = await sendRequest(url, { method, headers: Object.fromEntries(headers), body, signal });
      const expectedBytes = Number(response.headers['content-length'] ?? Number.NaN);
      timer.cancel();
      timer = limit(Math.min(expectedBytes || 0, maxAnswerBytes));
      const received = await readUpTo(response.body, maxAnswerBytes);
      if (received.length !== expectedBytes && !Number.isNaN(expectedBytes)) {
        const encoding = response.headers['content-encoding'];
        const why =
          encoding === undefined || untrusted !== undefined
            ? ''
            : `; its Content-Encoding is ${encoding}, and Cairn sets none`;
        throw new Error(`the S3 response has ${received.length} bytes instead of ${expectedBytes}${why}`);
      }
      return { status: response.status, headers: response.headers, body: received };
    } catch (error) {
      const found = controller.signal.aborted ? 'it timed out' : reasonOf(error);
      const text = `${this.#target.address}: the request to ${new URL(this.#base).host} failed: ${found}`;
      throw new CairnError('unavailable', text, { cause: error, extra: { mayPass: true } });
    } finally {
      timer.cancel();
      untrusted?.signal.removeEventListener('abort', abort);
    }
  }

  async #sign(
    { method, key, query = {}, headers = {}, body }: S3Request,
    credentials: S3Credentials,
  ): Promise<{ url: URL; headers: Headers }> {
    const { clock } = this.#options;
    const region = this.#region;
    const hash = await sha256(body ?? new Uint8Array(0));
    // A bucket of Amazon with Object Lock takes no object without such a checksum. Not all other
    // stores know it.
    const checksum = this.#isAmazon && body !== undefined ? { 'x-amz-checksum-sha256': hash.toString('base64') } : {};
    const path = key === '' ? '' : `/${key.split('/').map(encodeURIComponent).join('/')}`;
    const search = Object.entries(query).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    const signer = new AwsV4Signer({
      accessKeyId: credentials.accessKeyId,
      secretAccessKey: credentials.secretAccessKey,
      ...(credentials.sessionToken === undefined ? {} : { sessionToken: credentials.sessionToken }),
      ...(region === undefined ? {} : { region }),
      service: 's3',
      cache: this.#signingKeys,
      datetime: new Date(clock.wallMs()).toISOString().replaceAll(/[:-]|\.\d{3}/g, ''),
      method,
      url: `${this.#base}${path}${search.length === 0 ? '' : `?${search.join('&')}`}`,
      // Every store checks the body against this.
      headers: { ...headers, ...checksum, 'x-amz-content-sha256': hash.toString('hex') },
    });
    this.#target.region = signer.region;
    return await signer.sign();
  }
}

async function readUpTo(body: AsyncIterable<Uint8Array>, maxBytes: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    if ((bytes += chunk.length) > maxBytes)
      throw new Error(`the response has more than ${maxBytes} bytes, which is the limit for this S3 request`);
    chunks.push(chunk);
  }
  // A short Buffer shares its memory with others, so it could not be transferred to a worker.
  const whole = new Uint8Array(bytes);
  let offset = 0;
  for (const chunk of chunks) {
    whole.set(chunk, offset);
    offset += chunk.length;
  }
  return whole;
}

function secretsOf({ accessKeyId, secretAccessKey, sessionToken = '' }: S3Credentials): string[] {
  // Short secrets are not hidden, because they also occur inside ordinary words.
  return [secretAccessKey, sessionToken, accessKeyId].filter((text) => text.length > 3);
}

/** Runs on libuv's pool. */
async function sha256(bytes: Uint8Array): Promise<Buffer> {
  return Buffer.from(await crypto.subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>));
}

function reasonOf(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException;
  const reason = errorMessage(error);
  const isUntrusted = /UNABLE_TO_(VERIFY|GET_ISSUER)|SELF_SIGNED/.test(code ?? '');
  return isUntrusted ? `${reason}; set NODE_EXTRA_CA_CERTS to the file of the authority that has signed it` : reason;
}
