import type { IncomingHttpHeaders } from 'node:http';
import { CairnError } from '../../base/errors.ts';
import { sseText, type SseSettings } from '../../base/s3-encryption.ts';

/** The HTTP response of a store. */
export interface S3Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Uint8Array;
}

export interface Listing {
  readonly objects: readonly { readonly key: string; readonly bytes: number }[];
  /** Requests the next page; null at the end. */
  readonly continuationToken: string | null;
}

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** The text in the first element with this name; null if there is none. */
export function elementText(xml: string, name: string): string | null {
  const [, text] = new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml) ?? [];
  return text === undefined ? null : unescapeXml(text);
}

function unescapeXml(text: string): string {
  return text.replaceAll(/&(?:#x([0-9a-f]{1,6})|#(\d{1,7})|([a-z]+));/gi, (all, hex, decimal, name) => {
    if (name !== undefined) return ENTITIES[name as string] ?? all;
    const codePoint = hex === undefined ? Number(decimal) : Number.parseInt(hex as string, 16);
    return codePoint > 0x10_ffff ? all : String.fromCodePoint(codePoint);
  });
}

/** Parses a ListObjectsV2 response. Returns null for any other text. */
export function parseListing(xml: string): Listing | null {
  if (!/<ListBucketResult[\s>][\s\S]*<\/ListBucketResult>\s*$/.test(xml)) return null;
  const objects = [...xml.matchAll(/<Contents>([\s\S]*?)<\/Contents>/g)].map(([, object]) => ({
    key: elementText(object!, 'Key') ?? '',
    bytes: Number(elementText(object!, 'Size') ?? Number.NaN),
  }));
  if (objects.some(({ key, bytes }) => key === '' || !Number.isSafeInteger(bytes))) return null;
  const hasMore = elementText(xml, 'IsTruncated') === 'true';
  const continuationToken = elementText(xml, 'NextContinuationToken');
  // A store that knows only ListObjects V1 would give its first page again and again.
  if (hasMore && continuationToken === null) return null;
  return { objects, continuationToken: hasMore ? continuationToken : null };
}

/** What the error of a store is about. */
export interface S3ErrorContext {
  /** Names the target in messages, such as `s3://bucket/prefix`. */
  readonly address: string;
  readonly bucket: string;
  /** The region for which the requests are signed. */
  region: string;
  /** These must not appear in any message. */
  readonly secrets: string[];
  /** A message may repeat text from the body of an answer. */
  readonly quotesAnswers: boolean;
}

/** A store responds with this status to a request or a header that it does not support. */
export const NOT_IMPLEMENTED = 501;
/** A request that gets 307 is repeated at its own address, because following a redirect could send data elsewhere. */
const TRANSIENT_STATUS: ReadonlySet<number> = new Set([307, 408, 429, 500, 502, 503, 504]);
/** `ConditionalRequestConflict`: somebody else writes the same name now. */
const TRANSIENT_CODES: ReadonlySet<string> = new Set([
  'RequestTimeout',
  'ConditionalRequestConflict',
  'OperationAborted',
]);

export function errorCode({ body }: S3Answer): string {
  return elementText(Buffer.from(body).toString(), 'Code') ?? '';
}

/** Whether the same request may succeed soon. */
export function isTransientAnswer(answer: S3Answer): boolean {
  return TRANSIENT_STATUS.has(answer.status) || (answer.status >= 400 && TRANSIENT_CODES.has(errorCode(answer)));
}

/**
 * `disk_full` or `unavailable`, with what the operator can do about it. `nowMs` is by the clock of
 * this node. The extra `mayPass` says whether it is worth trying again.
 */
export function s3Error(target: S3ErrorContext, answer: S3Answer, nowMs: number): CairnError {
  const { status, body } = answer;
  const code = errorCode(answer);
  const quoted = target.quotesAnswers ? [code, elementText(Buffer.from(body).toString(), 'Message') ?? ''] : [];
  const said = [`status ${status}`, ...quoted];
  const found = hideSecrets(said.filter((text) => text !== '').join(', '), target.secrets);
  const isFull = status === 507 || /Full|Quota/.test(code);
  const problem = isFull ? 'the store is full, or its quota is used up' : problemOf(target, answer, code, nowMs);
  const text = `${target.address}: ${problem} (${found})`;
  return new CairnError(isFull ? 'disk_full' : 'unavailable', text, { extra: { mayPass: isTransientAnswer(answer) } });
}

/**
 * The text to append to the error of a write, or ''. A policy that demands server-side encryption
 * answers only `AccessDenied`, just as for a missing right.
 */
export function encryptionAdvice(answer: S3Answer, settings: SseSettings): string {
  if (!/^(?:AccessDenied|InvalidArgument|InvalidRequest|NotImplemented)$|kms/i.test(errorCode(answer))) return '';
  const options = '--s3-sse AES256, or --s3-sse aws:kms with --s3-sse-kms-key-id ("sse" and "sseKmsKeyId" in the API)';
  if (settings.sse === undefined) return `; if the bucket demands server-side encryption, give ${options}`;
  return `; check that the store offers and allows server-side encryption by ${sseText(settings)}. The choices are ${options}`;
}

function problemOf(target: S3ErrorContext, answer: S3Answer, code: string, nowMs: number): string {
  const { bucket, region, quotesAnswers } = target;
  const rightRegion =
    answer.headers['x-amz-bucket-region']?.toString() ?? elementText(Buffer.from(answer.body).toString(), 'Region');
  if (rightRegion !== null && rightRegion !== region) {
    const isShown = quotesAnswers || /^[a-z]{2,4}(?:-[a-z]{1,12}){1,2}-\d$/.test(rightRegion);
    return (
      `the region ${region} is wrong for this bucket; ` +
      `use ${isShown ? `region ${rightRegion}` : "the bucket's region"}`
    );
  }
  switch (code) {
    case 'InvalidAccessKeyId':
      return 'the store does not know this access key id';
    case 'SignatureDoesNotMatch':
      return 'the secret access key does not match the access key id';
    case 'ExpiredToken':
    case 'InvalidToken':
    case 'TokenRefreshRequired':
      return 'the session token is invalid or has expired';
    case 'AccessDenied':
      return (
        'access is denied; the credentials need the right to list the bucket and to get, ' +
        'put and delete its objects'
      );
    case 'NoSuchBucket':
      return `the bucket ${bucket} does not exist; create it, or correct its name or the endpoint`;
    case 'RequestTimeTooSkewed':
      return `the store rejects the time of this node's clock; ${clockDifference(answer, nowMs)}`;
    case 'PermanentRedirect':
    case 'TemporaryRedirect':
      return `the store redirects requests for the bucket ${bucket}; check the endpoint and the region ${region}`;
    default:
      return 'the S3 request has failed';
  }
}

function clockDifference({ headers }: S3Answer, nowMs: number): string {
  const minutes = Math.round((nowMs - Date.parse(headers.date ?? '')) / 60_000);
  if (Number.isNaN(minutes)) return 'it differs from that of the store';
  return `it is ${Math.abs(minutes)} minutes ${minutes < 0 ? 'behind' : 'ahead of'} that of the store`;
}

function hideSecrets(text: string, secrets: readonly string[]): string {
  return secrets.reduce((shown, secret) => shown.replaceAll(secret, '(hidden)'), text);
}
