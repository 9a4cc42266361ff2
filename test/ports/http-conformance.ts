import assert from 'node:assert/strict';
import { randomBytes, X509Certificate } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { networkInterfaces } from 'node:os';
import { test, type TestContext } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { ipAddressText } from '../../src/server/api/client-address.ts';
import { makeUserCertificate } from '../../src/cli/commands/admin/make-certificate.ts';
import {
  MAX_HEAD_BYTES,
  MAX_HEADERS,
  type HttpListener,
  type HttpResponse,
  type HttpRoute,
  type RouteHandler,
} from '../../src/ports/http.ts';
import { ask, converse, readSlowly } from './http-client.ts';
import { AUTHORITY, CERTIFICATE, type TestedServer } from './http-servers.ts';

const HAS_IPV6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'));
/** More than the buffers of the system take. */
const LARGE = randomBytes(8 << 20);

export function get(path: string, headers = ''): string {
  return `GET ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}\r\n`;
}

/** Answers with the body. */
export const echo: RouteHandler = (response) => {
  const chunks: Buffer[] = [];
  response.onAborted(() => {});
  response.onData((chunk, isLast) => {
    chunks.push(Buffer.from(new Uint8Array(chunk)));
    if (isLast) response.cork(() => response.end(Buffer.concat(chunks)));
  });
};

/** Sends `LARGE` as fast as the client reads. */
export function sendLarge(response: HttpResponse): void {
  response.onWritable((offset) => response.tryEnd(LARGE.subarray(offset), LARGE.length)[1]);
  assert.equal(response.tryEnd(LARGE, LARGE.length)[1], false);
}

const ok: RouteHandler = (response) => void response.end('ok');

/** What every implementation of `Http` must do. The time-outs are in `http-timeouts.system.test.ts`. */
export function httpConformance(server: TestedServer): void {
  const it = (name: string, run: (t: TestContext) => Promise<void>): void => void test(`${server.name}: ${name}`, run);
  const listen = async (
    t: TestContext,
    routes: HttpRoute[] | RouteHandler,
    host = '127.0.0.1',
  ): Promise<HttpListener> => {
    const all: HttpRoute[] = Array.isArray(routes) ? routes : [{ method: 'any', pattern: '/*', handler: routes }];
    const listener = await server.http.listen(host, 0, all);
    t.after(() => listener.close());
    return listener;
  };
  const textOf = async (port: number, method: string, path: string): Promise<string> =>
    String(await readSlowly(await ask(await server.connect(port), { method, path })));

  it('a fixed segment goes before a parameter, that before a wildcard, and any method last', async (t) => {
    const route = (method: HttpRoute['method'], pattern: string): HttpRoute => ({
      method,
      pattern,
      handler: (response, request) =>
        response.end(`${method} ${pattern}${pattern.includes(':') ? ` ${request.getParameter(0)}` : ''}`),
    });
    const patterns = ['/a/*', '/a/:id', '/a/:id/c', '/a/b.c', '/'];
    const { port } = await listen(t, [
      route('any', '/*'),
      route('delete', '/a/*'),
      ...patterns.map((each) => route('get', each)),
    ]);
    for (const [method, path, expected] of [
      ['GET', '/a/b.c', 'get /a/b.c'],
      ['GET', '/a/bxc?q=/', 'get /a/:id bxc'],
      ['GET', '/a/x%2Fy/c', 'get /a/:id/c x%2Fy'],
      ['GET', '/a/b.c/d', 'get /a/*'],
      ['GET', '/a/', 'get /a/*'],
      ['GET', '/a//c', 'get /a/*'],
      ['GET', '/a', 'any /*'],
      ['GET', '/', 'get /'],
      ['DELETE', '/a/b.c', 'delete /a/*'],
      ['OPTIONS', '/a/b.c', 'any /*'],
    ] as const) {
      assert.equal(await textOf(port, method, path), expected, `${method} ${path}`);
    }
  });

  it('a handler sees method, path, query and each header as they came', async (t) => {
    const { port } = await listen(t, (response, request) => {
      const headers: string[] = [];
      request.forEach((name, value) => headers.push(`${name}=${value}`));
      const byBytes = request.getHeader(new TextEncoder().encode('x-a').buffer);
      const line = [request.getMethod(), request.getUrl(), request.getQuery()];
      response.end(JSON.stringify([line, headers, byBytes, request.getHeader('none')]));
    });
    const text = await converse(
      await server.connect(port),
      [get('/a%20b/../c?x=%31&y', 'X-A: 1\r\nx-a: 2\r\nX-B: aéb\r\n')],
      /\]$/,
    );
    assert.deepEqual(JSON.parse(text.split('\r\n\r\n')[1]!), [
      ['get', '/a%20b/../c', 'x=%31&y'],
      ['host=localhost', 'x-a=1', 'x-a=2', 'x-b=aéb'],
      '1',
      '',
    ]);
  });

  it('raw UTF-8 in path and query is understood, in each request of a connection, and a body stays as it is', async (t) => {
    const { port } = await listen(t, [
      { method: 'put', pattern: '/*', handler: echo },
      {
        method: 'get',
        pattern: '/*',
        handler: (response, request) => response.end(decodeURIComponent(`${request.getUrl()} ${request.getQuery()}`)),
      },
    ]);
    const socket = await server.connect(port);
    const bytes = Buffer.from(get('/é?ü'));
    assert.match(await converse(socket, [bytes], /\/é ü$/), /^HTTP\/1\.1 200/);
    const put = 'PUT /ö HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\n';
    assert.match(await converse(socket, [put, 'ä', 'ß!'], /!$/), /\r\n\r\näß!$/);
    assert.match(await converse(socket, [bytes.subarray(0, 6), bytes.subarray(6)], /\/é ü$/), /^HTTP\/1\.1 200/);
  });

  it('an answer has its status, all header lines of a value, and a copy of the body', async (t) => {
    const { port } = await listen(t, (response) => {
      const body = Buffer.from('gone');
      response.writeStatus('410 Gone').writeHeader('Content-Type', 'a/b\r\nETag: "1"\r\nX-Name: a: ж');
      assert.deepEqual(response.tryEnd(body, body.length), [true, true]);
      body.fill(0);
    });
    const text = await converse(await server.connect(port), [get('/')], /\r\n\r\n[^]{4}$/);
    assert.match(text, /^HTTP\/1\.1 410 Gone\r\nContent-Type: a\/b\r\nETag: "1"\r\nX-Name: a: ж\r\n/);
    assert.match(text, /\r\nContent-Length: 4\r\n[^]*\r\ngone$/);
  });

  it('a status in bytes brings its header lines, and is read before the call returns', async (t) => {
    const { port } = await listen(t, (response) => {
      const head = Buffer.from('..200 OK\r\nETag: "1"\r\nX-Name: a: ж..');
      response.writeStatus(head.subarray(2, -2));
      head.fill(0);
      response.tryEnd('here', 4);
    });
    const text = await converse(await server.connect(port), [get('/')], /\r\n\r\n[^]{4}$/);
    assert.match(text, /^HTTP\/1\.1 200 OK\r\nETag: "1"\r\nX-Name: a: ж\r\n[^]*\r\nhere$/);
  });

  it('an answer without a body keeps the length that it was given, and the connection', async (t) => {
    const { port } = await listen(t, (response) => response.writeHeader('Content-Length', '7').endWithoutBody());
    const socket = await server.connect(port);
    for (let i = 0; i < 2; i++) {
      const text = await converse(socket, [get('/').replace('GET', 'HEAD')], /\r\n\r\n$/);
      assert.deepEqual(text.match(/Content-Length.*|Transfer-Encoding/g), ['Content-Length: 7']);
    }
  });

  it('a body arrives whole: empty, sized, chunked, after 100 Continue, and beside an offer to upgrade', async (t) => {
    const { port } = await listen(t, echo);
    const body = LARGE.subarray(0, 300_000);
    for (const [headers, sent] of [
      [{}, Buffer.alloc(0)],
      [{}, body],
      [{ 'Transfer-Encoding': 'chunked' }, body],
      [{ Expect: '100-continue', 'Content-Length': body.length }, body],
      [{ Expect: '100-Continue', 'Content-Length': body.length }, body],
      [{ Connection: 'Upgrade', Upgrade: 'h2c' }, body],
    ] as const) {
      const answer = await ask(await server.connect(port), { method: 'PUT', headers }, sent);
      assert.ok(sent.equals(await readSlowly(answer)), JSON.stringify(headers));
    }
    for (const spelling of ['100-continue', '100-Continue']) {
      const head = `PUT / HTTP/1.1\r\nHost: localhost\r\nExpect: ${spelling}\r\nContent-Length: 1\r\n\r\n`;
      assert.match(await converse(await server.connect(port), [head], /\r\n\r\n/), /^HTTP\/1\.1 100 Continue\r\n\r\n$/);
    }
  });

  it('a stream arrives whole, also with an empty write, and the connection serves the next request', async (t) => {
    const { port } = await listen(t, (response) => {
      for (const chunk of ['é', '', Buffer.from('0123456789abcdef')]) response.write(chunk);
      response.end('!');
    });
    const socket = await server.connect(port);
    for (let i = 0; i < 2; i++) {
      const text = await converse(socket, [get('/')], /\r\n0\r\n\r\n$/);
      assert.match(text, /\r\nTransfer-Encoding: chunked\r\n/);
      assert.ok(text.endsWith('\r\n\r\n2\r\né\r\n10\r\n0123456789abcdef\r\n1\r\n!\r\n0\r\n\r\n'), text);
    }
  });

  it('a large answer waits for a slow reader, who gets every byte', async (t) => {
    const { port } = await listen(t, (response) => sendLarge(response.onAborted(() => {})));
    assert.ok(LARGE.equals(await readSlowly(await ask(await server.connect(port), {}))));
  });

  it('pipelined requests are answered in order', async (t) => {
    const { port } = await listen(t, (response, request) => response.end(`<${request.getUrl()}>`));
    const paths = Array.from({ length: 200 }, (_, i) => `/${i}`);
    const text = await converse(await server.connect(port), [paths.map((path) => get(path)).join('')], /<\/199>$/);
    assert.deepEqual(text.match(/(?<=<)\/\d+/g), paths);
  });

  it('nothing is executed behind a later answer that closes the connection', async (t) => {
    const seen: string[] = [];
    const { port } = await listen(t, (response, request) => {
      seen.push(request.getUrl());
      let isOpen = true;
      response.onAborted(() => (isOpen = false));
      setImmediate(() => isOpen && response.cork(() => response.end('last', true)));
    });
    assert.match(await converse(await server.connect(port), [get('/alone')]), /Connection: close[^]*last$/);
    await converse(await server.connect(port), [get('/first') + get('/hidden')]);
    assert.deepEqual(seen, ['/alone', '/first']);
  });

  it('a request is aborted when its client leaves, and when the server closes', async (t) => {
    let tell: (what: string) => void;
    const next = (): Promise<string> => new Promise((resolve) => (tell = resolve));
    const listener = await listen(t, (response) => {
      response.onAborted(() => tell('aborted'));
      tell('began');
    });
    for (const how of [...(server.kind === 'node' ? [] : (['end'] as const)), 'destroy', 'close'] as const) {
      const socket = await server.connect(listener.port);
      socket.resume().write(get('/'));
      assert.equal(await next(), 'began');
      const told = next();
      if (how === 'close') listener.close();
      else socket[how]();
      assert.equal(await told, 'aborted');
    }
  });

  it('a handler sees the address of its client', async (t) => {
    const tell: RouteHandler = (response) => response.end(ipAddressText(response.getRemoteAddress()));
    const pairs = [
      ['127.0.0.1', '127.0.0.1'],
      ...(HAS_IPV6
        ? [
            ['::1', '::1'],
            ['::ffff:127.0.0.1', '127.0.0.1'],
          ]
        : []),
    ];
    for (const [listened, host] of pairs as [string, string][]) {
      const { port } = await listen(t, tell, listened);
      assert.equal(String(await readSlowly(await ask(await server.connect(port, { host }), {}))), host);
    }
  });

  it('a taken port is a configuration error that names it', async (t) => {
    const { port } = await listen(t, ok);
    const message = new RegExp(`^port ${port} on 127\\.0\\.0\\.1 is taken`);
    await assert.rejects(server.http.listen('127.0.0.1', port, []), { code: 'configuration', message });
  });

  it('a server that has stopped listening serves its connections until it closes', async (t) => {
    const listener = await listen(t, ok);
    const socket = await server.connect(listener.port);
    await converse(socket, [get('/')], /ok$/);
    listener.stopListening();
    await assert.rejects(server.connect(listener.port), { code: 'ECONNREFUSED' });
    assert.match(await converse(socket, [get('/')], /ok$/), /^HTTP\/1\.1 200/);
    await listener.flushed();
    const closed = converse(socket, []);
    listener.close();
    assert.equal(await closed, '');
  });

  const headers = (count: number): string => Array.from({ length: count }, (_, i) => `X-${i}: 1\r\n`).join('');
  const inPieces = (text: string): string[] => text.match(/[^]{1,1448}/g)!;

  it('a head within the limits is answered, with any names, also in pieces', async (t) => {
    const { port } = await listen(t, ok);
    for (const lines of [
      'X_Tenant.id: 1\r\n',
      headers(MAX_HEADERS - 1),
      `Cookie: ${'x'.repeat(MAX_HEAD_BYTES - 100)}\r\n`,
    ]) {
      assert.match(await converse(await server.connect(port), inPieces(get('/', lines)), /ok$/), /^HTTP\/1\.1 200/);
    }
  });

  it('a head beyond the limits gets 431, and the connection ends', async (t) => {
    const { port } = await listen(t, ok);
    for (const lines of [headers(MAX_HEADERS), `Cookie: ${'x'.repeat(MAX_HEAD_BYTES)}\r\n`]) {
      assert.match(await converse(await server.connect(port), [get('/', lines)]), /^HTTP\/1\.1 431/);
    }
  });

  it('HTTP/1.0 is answered', async (t) => {
    const { port } = await listen(t, ok);
    const text = await converse(await server.connect(port), ['GET / HTTP/1.0\r\n\r\n']);
    assert.match(text, server.kind === 'node' ? /^HTTP\/1\.1 200[^]*ok$/ : /^HTTP\/1\.1 505/);
  });

  if (server.kind === 'node') {
    it('a stream for HTTP/1.0 has no chunks, and ends with the connection', async (t) => {
      const { port } = await listen(t, (response) => {
        response.write('a');
        response.end('b');
      });
      const text = await converse(await server.connect(port), ['GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n']);
      assert.match(text, /^HTTP\/1\.1 200 OK\r\nConnection: close\r\nDate: [^\r]+ GMT\r\n\r\nab$/);
    });

    it('the connection ends if the request or a header of the answer says so', async (t) => {
      const { port } = await listen(t, (response, request) => {
        if (request.getUrl() === '/close') response.writeHeader('X-A', '1\r\nConnection: close');
        response.end('ok');
      });
      const next = 'PUT / HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n';
      for (const request of [get('/', 'Connection: close\r\n'), get('/close') + next]) {
        const text = await converse(await server.connect(port), [request]);
        assert.deepEqual(text.match(/HTTP\/1\.1 \d+|Connection.*/g), ['HTTP/1.1 200', 'Connection: close']);
      }
    });

    it('a pipelined request gets its 100 Continue after the earlier responses', async (t) => {
      const { port } = await listen(t, echo);
      const socket = await server.connect(port);
      const put = 'PUT / HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n';
      const text = await converse(socket, [get('/') + get('/') + put], /100 Continue\r\n\r\n$/);
      assert.deepEqual(text.match(/HTTP\/1\.1 \d+/g), ['HTTP/1.1 200', 'HTTP/1.1 200', 'HTTP/1.1 100']);
      assert.match(await converse(socket, ['ok'], /ok$/), /^HTTP\/1\.1 200 OK\r\n/);
    });

    it('a request is aborted when its client leaves, also with a pipelined request behind it', async (t) => {
      const events = new EventEmitter();
      const { port } = await listen(t, (response) => response.onAborted(() => events.emit('aborted')));
      const socket = await server.connect(port);
      socket.end(get('/') + get('/'), () => socket.destroy());
      await once(events, 'aborted');
    });

    it('a request is aborted when its client leaves after a half-close, or half-closes within the body', async (t) => {
      const events = new EventEmitter();
      const { port } = await listen(t, (response) => response.onAborted(() => events.emit('aborted')));
      const socket = (await server.connect(port)).end(get('/'));
      await once(socket, 'data');
      socket.destroy();
      await once(events, 'aborted');
      (await server.connect(port)).end(get('/', 'Content-Length: 1\r\n'));
      await once(events, 'aborted');
    });

    it('a client that closes its half gets late and large responses whole, and then the end', async (t) => {
      let late!: HttpResponse;
      const { port } = await listen(t, (response, request) => {
        if (request.getUrl() === '/late') late = response;
        else sendLarge(response);
      });
      const socket = (await server.connect(port)).end(get('/late') + get('/large'));
      const chunks: Buffer[] = [];
      socket.on('data', (chunk: Buffer) => chunks.push(chunk)).once('data', () => late.cork(() => late.end('late')));
      await once(socket, 'close');
      const all = Buffer.concat(chunks);
      assert.match(all.toString('latin1', 0, 200), /^HTTP\/1\.1 200 OK(\r\n.+)+\r\n\r\nlateHTTP\/1\.1 200 OK\r\n/);
      assert.ok(all.subarray(-LARGE.length).equals(LARGE));
    });

    it('a client that closes its half behind a long pipeline gets all responses', async (t) => {
      const socket = await server.connect((await listen(t, ok)).port);
      const text = await converse(socket.end(get('/').repeat(1000)), []);
      assert.equal(text.match(/200 OK/g)!.length, 1000);
    });

    it('the answer to HEAD has no body, whatever the handler writes', async (t) => {
      const { port } = await listen(t, (response, request) => {
        if (request.getMethod() === 'head') sendLarge(response.onAborted(() => {}));
        else response.end('ok');
      });
      const text = await converse(await server.connect(port), [get('/').replace('GET', 'HEAD') + get('/')], /ok$/);
      assert.match(text, /^HTTP\/1\.1 200 OK(\r\n.+)+\r\n\r\nHTTP\/1\.1 200 OK(\r\n.+)+\r\n\r\nok$/);
    });

    it('no header value can end the head', async (t) => {
      const { port } = await listen(t, (response) => response.writeHeader('X-A', 'a\r\n\r\nb\nc\rd\0e\r\n').end('ok'));
      const text = await converse(await server.connect(port), [get('/')], /ok$/);
      assert.match(text, /^HTTP\/1\.1 200 OK\r\nX-A: a {2}b c d e \r\nContent-Length: 2\r\n/);
    });
  }

  if (!server.hasTls) return;

  it('after a renewal new connections get the new certificate, and open ones go on', async (t) => {
    const listener = await listen(t, ok);
    const before = await server.connect(listener.port);
    await CERTIFICATE.replace();
    await listener.renew();
    const after = await server.connect(listener.port);
    const { fingerprint256 } = new X509Certificate(CERTIFICATE.credentials.cert);
    assert.equal((after as TLSSocket).getPeerCertificate().fingerprint256, fingerprint256);
    assert.notEqual((before as TLSSocket).getPeerCertificate().fingerprint256, fingerprint256);
    for (const socket of [before, after]) assert.match(await converse(socket, [get('/')], /ok$/), /^HTTP\/1\.1 200/);
    const closed = [before, after].map((socket) => once(socket.resume(), 'close').catch(() => {}));
    listener.close();
    await Promise.all(closed);
  });

  it('a client that has a certificate is served like others', async (t) => {
    const { port } = await listen(t, ok);
    const socket = await server.connect(port, { shown: await makeUserCertificate(AUTHORITY, 'ann', 1) });
    assert.match(await converse(socket, [get('/')], /ok$/), /^HTTP\/1\.1 200/);
  });
}
