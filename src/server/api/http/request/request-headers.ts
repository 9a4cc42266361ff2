import { invalidRequest, CairnError } from '../../../../base/errors.ts';
import type { HttpRequest } from '../../../../ports/http.ts';

/** uWebSockets looks a name up in 28 ns when it is given as bytes, and in 75 ns as a string. */
export function asBytes(name: string): ArrayBuffer {
  return new TextEncoder().encode(name).buffer;
}

const CONTENT_LENGTH = asBytes('content-length');
const TRANSFER_ENCODING = asBytes('transfer-encoding');
const IF_NONE_MATCH = asBytes('if-none-match');
export const HOST_HEADER = asBytes('host');
export const ORIGIN = asBytes('origin');
export const FETCH_SITE = asBytes('sec-fetch-site');
const REQUEST_ID = asBytes('x-request-id');

/**
 * HTTP gives these a meaning only on GET and HEAD (RFC 9110 section 13.1), so they are no
 * conditions of a write.
 */
const ONLY_OF_READS: ReadonlySet<string> = new Set(['if-modified-since', 'if-range']);

const RETURN_REPRESENTATION = /(?:^|,)\s*return\s*=\s*"?representation"?\s*(?:[;,]|$)/i;
const HANDLING_LENIENT = /(?:^|,)\s*handling\s*=\s*"?lenient"?\s*(?:[;,]|$)/i;

/**
 * The request headers that this server acts on. It reads them in one pass, so it also sees repeated
 * ones. One instance serves one request after the other.
 */
export class RequestHeaders {
  contentType = '';
  /** '' for none and for `identity`. */
  contentEncoding = '';
  /** -1 when there is none. */
  contentLength = -1;
  isChunked = false;
  /** `Connection: close`. Like uWebSockets.js, this looks only at the length of the value. */
  asksToClose = false;
  ifMatch = '';
  ifNoneMatch = '';
  idempotencyKey = '';
  /** `Prefer: return=representation` (RFC 7240): a write answers with the new value. */
  wantsValue = false;
  /** `Prefer: handling=lenient` (RFC 7240): a raw value may look like the body of a JSON PUT. */
  isLenient = false;
  /**
   * The names of the conditions and of `Idempotency-Key`, in lower case. A write either honours
   * each of them or refuses the request.
   */
  readonly toHonour: string[] = [];
  /** If one of these headers is repeated, the first value wins. Null if the request does not have the header. */
  #host: string | null = null;
  #origin: string | null = null;
  #fetchSite: string | null = null;
  #requestId: string | null = null;
  #isPart = false;
  #framingProblem = '';
  #problem: CairnError | null = null;

  /**
   * Returns an error when two servers could disagree about the end of the request (RFC 9112 section
   * 6.3) or about its host. The rest of the connection must not be served then.
   */
  read(request: HttpRequest): CairnError | null {
    this.#reset();
    request.forEach(this.#take);
    return this.#framingProblem === '' ? null : new CairnError('invalid_request', this.#framingProblem);
  }

  /**
   * Does what `read` does, and is faster for a GET or HEAD without a body and a condition: `read`
   * takes 2 us for all headers of a browser.
   */
  readFew(request: HttpRequest): CairnError | null {
    const mayHaveBody = request.getHeader(CONTENT_LENGTH) !== '' || request.getHeader(TRANSFER_ENCODING) !== '';
    if (mayHaveBody || request.getHeader(IF_NONE_MATCH) !== '') return this.read(request);
    this.#reset();
    this.#host = request.getHeader(HOST_HEADER);
    this.#origin = request.getHeader(ORIGIN);
    this.#fetchSite = request.getHeader(FETCH_SITE);
    this.#requestId = request.getHeader(REQUEST_ID);
    return null;
  }

  get host(): string {
    return this.#host ?? '';
  }

  get origin(): string {
    return this.#origin ?? '';
  }

  get fetchSite(): string {
    return this.#fetchSite ?? '';
  }

  get requestId(): string {
    return this.#requestId ?? '';
  }

  get hasBody(): boolean {
    return this.contentLength > 0 || this.isChunked;
  }

  #reset(): void {
    this.contentType = '';
    this.contentEncoding = '';
    this.contentLength = -1;
    this.isChunked = false;
    this.asksToClose = false;
    this.ifMatch = '';
    this.ifNoneMatch = '';
    this.idempotencyKey = '';
    this.wantsValue = false;
    this.isLenient = false;
    if (this.toHonour.length > 0) this.toHonour.length = 0;
    this.#host = null;
    this.#origin = null;
    this.#fetchSite = null;
    this.#requestId = null;
    this.#isPart = false;
    this.#framingProblem = '';
    this.#problem = null;
  }

  /** Throws `invalid_request` if a write has an empty condition, several idempotency keys, or a part of a value. */
  checkWrite(takesBody: boolean): void {
    if (this.#isPart && takesBody) throw invalidRequest('Content-Range is not supported; send the whole value');
    if (this.#problem !== null) throw this.#problem;
  }

  readonly #take = (name: string, value: string): void => {
    switch (name) {
      case 'host':
        if (this.#host !== null) this.#framingProblem = 'a request must have only one Host header';
        this.#host ??= value;
        break;
      case 'connection':
        this.asksToClose ||= Buffer.byteLength(value) === 'close'.length;
        break;
      case 'content-type':
        this.contentType = value;
        break;
      case 'content-encoding':
        if (value === '' || value.toLowerCase() === 'identity') break;
        this.contentEncoding = value;
        break;
      case 'content-range':
        this.#isPart ||= !isWholeRange(value);
        break;
      case 'content-length':
        if (this.contentLength !== -1) this.#framingProblem = 'a request must have only one Content-Length header';
        this.contentLength = lengthOf(value);
        if (this.contentLength === -1) this.#framingProblem = `Content-Length: expected a number, found "${value}"`;
        break;
      case 'origin':
        this.#origin ??= value;
        break;
      case 'sec-fetch-site':
        this.#fetchSite ??= value;
        break;
      case 'x-request-id':
        this.#requestId ??= value;
        break;
      case 'prefer':
        if (RETURN_REPRESENTATION.test(value)) this.wantsValue = true;
        if (HANDLING_LENIENT.test(value)) this.isLenient = true;
        break;
      case 'transfer-encoding':
        this.isChunked = true;
        if (value.toLowerCase() !== 'chunked') {
          this.#framingProblem = `Transfer-Encoding: expected "chunked", found "${value}"`;
        }
        break;
      default:
        if (name.startsWith('if-') || name === 'idempotency-key') this.#takeToHonour(name, value);
    }
  };

  #takeToHonour(name: string, value: string): void {
    if (ONLY_OF_READS.has(name)) return;
    if (value === '') {
      // An empty header usually comes from an unset variable in a client that meant to send a condition.
      this.#problem = invalidRequest(`the header ${headerName(name)} is empty; give it a value, or omit it`);
      return;
    }
    this.toHonour.push(name);
    if (name === 'idempotency-key') {
      if (this.idempotencyKey !== '')
        this.#problem = invalidRequest('a request must have only one Idempotency-Key header');
      this.idempotencyKey = value;
    }
    if (name === 'if-match') this.ifMatch = this.ifMatch === '' ? value : `${this.ifMatch}, ${value}`;
    if (name === 'if-none-match') this.ifNoneMatch = this.ifNoneMatch === '' ? value : `${this.ifNoneMatch}, ${value}`;
  }
}

/** The number of 1 to 15 digits, or -1. A loop spares each write a regular expression and `Number`. */
function lengthOf(text: string): number {
  if (text.length === 0 || text.length > 15) return -1;
  let length = 0;
  for (let i = 0; i < text.length; i++) {
    const digit = text.charCodeAt(i) - 0x30;
    if (digit < 0 || digit > 9) return -1;
    length = length * 10 + digit;
  }
  return length;
}

/**
 * True for `bytes 0-99/100`, which upload libraries send with a file that fits into one request.
 */
function isWholeRange(contentRange: string): boolean {
  const match = /^bytes 0-(\d+)\/(\d+)$/i.exec(contentRange);
  return match !== null && Number(match[1]) + 1 === Number(match[2]);
}

/** Turns "if-match" into "If-Match". */
export function headerName(lowerCaseName: string): string {
  return lowerCaseName.replace(/(?<![a-z])[a-z]/g, (letter) => letter.toUpperCase());
}
