import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AnswerReader, MAX_ANSWER_BYTES } from '../../../src/platform/sinks/http-answer.js';

const CHUNKED = 'HTTP/1.1 200 OK|Transfer-Encoding: chunked||';

/** Reads the answer whole, and in pieces of each size. A bar stands for the end of a line. */
function expectRead(answer: string, status: number | undefined, state: AnswerReader['state']): void {
  const text = answer.replaceAll('|', '\r\n');
  for (let size = 1; size <= text.length; size++) {
    const reader = new AnswerReader();
    for (let at = 0; at < text.length; at += size) reader.add(text.slice(at, at + size));
    assert.deepEqual([reader.head?.status, reader.state], [status, state], `${answer} in pieces of ${size}`);
  }
}

test('an answer with a known end leaves the connection for the next request', () => {
  expectRead('HTTP/1.1 200 OK|Content-Length:  4 ||||', 200, 'whole');
  expectRead('HTTP/1.1 204||', 204, 'whole');
  expectRead('HTTP/1.1 304 Not Modified|content-length: 9||', 304, 'whole');
  expectRead(
    'HTTP/1.1 100 Continue||HTTP/1.1 103 Early Hints|link: a||HTTP/1.1 429 |content-length: 0||',
    429,
    'whole',
  );
  expectRead(`${CHUNKED}0||`, 200, 'whole');
  expectRead(`${CHUNKED}5;a=b|0|||A|0123456789|00|trailer: a||`, 200, 'whole');
});

test('an answer that is cut off is not whole', () => {
  for (const answer of ['HTTP/1.1 200 OK|', 'HTTP/1.1 100 Continue||']) expectRead(answer, undefined, 'reading');
  for (const answer of [
    'HTTP/1.1 200 OK|content-length: 2||a',
    'HTTP/1.1 200 OK||until the end',
    `${CHUNKED}5|0||`,
    `${CHUNKED}0|`,
  ])
    expectRead(answer, 200, 'reading');
});

test('the status counts, but the connection is spent, if the end of the answer is in doubt or is the last', () => {
  for (const answer of [
    'HTTP/1.0 200 OK|content-length: 0||',
    'HTTP/1.1 200 OK|Connection: Close|content-length: 0||',
    'HTTP/1.1 200 OK|content-length: 0||HTTP/1.1 500 No|content-length: 0||',
    'HTTP/1.1 200 OK|content-length: 0|content-length: 1||',
    'HTTP/1.1 200 OK|content-length: -1||',
    'HTTP/1.1 200 OK|content-length: 0|transfer-encoding: chunked||',
    'HTTP/1.1 200 OK|transfer-encoding: gzip||',
    `${CHUNKED}x|`,
    `${CHUNKED}0||more`,
  ]) {
    expectRead(answer, 200, 'spent');
  }
});

test('other protocols and endless heads have no status', () => {
  for (const answer of ['INFO {}|', 'HTTP/2 200||', 'HTTP/1.1 2000 OK||', 'HTTP/1.1 101 Switching Protocols||'])
    expectRead(answer, undefined, 'spent');
  const [reader, interim] = [new AnswerReader(), 'HTTP/1.1 100 Continue\r\n\r\n'];
  for (let bytes = 0; bytes <= MAX_ANSWER_BYTES; bytes += interim.length) reader.add(interim);
  assert.deepEqual([reader.head, reader.state], [null, 'spent']);
});

test('a folded header is one header, and its second line is no header of its own', () => {
  expectRead('HTTP/1.1 200 OK|Content-Length:| \t2||ab', 200, 'whole');
  expectRead('HTTP/1.1 200 OK|Connection: upgrade,|\tclose|content-length: 0||', 200, 'spent');
  expectRead('HTTP/1.1 200 OK|Note: a| content-length: 0||', 200, 'reading');
  const reader = new AnswerReader();
  reader.add('HTTP/1.1 503 Busy\r\nRetry-After: Mon, 28 Dec 2026\r\n  10:00:00 GMT\r\n\r\n');
  assert.deepEqual([...reader.head!.headers], [['retry-after', 'Mon, 28 Dec 2026 10:00:00 GMT']]);
});

test('a head may have bare line feeds, a space before a colon, and lines that are no headers', () => {
  expectRead('HTTP/1.1 200 OK\nContent-Length: 2\n\nab', 200, 'whole');
  expectRead('HTTP/1.1 200 OK|Content-Length : 2|Content-Lengths||ab', 200, 'whole');
});
