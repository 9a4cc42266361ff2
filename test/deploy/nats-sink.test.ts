import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { test } from 'node:test';
import tls from 'node:tls';
import { connect } from '@nats-io/transport-node';
import { SINK_TIMEOUT_MS, type NatsSpec } from '../../src/ports/sink.ts';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.ts';
import { NatsServer } from '../platform/sinks/nats-server.ts';
import {
  failureOf,
  listen,
  openSink,
  privateCertificate,
  sendFromProcess,
  sendTrusting,
  SinkClock,
  UNSHOWN,
} from '../platform/sinks/receiver.ts';
import { missing } from './tool.ts';

const skip = missing('nats-server');
const BODY = Buffer.from('{}');

function nats(url: string, subject: string, token?: string): NatsSpec {
  return { type: 'nats', url, subject, ...(token !== undefined && { token }) };
}

test('feeds to NATS', { skip }, async (suite) => {
  const token = `${UNSHOWN}/right`;
  const other = await listen(suite, net.createServer());
  const config = `max_payload: 4096\nclient_advertise: "127.0.0.1:${other.port}"`;
  const server = await NatsServer.start(suite, { token, config });
  const problem = async (t: typeof suite, spec: NatsSpec, body = BODY): Promise<string> =>
    (await failureOf(openSink(t, spec).send(body))).message;

  await suite.test('a stream stores each batch once, under the hash of its body', async (t) => {
    await server.addStream('once', ['once']);
    const sink = openSink(t, nats(server.url, 'once', token));
    for (const body of ['1', '2', '2']) await sink.send(Buffer.from(body));
    await openSink(t, nats(server.url.replace('//', `//${encodeURIComponent(token)}@`), 'once')).send(Buffer.from('3'));
    const expected = ['1', '2', '3'].map((body) => ({ id: createHash('sha256').update(body).digest('hex'), body }));
    assert.deepEqual(await server.messages('once'), expected);
  });

  await suite.test('a wrong token, a missing stream and missing TLS are named', async (t) => {
    for (const spec of [nats(server.url, 'a'), nats(server.url, 'a', UNSHOWN)])
      assert.match(await problem(t, spec), /refuses the token or the credentials.*--nats-token-file/);
    assert.match(await problem(t, nats(server.url, 'a', token)), /no JetStream stream answers for the subject a/);
    assert.match(await problem(t, nats(server.url.replace('nats', 'tls'), 'a', token)), /does not offer TLS/);
  });

  await suite.test('the limits of the server and of the stream are named', async (t) => {
    await server.addStream('large', ['large']);
    await server.addStream('small', ['small'], { max_msg_size: 200 });
    const spec = nats(server.url, 'large', token);
    const message = await problem(t, spec, Buffer.alloc(4096));
    const [, needed] =
      /the batch needs (\d+) bytes, but the NATS server's max_payload is 4096; raise it/.exec(message) ?? [];
    await openSink(t, spec).send(Buffer.alloc(2 * 4096 - Number(needed)));
    assert.match(await problem(t, nats(server.url, 'small', token), Buffer.alloc(300)), /max_msg_size/);
  });

  await suite.test("a subscriber's answer is no confirmation", async (t) => {
    const connection = await connect({ servers: server.url, token, reconnect: false });
    afterwards(t, () => connection.close());
    connection.subscribe('plain', { callback: (_, message) => void message.respond(message.data) });
    await connection.flush();
    for (const answer of ['{}', UNSHOWN])
      assert.match(
        await problem(t, nats(server.url, 'plain', token), Buffer.from(answer)),
        /is not a JetStream confirmation/,
      );
  });

  await suite.test('a duplicate without a sequence number is no confirmation', async (t) => {
    const connection = await connect({ servers: server.url, token, reconnect: false });
    afterwards(t, () => connection.close());
    const answer = '{"stream":"S","seq":0,"duplicate":true}';
    connection.subscribe('staged', { callback: (_, message) => void message.respond(answer) });
    await connection.flush();
    assert.match(await problem(t, nats(server.url, 'staged', token)), /sequence number 0.*duplicate window/);
  });

  await suite.test('a batch that found no stream, or too low a limit, is stored after the remedy', async (t) => {
    const [sink, body] = [openSink(t, nats(server.url, 'late', token)), Buffer.alloc(300)];
    assert.match((await failureOf(sink.send(body))).message, /if the stream exists, it has no leader.*stream add/);
    await server.addStream('late', ['late'], { max_msg_size: 200 });
    assert.match((await failureOf(sink.send(body))).message, /max_msg_size; raise it/);
    await server.updateStream('late', { max_msg_size: 1000 });
    await sink.send(body);
    assert.equal((await server.messages('late')).length, 1);
  });

  await suite.test('a sink outlives its server, and calls no address that the server names', async (t) => {
    await server.addStream('again', ['again']);
    const sink = openSink(t, nats(server.url, 'again', token));
    await sink.send(Buffer.from('1'));
    await server.kill();
    await failureOf(sink.send(Buffer.from('2')));
    assert.match((await failureOf(sink.send(Buffer.from('2')))).message, /the connection was refused/);
    await server.restart();
    await sink.send(Buffer.from('2'));
    assert.equal((await server.messages('again')).at(-1)!.body, '2');
    assert.equal(other.sockets.length, 0);
  });
});

test(
  'NATS with TLS is trusted by NODE_EXTRA_CA_CERTS and its host, and names a missing permission',
  { skip },
  async (t) => {
    const certificate = await privateCertificate(t);
    const file = join(temporaryDirectory(t), 'server.pem');
    writeFileSync(file, `${certificate.cert}\n${certificate.key}`);
    const { url, port } = await NatsServer.start(t, {
      config: `tls { cert_file: "${file}", key_file: "${file}", timeout: 60 }
      authorization { timeout: 60, users: [{ user: me, password: ${UNSHOWN}, permissions: { publish: "a" } }] }`,
    });
    assert.match((await failureOf(openSink(t, nats(url, 'a')).send(BODY))).message, /set NODE_EXTRA_CA_CERTS/);
    const at = (scheme: string, host: string): string => `${scheme}://me:${UNSHOWN}@${host}:${port}`;
    const specs = [
      nats(at('tls', '127.0.0.1'), 'a'),
      nats(at('nats', '127.0.0.1'), 'b'),
      nats(at('tls', 'localhost'), 'a'),
    ];
    const [allowed, forbidden, otherHost] = await sendTrusting(certificate, specs);
    // Only a server that has taken the login and the message says this.
    assert.match(allowed!, /no JetStream stream answers for the subject a/);
    assert.match(forbidden!, /the permission to publish to b/);
    assert.match(otherHost!, /a certificate for another host/);
  },
);

test('tls:// reaches a server that wants the handshake first, and checks its certificate', { skip }, async (t) => {
  const certificate = await privateCertificate(t);
  const file = join(temporaryDirectory(t), 'server.pem');
  writeFileSync(file, `${certificate.cert}\n${certificate.key}`);
  const config = `tls { cert_file: "${file}", key_file: "${file}", timeout: 60 }\nallow_non_tls: true`;
  const server = await NatsServer.start(t, { config });
  // Servers before 2.10.4 have no `handshake_first`, so a proxy does the handshake.
  const proxy = tls.createServer(certificate, (socket) =>
    pipeline(socket, net.connect(server.port, '127.0.0.1'), socket, () => {}),
  );
  const { port } = await listen(t, proxy);
  const specs = ['127.0.0.1', 'localhost'].map((host) => nats(`tls://${host}:${port}`, 'a'));
  assert.match((await failureOf(openSink(t, specs[0]!).send(BODY))).message, /set NODE_EXTRA_CA_CERTS/);
  const [reached, otherHost] = await sendTrusting(certificate, specs);
  assert.match(reached!, /no JetStream stream answers for the subject a/);
  assert.match(otherHost!, /a certificate for another host/);
});

test('a server that says nothing loses its connection after 15 s, and at close', async (t) => {
  const { port, sockets } = await listen(
    t,
    net.createServer((socket) => socket.resume()),
  );
  const clock = new SinkClock();
  const sink = openSink(t, nats(`nats://127.0.0.1:${port}`, 'a'), { clock });
  for (const [at, end, expected] of [
    [
      0,
      () => clock.advance(SINK_TIMEOUT_MS),
      /not confirm the batch within 15 s; if the server has handshake_first, use tls:/,
    ],
    [1, () => sink.close(), /the feed was stopped/],
  ] as const) {
    const failure = failureOf(sink.send(BODY));
    await until('the sink has connected', () => sockets.length > at);
    end();
    assert.match((await failure).message, expected);
    await until('the connection is closed', () => sockets[at]!.closed);
  }
});

test('a port that sends bytes without the end of a line is left early', async (t) => {
  const { port } = await listen(
    t,
    net.createServer((socket) => socket.write(Buffer.alloc(256 << 10))),
  );
  const { message } = await failureOf(openSink(t, nats(`nats://127.0.0.1:${port}`, 'a')).send(BODY));
  assert.match(message, /does not speak the NATS protocol/);
});

test('what is no NATS behind the greeting fails the attempt at once, and is not printed', async (t) => {
  const log = t.mock.method(console, 'log');
  for (const login of ['', 'PONG\r\n']) {
    const server = net.createServer((socket) => {
      socket.write('INFO {"version":"2.10.0","headers":true}\r\n');
      socket.once('data', () => socket.write(`${login}${UNSHOWN}\r\n`));
    });
    const { port } = await listen(t, server);
    await failureOf(openSink(t, nats(`nats://127.0.0.1:${port}`, 'a')).send(BODY));
  }
  assert.equal(log.mock.callCount(), 0);
});

test('a library that does not load fails the attempt, and the next one loads it', async (t) => {
  const { port } = await listen(
    t,
    net.createServer((socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n')),
  );
  const hooks = `
    let isGone = true;
    export function resolve(name, context, next) {
      if (!isGone || !name.endsWith('nats-connection.ts')) return next(name, context);
      isGone = false;
      return next('./gone.js', context);
    }`;
  const url = JSON.stringify(`data:text/javascript,${encodeURIComponent(hooks)}`);
  const spec = nats(`nats://127.0.0.1:${port}`, 'a');
  const [first, second] = await sendFromProcess([spec, spec], {}, `(await import('node:module')).register(${url});`);
  assert.match(first!, /cannot load the NATS client library \(ERR_MODULE_NOT_FOUND\); restart this node/);
  assert.match(second!, /does not speak the NATS protocol/);
});
