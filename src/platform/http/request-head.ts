// The grammar of a request's head (RFC 9112, sections 3 to 6). A proxy and a node must agree on where a request ends,
// so this file accepts no more than `node:http` of Node.js 26. Each character of a text stands for one byte.

import { MAX_HEAD_BYTES, MAX_HEADERS } from '../../ports/http.ts';
import { METHODS } from './node-http-library.ts';

/** A request that no handler may serve. The response to it closes the connection. */
export class MalformedRequest extends Error {
  readonly status: number;

  constructor(problem: string, status = 400) {
    super(`invalid HTTP request: ${problem}`);
    this.status = status;
  }
}

export interface RequestHead {
  /** In lower case. */
  readonly method: string;
  /** The path and the query. Bytes beyond ASCII, which curl sends as they are, are percent-encoded. */
  readonly target: string;
  readonly isHttp10: boolean;
  /** Names in lower case and values, in turn. */
  readonly headers: readonly string[];
  readonly bodyLength: number | 'chunked';
  readonly expectsContinue: boolean;
  /** Whether another request may follow on the connection. */
  readonly keepsAlive: boolean;
}

export const TOKEN = /[\w!#$%&'*+.^`|~-]/.source;
const REQUEST_LINE = /^([A-Z-]+) +([!-~\x80-\xff]+) +HTTP\/(\d\.\d)\r\n/;
/** The host must not be empty or follow a user name (RFC 9110, section 4.2). */
const ABSOLUTE_FORM = /^https?:\/\/((?:[\w.~-]+|\[[\da-f:.]+\])(?::\d*)?)(?:\/|(?=\?)|$)/i;
const HEADER_LINE = new RegExp(String.raw`${TOKEN}+:[\t -~\x80-\xff]*\r\n`, 'y');
const BEYOND_ASCII = /[\x80-\xff]/;
const CONTENT_LENGTH = /^0*\d{1,15}$/;
const CHUNKED_LINE = /\ntransfer-encoding:[\t ]*chunked *\r/i;
const CLOSE = /(?:^|,)[\t ]*close[\t ]*(?:,|$)/i;
const KEEP_ALIVE = /(?:^|,)[\t ]*keep-alive[\t ]*(?:,|$)/i;
const CONTINUE = /\b100-continue\b/i;

/** CONNECT asks for a tunnel, so the bytes behind its head are not requests. */
const LOWER_CASE_METHODS: ReadonlyMap<string, string> = new Map(
  METHODS.filter((method) => method !== 'CONNECT').map((method) => [method, method.toLowerCase()]),
);
/** HTTP/1.0 needs no Host, and health checks send none. Browsers always send one. */
const DEFAULT_HOST = 'localhost';

/** `text` has the request line and the headers, each with its CRLF. Throws `MalformedRequest`. */
export function parseHead(text: string): RequestHead {
  const line = matchRequestLine(text);
  const method = LOWER_CASE_METHODS.get(line[1]!);
  let target = line[2]!;
  const version = line[3]!;
  const isHttp10 = version === '1.0';
  if (!isHttp10 && version !== '1.1') {
    throw new MalformedRequest(`expected HTTP/1.1 or HTTP/1.0, found HTTP/${version}`, 505);
  }
  if (method === undefined) throw new MalformedRequest('the method is not supported');

  const headers = parseHeaders(text, line[0].length, MAX_HEAD_BYTES - target.length);
  if (headers.length > 2 * MAX_HEADERS) {
    throw new MalformedRequest(`expected at most ${MAX_HEADERS} headers, found ${headers.length / 2}`, 431);
  }
  if (valuesOf(headers, 'host') === null) {
    if (!isHttp10) throw new MalformedRequest('the Host header is missing');
    headers.push('host', DEFAULT_HOST);
  }
  if (target[0] !== '/') target = toOriginForm(target, headers);
  const bodyLength = bodyLengthOf(headers, text);
  return {
    method,
    target: BEYOND_ASCII.test(target) ? percentEncoded(target) : target,
    isHttp10,
    headers,
    bodyLength,
    expectsContinue: !isHttp10 && hasValue(headers, 'expect', CONTINUE),
    // HTTP/1.0 has no chunks, so a proxy may see another end of such a body (RFC 9112, section 6.1).
    keepsAlive: isHttp10 ? hasOption(headers, KEEP_ALIVE) && bodyLength !== 'chunked' : !hasOption(headers, CLOSE),
  };
}

/** The host of a target in absolute form replaces the Host header (RFC 9112, section 3.2.2), and is checked like it. */
function toOriginForm(target: string, headers: string[]): string {
  const start = ABSOLUTE_FORM.exec(target);
  if (start === null) throw new MalformedRequest('the target must look like "/path" or "http://host/path"');
  for (let i = 0; i < headers.length; i += 2) if (headers[i] === 'host') headers[i + 1] = start[1]!;
  return `/${target.slice(start[0].length)}`;
}

/** Returns the line, the method, the target and the version. Throws `MalformedRequest`. */
export function matchRequestLine(text: string): RegExpExecArray {
  const line = REQUEST_LINE.exec(text);
  if (line !== null) return line;
  throw new MalformedRequest('the first line must look like "GET /path HTTP/1.1"; percent-encode spaces in the path');
}

/** Checks the headers behind a chunked body, and returns whether another request may follow them. */
export function parseTrailers(text: string): boolean {
  const trailers = parseHeaders(text, 0, MAX_HEAD_BYTES);
  if ((valuesOf(trailers, 'content-length') ?? valuesOf(trailers, 'transfer-encoding')) !== null) {
    throw new MalformedRequest('a trailer must not be Content-Length or Transfer-Encoding');
  }
  return !hasOption(trailers, CLOSE);
}

export function headTooLarge(): MalformedRequest {
  return new MalformedRequest(`the request line and headers exceed ${MAX_HEAD_BYTES} bytes`, 431);
}

/** Only names and values count against `limitBytes`. */
function parseHeaders(text: string, from: number, limitBytes: number): string[] {
  const headers: string[] = [];
  let countedBytes = 0;
  for (let start = from; start < text.length; start = HEADER_LINE.lastIndex) {
    HEADER_LINE.lastIndex = start;
    if (!HEADER_LINE.test(text)) {
      throw new MalformedRequest(`header ${headers.length / 2 + 1} must look like "Name: value", on one line`);
    }
    const colon = text.indexOf(':', start);
    let valueStart = colon + 1;
    let valueEnd = HEADER_LINE.lastIndex - 2;
    while (isBlank(text.charCodeAt(valueStart))) valueStart++;
    countedBytes += colon - start + (valueEnd - valueStart);
    while (valueEnd > valueStart && isBlank(text.charCodeAt(valueEnd - 1))) valueEnd--;
    headers.push(text.slice(start, colon).toLowerCase(), text.slice(valueStart, valueEnd));
  }
  if (countedBytes >= limitBytes) throw headTooLarge();
  return headers;
}

function isBlank(code: number): boolean {
  return code === 0x20 || code === 0x09;
}

function bodyLengthOf(headers: readonly string[], text: string): number | 'chunked' {
  const length = valuesOf(headers, 'content-length');
  const codings = valuesOf(headers, 'transfer-encoding');
  if (codings === null) {
    if (length === null) return 0;
    if (CONTENT_LENGTH.test(length)) return Number(length);
    throw new MalformedRequest('a request must have only one Content-Length header, with a number of up to 15 digits');
  }
  if (length !== null) throw new MalformedRequest('a request must not have both Content-Length and Transfer-Encoding');
  // The line itself is checked, because parsers disagree about a tab behind the word.
  if (codings.includes(',') || !CHUNKED_LINE.test(text)) {
    throw new MalformedRequest('the only supported Transfer-Encoding is "chunked"');
  }
  return 'chunked';
}

/** Joins the values of all headers of this name with commas. Returns null if there is no such header. */
function valuesOf(headers: readonly string[], name: string): string | null {
  let values: string | null = null;
  for (let i = 0; i < headers.length; i += 2) {
    if (isName(headers[i]!, name)) values = values === null ? headers[i + 1]! : `${values},${headers[i + 1]}`;
  }
  return values;
}

/** Comparing two strings is a call in V8, which the comparison of their lengths mostly avoids. */
export function isName(found: string, name: string): boolean {
  return found.length === name.length && found === name;
}

function hasValue(headers: readonly string[], name: string, value: RegExp): boolean {
  const values = valuesOf(headers, name);
  return values !== null && value.test(values);
}

/** Clients of a forward proxy write the options of the connection under a second name. */
function hasOption(headers: readonly string[], option: RegExp): boolean {
  return hasValue(headers, 'connection', option) || hasValue(headers, 'proxy-connection', option);
}

function percentEncoded(target: string): string {
  return target.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`);
}
