import assert from 'node:assert/strict';
import { connect } from 'node:net';
import test from 'node:test';
import { nothingHappened, startApi, type Call } from './every-route.ts';
import { rawExchange } from './http-fixture.ts';

/** Changes something on either port. */
const hidden = 'PUT /api/v1/kv/hidden HTTP/1.1\r\nHost: localhost\r\nContent-Length: 11\r\n\r\n{"value":1}';

function head(call: Call, lines: string): string {
  return `${call.method} ${call.url.pathname}${call.url.search} HTTP/1.1\r\nHost: localhost\r\n${lines}\r\n`;
}

/** N stands for the length of what follows. Two servers cut such a request at different places. */
const DOUBTFUL_LENGTHS = [
  'Content-Length: 0\r\nContent-Length: N\r\n',
  'Content-Length: 2\r\nContent-Length: N\r\n',
  'Content-Length: N\r\nContent-Length: N\r\n',
  'Content-Length: +N\r\n',
  'Content-Length: 0, N\r\n',
  'Content-Length: 0xN\r\n',
  'Content-Length: 99999999999999999999\r\n',
  'Content-Length: N\r\nTransfer-Encoding: chunked\r\n',
  'Transfer-Encoding: chunked\r\nContent-Length: N\r\n',
  'Transfer-Encoding: identity\r\n',
  'Transfer-Encoding: gzip, chunked\r\n',
];
/** On GET and HEAD, whose headers are not read one by one, these look like none. */
const EMPTY_LENGTHS = [
  'Content-Length: \r\n',
  'Content-Length: \r\nContent-Length: N\r\n',
  'Transfer-Encoding: \r\n',
  'Transfer-Encoding: \r\nTransfer-Encoding: chunked\r\n',
  'Host: other\r\nContent-Length: N\r\n',
];
/** The library takes all of these for a whole body or for an error. */
const DOUBTFUL_CHUNKS = [
  'zz\r\n',
  '-1\r\n',
  '\r\n\r\n',
  ' 0\r\n\r\n',
  'ffffffffffffffff1\r\n',
  '2\r\n{}XX0\r\n\r\n',
  '2\r\n{}0\r\n\r\n',
  '0\r\nXX',
  '0\r\nTrailer: x\r\n\r\n',
];

test('what hides behind a request whose end is in doubt is not carried out, and the connection ends', async (t) => {
  const api = await startApi(t);
  for (const call of api.calls) {
    const isRead = call.method === 'GET' || call.method === 'HEAD';
    const lengths = isRead ? DOUBTFUL_LENGTHS : [...DOUBTFUL_LENGTHS, ...EMPTY_LENGTHS];
    const requests = [
      ...lengths.map((lines) => head(call, lines.replaceAll('N', String(hidden.length)))),
      ...DOUBTFUL_CHUNKS.map((chunks) => head(call, 'Transfer-Encoding: chunked\r\n') + chunks),
    ];
    await Promise.all(
      requests.map(async (request) => {
        const { text, closed } = await rawExchange(Number(call.url.port), [request + hidden]);
        assert.ok(closed, request);
        assert.ok(text.split('HTTP/1.1 ').length <= 2, `one answer at most to ${request}, found ${text}`);
      }),
    );
    // A call that takes no body does not wait for one, so it runs itself.
    if (call.members === undefined) api.changes.length = 0;
  }
  await nothingHappened(api);
});

test('a request whose end is in doubt is answered when nothing hides behind it', async (t) => {
  const api = await startApi(t);
  const call = api.calls.find(({ name }) => name === 'PUT /api/v1/kv/{key}')!;
  for (const lines of ['Content-Length: 2\r\nContent-Length: 3\r\n', 'Content-Length: 2\r\nContent-Length: 2\r\n']) {
    const { text, closed } = await rawExchange(Number(call.url.port), [head(call, lines), '{}']);
    assert.ok(closed);
    assert.match(text, /^HTTP\/1\.1 400 [^]*Connection: close[^]*a request must have only one Content-Length header/);
  }
});

/** In place of the last header. */
const MALFORMED_HEADS = [
  'Content-Length N\r\n',
  'Content-Length : N\r\n',
  'Content-Length:\r\n N\r\n',
  'X: a\nContent-Length: N\r\n',
  'X: a\rContent-Length: N\r\n',
  'X: a\0b\r\nContent-Length: N\r\n',
  `${'X: y\r\n'.repeat(200)}Content-Length: N\r\n`,
];
const MALFORMED_LINES = ['GET / HTTP/1.0', 'GET /', 'GET localhost/ HTTP/1.1'];

test('what hides behind a malformed head is not carried out', async (t) => {
  const api = await startApi(t);
  const sockets = api.calls.flatMap((call) => {
    const heads = [
      ...MALFORMED_HEADS.map((lines) => head(call, lines.replaceAll('N', String(hidden.length)))),
      ...MALFORMED_LINES.map((line) => `${line}\r\nHost: localhost\r\n\r\n`),
    ];
    return heads.map((text) => {
      const socket = connect(Number(call.url.port), '127.0.0.1');
      socket.on('error', () => {});
      return { socket, written: new Promise((resolve) => socket.write(text + hidden, resolve)) };
    });
  });
  await Promise.all(sockets.map(({ written }) => written));
  // Behind the others, so the server has read them all when it answers this.
  await nothingHappened(api);
  for (const { socket } of sockets) socket.destroy();
});
