import assert from 'node:assert/strict';
import test from 'node:test';
import { chooseServer } from '../../../../src/platform/http/choose-server.js';
import { LogLines } from '../log-lines.js';
import { rawExchange, startFixture } from './http-fixture.js';

const VALUE = '{"value":1}';
const CHUNKED = 'Transfer-Encoding: chunked';

/** The method, a header, the body, the status, and what the log says. */
const REQUESTS: readonly (readonly [string, string, string, number, RegExp?])[] = [
  ['PUT', 'If-Modified-Since: Thu, 01 Jan 1970 00:00:00 GMT', VALUE, 200],
  ['PUT', 'If-Match: "0"', VALUE, 412, /send If-None-Match: \*/],
  ['PUT', 'If-Match:', VALUE, 200, /an empty If-\* header/],
  ['PUT', 'Content-Type: text/plain\r\nContent-Type: application/json', VALUE, 200, /the last one is used/],
  ['PUT', 'Content-Encoding: utf-8', VALUE, 200, /has a Content-Encoding/],
  ['PUT', 'Content-Encoding: gzip', 'packed', 415],
  ['GET', 'If-Match: "1"', '', 200],
  ['GET', 'Accept: */*', 'x'.repeat(300_000), 200, /the body is ignored/],
  ['GET', CHUNKED, '2\r\n{}\r\n0\r\n\r\n', 200],
  ['OPTIONS', CHUNKED, '2\r\n{}\r\n0\r\n\r\n', 204],
  ['DELETE', 'Accept: */*', '{}', 200],
];

for (const server of ['auto', 'node'] as const) {
  test(`${server}: a request that is probably a mistake is served, and the first of its kind is logged`, async (t) => {
    const logger = new LogLines();
    const { port } = await startFixture(t, { logger, http: chooseServer(server, false).make({}) });
    for (const [method, header, body, status, warning] of REQUESTS) {
      const length = header === CHUNKED ? '' : `Content-Length: ${body.length}\r\n`;
      const request = `${method} /api/v1/kv/a HTTP/1.1\r\nHost: localhost\r\n${header}\r\n${length}\r\n${body}`;
      for (let round = 0; round < 2; round++) {
        const { text } = await rawExchange(port, [request], (soFar) => soFar.includes('\r\n\r\n'));
        assert.ok(text.startsWith(`HTTP/1.1 ${status} `), `${method} ${header}: ${text}`);
      }
      // Slow requests are logged too.
      const lines = logger.all.splice(0).filter((line) => !('durationMs' in line) && 'requestId' in line);
      assert.equal(lines.length, warning === undefined ? 0 : 1, `${method} ${header}`);
      if (warning !== undefined) assert.match(lines[0]!.message, warning);
    }
  });
}
