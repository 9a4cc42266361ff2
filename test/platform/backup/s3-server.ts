import { once } from 'node:events';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { gzipSync } from 'node:zlib';
import type { CredentialSource, S3Credentials } from '../../../src/platform/backup/s3-credentials.ts';
import './no-aws.ts';
import { expectedSignature, sha256 } from './s3-signature.ts';

export type S3Fault =
  /** There is no answer until the client gives up. */
  | 'hangs'
  | 'answers-500'
  | 'answers-429'
  /** The redirect leads to an address that must get no request. */
  | 'answers-307'
  | 'answers-403'
  /** The request is carried out. Its answer ends in the middle. */
  | 'cuts-its-answer'
  /** The request is carried out. There is no answer. */
  | 'loses-its-answer'
  | 'is-full'
  /** As the page of a proxy or of a console. */
  | 'answers-html'
  /** As a proxy that does not know where the store is. */
  | 'answers-404';

interface S3Object {
  readonly body: Buffer;
  readonly metadata: Readonly<Record<string, string>>;
}

interface Answer {
  readonly status: number;
  readonly body?: string | Buffer;
  readonly headers?: Readonly<Record<string, string>>;
}

export const BUCKET = 'cairn-test';
export const REGION = 'eu-test-1';
export const CREDENTIALS = { accessKeyId: 'KEYOFTHETEST', secretAccessKey: 'secret/of+the=test' };
const PAGE_OBJECTS = 3;
const LARGEST_SKEW_MS = 15 * 60_000;

export function always(credentials: S3Credentials): CredentialSource {
  return { current: () => Promise.resolve(credentials), renew: () => Promise.resolve(false) };
}

/**
 * An S3-compatible store in memory that is as strict as Amazon's about what Cairn sends, and fails on demand. The
 * package s3rver checks no signatures of version 4 and no conditions.
 */
export class S3Server {
  readonly objects = new Map<string, S3Object>();
  /** Of the next requests, one each. */
  readonly faults: S3Fault[] = [];
  /** Other requests go well; null: all may fail. */
  faultyMethod: string | null = null;
  /** As some stores do. */
  refusesConditions = false;
  /** Method and URL of each. */
  readonly requests: string[] = [];
  /** The session token of each. */
  readonly tokens: unknown[] = [];
  /** Called when a request gets no answer. */
  onHanging = (): void => {};
  readonly #server = http.createServer((request, response) => {
    this.#serve(request, response).catch((error: unknown) => response.destroy(error as Error));
  });

  static async start(): Promise<S3Server> {
    const server = new S3Server();
    server.#server.listen(0, '127.0.0.1');
    await once(server.#server, 'listening');
    return server;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections();
    this.#server.close();
    await once(this.#server, 'close');
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    this.requests.push(`${request.method} ${request.url}`);
    this.tokens.push(request.headers['x-amz-security-token']);
    const mayFail = this.faultyMethod === null || this.faultyMethod === request.method;
    const fault = mayFail ? this.faults.shift() : undefined;
    if (fault === 'hangs') return this.onHanging();
    const { status, body = '', headers = {} } = faultyAnswer(fault) ?? this.#answer(request, Buffer.concat(chunks));
    if (fault === 'loses-its-answer') return void response.destroy();
    // As MinIO does.
    const isPacked = body.length > 0 && (request.headers['accept-encoding'] ?? '').includes('gzip');
    const bytes = isPacked ? gzipSync(body) : Buffer.from(body);
    if (isPacked) response.setHeader('content-encoding', 'gzip');
    response.writeHead(status, { ...headers, 'content-length': bytes.length });
    if (fault !== 'cuts-its-answer') return void response.end(bytes);
    response.write(bytes.subarray(0, bytes.length / 2), () => response.destroy());
  }

  #answer(request: IncomingMessage, body: Buffer): Answer {
    const url = new URL(request.url!, 'http://store');
    const [, bucket, ...parts] = url.pathname.split('/').map(decodeURIComponent);
    const refused = refusal(request, body);
    if (refused !== null) return refused;
    if (bucket !== BUCKET) return failure(404, 'NoSuchBucket');
    const key = parts.join('/');
    if (key === '') return this.#list(url.searchParams);
    const found = this.objects.get(key);
    switch (request.method) {
      case 'GET':
        return found === undefined
          ? failure(404, 'NoSuchKey')
          : { status: 200, body: found.body, headers: found.metadata };
      case 'PUT': {
        if (this.refusesConditions && 'if-none-match' in request.headers) return failure(501, 'NotImplemented');
        if (found !== undefined && request.headers['if-none-match'] === '*') return failure(412, 'PreconditionFailed');
        const metadata = Object.entries(request.headers).filter(([name]) => name.startsWith('x-amz-meta-'));
        this.objects.set(key, { body, metadata: Object.fromEntries(metadata) as Record<string, string> });
        return { status: 200 };
      }
      case 'DELETE':
        this.objects.delete(key);
        return { status: 204 };
      default:
        return failure(405, 'MethodNotAllowed');
    }
  }

  /** The token of the next page is the last key, in a form that must be escaped in a URL. */
  #list(parameters: URLSearchParams): Answer {
    if (parameters.get('list-type') !== '2') return failure(501, 'NotImplemented');
    const token = parameters.get('continuation-token');
    const after = token === null ? '' : token.slice('+/= &'.length);
    const keys = [...this.objects.keys()]
      .filter((key) => key.startsWith(parameters.get('prefix') ?? '') && key > after)
      .sort();
    const page = keys.slice(0, PAGE_OBJECTS);
    const contents = page.map(
      (key) =>
        `<Contents><Key>${escapeXml(key)}</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified>` +
        `<ETag>&quot;0&quot;</ETag><Size>${this.objects.get(key)!.body.length}</Size></Contents>`,
    );
    const next = `<NextContinuationToken>${escapeXml(`+/= &${page.at(-1)}`)}</NextContinuationToken>`;
    const more =
      keys.length > page.length ? `<IsTruncated>true</IsTruncated>${next}` : '<IsTruncated>false</IsTruncated>';
    const body = `<?xml version="1.0"?>\n<ListBucketResult xmlns="x">${more}${contents.join('')}</ListBucketResult>`;
    return { status: 200, body, headers: { 'content-type': 'application/xml' } };
  }
}

function faultyAnswer(fault: S3Fault | undefined): Answer | null {
  if (fault === 'answers-500') return failure(500, 'InternalError');
  if (fault === 'answers-307') return { ...failure(307, 'TemporaryRedirect'), headers: { location: '/elsewhere' } };
  if (fault === 'answers-403') return failure(403, 'AccessDenied');
  if (fault === 'answers-429') return { status: 429 };
  if (fault === 'is-full') return failure(507, 'XMinioStorageFull');
  if (fault === 'answers-html')
    return { status: 200, body: '<html>Welcome</html>', headers: { 'content-type': 'text/html' } };
  if (fault === 'answers-404') return { status: 404, body: 'default backend - 404' };
  return null;
}

/** Null if the request is signed as it must be. */
function refusal(request: IncomingMessage, body: Buffer): Answer | null {
  const { authorization = '', 'x-amz-date': date, 'x-amz-content-sha256': hash } = request.headers;
  const pattern = /^AWS4-HMAC-SHA256 Credential=([^/]+)\/([^,]+), ?SignedHeaders=([^,]+), ?Signature=(\w+)$/;
  const [, id, scope, signed, signature] = pattern.exec(authorization) ?? [];
  if (signature === undefined || date === undefined) return failure(403, 'AccessDenied');
  if (id !== CREDENTIALS.accessKeyId)
    return failure(403, 'InvalidAccessKeyId', `<AWSAccessKeyId>${id}</AWSAccessKeyId>`);
  if (scope!.split('/')[1] !== REGION)
    return failure(400, 'AuthorizationHeaderMalformed', `<Region>${REGION}</Region>`);
  const sentMs = Date.parse(String(date).replace(/^(....)(..)(..T..)(..)(..Z)$/, '$1-$2-$3:$4:$5'));
  if (!(Math.abs(sentMs - Date.now()) < LARGEST_SKEW_MS)) return failure(403, 'RequestTimeTooSkewed');
  const { method = '', url = '', headers } = request;
  if (signature !== expectedSignature({ method, url, headers }, scope!, signed!, CREDENTIALS.secretAccessKey))
    return failure(403, 'SignatureDoesNotMatch');
  return hash === sha256(body) ? null : failure(400, 'XAmzContentSHA256Mismatch');
}

/** Tells too much, as some stores do. */
function failure(status: number, code: string, more = ''): Answer {
  const message = `${code} of ${CREDENTIALS.accessKeyId} with ${CREDENTIALS.secretAccessKey}`;
  const body = `<?xml version="1.0"?>\n<Error><Code>${code}</Code><Message>${message}</Message>${more}</Error>`;
  return { status, body, headers: { 'content-type': 'application/xml' } };
}

function escapeXml(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('+', '&#43;');
}
