import assert from 'node:assert/strict';
import test from 'node:test';
import { chooseServer } from '../../../../src/platform/http/choose-server.ts';
import { rawExchange, startFixture } from './http-fixture.ts';

const VALUE = '{"value":1}';
const CHUNKED = 'Transfer-Encoding: chunked';

/** The method, a header, the body, the status, and what the response says. */
const REQUESTS: readonly (readonly [string, string, string, number, RegExp?])[] = [
  ['PUT', 'If-Modified-Since: Thu, 01 Jan 1970 00:00:00 GMT', VALUE, 200],
  ['PUT', 'If-Match: "0"', VALUE, 400, /send If-None-Match: \*/],
  ['PUT', 'If-Match:', VALUE, 400, /If-Match is empty/],
  ['PUT', 'Idempotency-Key: ', VALUE, 400, /Idempotency-Key is empty/],
  ['DELETE', 'If-None-Match:', '', 400, /If-None-Match is empty/],
  ['PUT', 'Content-Type: text/plain\r\nContent-Type: application/json', VALUE, 200],
  ['PUT', 'Content-Encoding: utf-8', VALUE, 200],
  ['PUT', 'Content-Encoding: gzip', 'packed', 415, /send uncompressed JSON/],
  ['PUT', 'Content-Encoding: gzip\r\nContent-Type: text/css', 'packed', 415, /application\/gzip/],
  ['PUT', 'Content-Encoding: identity\r\nContent-Type: text/css', 'plain', 200],
  ['GET', 'If-Match: "1"', '', 200],
  ['GET', 'If-None-Match:', '', 200],
  ['GET', 'Accept: */*', 'x'.repeat(300_000), 400, /takes no body/],
  ['GET', CHUNKED, '2\r\n{}\r\n0\r\n\r\n', 200],
  ['OPTIONS', CHUNKED, '2\r\n{}\r\n0\r\n\r\n', 204],
  ['DELETE', 'Accept: */*', '{"ifRevision":5}', 400, /takes no body/],
  ['DELETE', CHUNKED, '4\r\n{"if\r\nc\r\nRevision":5}\r\n0\r\n\r\n', 400, /takes no body/],
  ['DELETE', 'If-Match: "1"\r\n' + CHUNKED, '0\r\n\r\n', 412],
  ['DELETE', CHUNKED, '0\r\n\r\n', 200],
  ['DELETE', 'Accept: */*', 'null', 200],
];

for (const server of ['auto', 'node'] as const) {
  test(`${server}: a request is refused if ignoring a part of it would give a wrong result`, async (t) => {
    const { port, put, fetch } = await startFixture(t, { http: chooseServer(server).make({}) });
    for (const [method, header, body, status, message] of REQUESTS) {
      const revision = await put('a', 0);
      const length = header.endsWith(CHUNKED) ? '' : `Content-Length: ${body.length}\r\n`;
      const request = `${method} /api/v1/kv/a HTTP/1.1\r\nHost: localhost\r\n${header}\r\n${length}\r\n${body}`;
      const { text } = await rawExchange(port, [request], (soFar) => soFar.endsWith(status === 204 ? '\r\n\r\n' : '}'));
      assert.ok(text.startsWith(`HTTP/1.1 ${status} `), `${method} ${header}: ${text}`);
      if (message !== undefined) assert.match(text, message);
      if (status >= 400) assert.equal((await fetch('/api/v1/kv/a')).headers.get('etag'), `"${revision}"`);
    }
  });
}

test('swapped bounds are refused, but other empty ranges are not', async (t) => {
  const { fetch } = await startFixture(t);
  for (const path of ['kv/range?reverse=true', 'kv/range?count=true', 'kv/range?download=true']) {
    assert.equal((await fetch(`/api/v1/${path}&startKey=b&endKey=a`)).status, 400, path);
  }
  for (const query of ['prefix=a&startKey=b', 'startKey=a&endKey=a']) {
    assert.equal((await fetch(`/api/v1/kv/range?${query}`)).status, 200, query);
  }
});
