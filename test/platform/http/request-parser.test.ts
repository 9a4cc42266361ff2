import assert from 'node:assert/strict';
import test from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Prng } from '../../../sim/prng.ts';
import { MalformedRequest, type RequestHead } from '../../../src/platform/http/request-head.ts';
import { RequestParser } from '../../../src/platform/http/request-parser.ts';
import { MAX_HEAD_BYTES } from '../../../src/ports/http.ts';
import { randomInput, randomPieces } from './random-requests.ts';
import { ReferenceParser, type ReferenceRequest } from './reference-parser.ts';

const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 3000);
const READ_BUFFER = Buffer.alloc(1 << 20);
const BYTES = Array.from({ length: 256 }, (_, byte) => Buffer.of(byte));

const whole = (text: string): Buffer[] => [Buffer.from(text, 'latin1')];
const byteByByte = (text: string): Buffer[] => text.split('').map((byte) => BYTES[byte.charCodeAt(0)]!);

/** `ends` has the number of bytes that had been fed when each request was complete. */
function parse(pieces: readonly Buffer[]) {
  const parser = new RequestParser();
  const requests: { head: RequestHead; body: string }[] = [];
  const ends: number[] = [];
  let fedBytes = 0;
  function readPart(): boolean {
    if (!parser.isInBody) {
      const head = parser.isFinished ? null : parser.readHead();
      return head !== null && requests.push({ head, body: '' }) > 0;
    }
    const piece = parser.readBody();
    if (piece !== null) requests.at(-1)!.body += String.fromCharCode(...piece);
    if (!parser.isInBody) ends.push(fedBytes);
    return piece !== null;
  }
  try {
    for (const piece of pieces) {
      READ_BUFFER.set(piece);
      fedBytes += piece.length;
      parser.feed(READ_BUFFER, piece.length);
      while (readPart());
      parser.release();
    }
  } catch (error) {
    if (!(error instanceof MalformedRequest)) throw error;
    return { requests, ends, status: error.status, isFinished: false };
  }
  return { requests, ends, status: null, isFinished: parser.isFinished };
}

function referenceAccepts(text: string): boolean {
  const reference = new ReferenceParser();
  reference.feed(whole(text));
  return reference.destroy().completeCount === 1;
}

/** RFC 9110 allows a tab behind a value. Older versions of `node:http` mistake it for a part of some values. */
const SKIPS_TABS = referenceAccepts('GET / HTTP/1.1\r\nContent-Length: 0\t\r\n\r\n');
const TAB_IN_VALUE = /(?:content-length|connection):[^\r]*[\w ]\t/i;

/** `node:http` rejects bytes beyond ASCII in a request line. */
function withEncodedLine(text: string): string {
  const encode = (byte: string): string => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`;
  return text.replace(/[^\r\n]+/, (line) => line.replace(/[\x80-\xff]/g, encode));
}

function contentOf({ method, url, httpVersion, rawHeaders, headers, body }: ReferenceRequest): unknown[] {
  const lowerCase = rawHeaders.map((text, i) => (i % 2 === 0 ? text.toLowerCase() : text));
  if (headers.host === undefined) lowerCase.push('host', 'localhost');
  const [, host, path] = /^(?:https?:\/\/([^/?]+))?\/?(.*)/i.exec(url!)!;
  const withHost = lowerCase.map((text, i) => (i % 2 === 1 && lowerCase[i - 1] === 'host' ? (host ?? text) : text));
  return [method!.toLowerCase(), `/${path}`, httpVersion === '1.0', withHost, body];
}

/** `node:http` parses these requests, but they are not HTTP/1 for an origin server, or their framing is ambiguous. */
function isUnservable({ url, httpVersion, headers, trailers }: ReferenceRequest, text: string): boolean {
  if (!/^[\r\n]*[^\r\n]* HTTP\/1\.[01]\r/.test(text) || !url!.startsWith('/')) return true;
  if (httpVersion === '1.1' && headers.host === undefined) return true;
  if ('content-length' in trailers || 'transfer-encoding' in trailers) return true;
  // With an offer to upgrade, `node:http` takes a request with an unknown coding for one without a body.
  if (/\ntransfer-encoding:\s*chunked *\t/i.test(text)) return true;
  return (headers['transfer-encoding'] ?? 'chunked').toLowerCase() !== 'chunked';
}

/** Returns how the input ends. */
function compare(random: Prng, text: string, reference: ReferenceParser): string {
  const { requests, ends, status, isFinished } = parse(byteByByte(text));
  const cutElsewhere = parse(randomPieces(random, text));
  assert.deepEqual([cutElsewhere.requests, cutElsewhere.ends.length], [requests, ends.length]);
  assert.equal(cutElsewhere.status, status);

  for (const [i, end] of ends.entries()) {
    const request = withEncodedLine(text.slice(ends[i - 1] ?? 0, end));
    reference.feed(randomPieces(random, request.slice(0, -1)));
    assert.equal(reference.completeCount, i, 'node:http finds an earlier end');
    reference.feed(whole(request.slice(-1)));
    assert.equal(reference.completeCount, i + 1, 'node:http rejects the request, or finds a later end');
    const { head, body } = requests[i]!;
    assert.deepEqual([head.method, head.target, head.isHttp10, head.headers, body], contentOf(reference.requests[i]!));
  }

  const rest = withEncodedLine(text.slice(ends.at(-1) ?? 0));
  reference.feed(whole(rest));
  const next = reference.requests[ends.length];
  const last = requests.at(-1)?.head;
  if (requests.length > ends.length) assert.ok(next !== undefined, 'node:http rejects the head');
  const mustClose = isFinished && last!.isHttp10 && last!.bodyLength === 'chunked';
  if (next?.complete && !mustClose) assert.ok(isUnservable(next, rest), 'only node:http accepts the next request');
  return status !== null ? 'rejected' : isFinished ? 'closed' : rest === '' ? 'accepted' : 'incomplete';
}

test('random requests, cut at any byte, have the same boundaries and content as in node:http', async (t) => {
  const counts: Record<string, number> = {};
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const random = new Prng(seed);
    const text = randomInput(random);
    if (!SKIPS_TABS && TAB_IN_VALUE.test(text)) continue;
    const reference = new ReferenceParser();
    try {
      const outcome = compare(random, text, reference);
      counts[outcome] = (counts[outcome] ?? 0) + 1;
    } catch (cause) {
      throw new Error(`seed ${seed}: ${JSON.stringify(text)}`, { cause });
    }
    // A request that is aborted would spend time on an error.
    for (const request of reference.requests) request.destroy();
    reference.destroy();
    if (seed % 50 === 0) await setImmediate();
  }
  t.diagnostic(JSON.stringify(counts));
  if (SEEDS >= 1000) assert.ok(Math.min(counts['accepted']!, counts['rejected']!) > SEEDS / 5);
});

test('the largest head is the same as in node:http', () => {
  for (let length = MAX_HEAD_BYTES - 12; length < MAX_HEAD_BYTES; length++) {
    const text = `GET / HTTP/1.1\r\nHost: a\r\nX: ${'x'.repeat(length)}\r\n\r\n`;
    assert.equal(parse(whole(text)).status, referenceAccepts(text) ? null : 431);
  }
});

test('a head that arrives byte by byte is copied only a few times', (t) => {
  const pieces = byteByByte(`GET / HTTP/1.1\r\nHost: a\r\nX: ${'x'.repeat(60_000)}\r\n\r\n`);
  const { mock } = t.mock.method(Buffer, 'allocUnsafe');
  assert.deepEqual(parse(pieces).ends, [pieces.length]);
  const allocatedBytes = mock.calls.reduce((sum, call) => sum + call.arguments[0], 0);
  assert.ok(allocatedBytes > pieces.length && allocatedBytes < 4 * pieces.length, `${allocatedBytes} bytes`);
});

test('a line without an end is rejected at its limit', () => {
  const chunked = 'PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n';
  const statuses = ['GET /', `${chunked}1;`, `${chunked}0\r\nX: `].map(
    (start) => parse(byteByByte(start + 'x'.repeat(70_000))).status,
  );
  assert.deepEqual(statuses, [431, 400, 431]);
});

test('the first message of another protocol is rejected without a wait for more', () => {
  for (const text of ['\x16\x03\x01', 'PING\r\n', '*1\r\n$4\r\nPING\r\n', 'GET / HTTP/1.1\n']) {
    assert.equal(parse(whole(text)).status, 400, text);
  }
});
