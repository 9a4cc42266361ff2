import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { Webhook } from 'standardwebhooks';
import { localPort } from '../../../bench/runner/loopback.ts';
import { MAX_RETRY_AFTER_MS, parseRetryAfter } from '../../../src/platform/sinks/webhook-sink.ts';
import { SINK_TIMEOUT_MS, type WebhookSpec } from '../../../src/ports/sink.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { projectRoot } from '../../tidy/source-tree.ts';
import {
  failureOf,
  listen,
  openSink,
  privateCertificate,
  sendTrusting,
  SinkClock,
  startReceiver,
  UNSHOWN,
} from './receiver.ts';

const secretOf = (letter: string): string => `whsec_${Buffer.alloc(32, letter).toString('base64')}`;
const [SECRET, OLD_SECRET] = [secretOf('n'), secretOf('o')];
const BODY = Buffer.from('{"type":"cairn.changes","data":{"changes":[{"key":"é"}]}}');
/** More than the buffers of two sockets take. */
const HUGE = Buffer.alloc(24 << 20, ' ');

function hook(url: string): WebhookSpec {
  return { type: 'webhook', url, secret: SECRET };
}

test('the library of Standard Webhooks verifies small and large batches, which share one connection', async (t) => {
  const { url, received, sockets } = await startReceiver(t);
  const sink = openSink(t, hook(`${url}/x/../hook`));
  const bodies = [BODY, Buffer.from(JSON.stringify('x'.repeat(600_000))), BODY];
  for (const body of bodies) await sink.send(body);
  for (const [at, { url: path, headers, body }] of received.entries()) {
    assert.deepEqual(new Webhook(SECRET).verify(body, headers), JSON.parse(bodies[at]!.toString()));
    assert.throws(() => new Webhook(OLD_SECRET).verify(body, headers));
    assert.deepEqual([path, headers['content-type'], `http://${headers['host']}`], ['/hook', 'application/json', url]);
  }
  assert.deepEqual([received.length, sockets.length], [3, 1]);
});

test('the id depends on each byte of the body, and is the same on every node', async (t) => {
  const { url, received } = await startReceiver(t);
  const bodies = [10, 10_000].flatMap((size) => [' '.repeat(size), '1'.padEnd(size), '1'.padStart(size)]);
  for (const sink of [openSink(t, hook(url)), openSink(t, hook(url))])
    for (const body of bodies) await sink.send(Buffer.from(body));
  const ids = received.map(({ headers }) => headers['webhook-id']);
  assert.deepEqual(ids.slice(bodies.length), ids.slice(0, bodies.length));
  assert.equal(new Set(ids).size, bodies.length);
});

test('a connection that the receiver closes or writes to between two requests is not used again', async (t) => {
  const { url, received, sockets } = await startReceiver(t, (response, _, count) =>
    response.writeHead(count < 3 ? 200 : 503).end(),
  );
  const sink = openSink(t, hook(url));
  await sink.send(BODY);
  await once(sockets[0]!.end(), 'close');
  await sink.send(BODY);
  sockets[1]!.write('HTTP/1.1 204 No Content\r\n\r\n');
  await until('the sink has closed the connection', () => sockets[1]!.closed);
  assert.match((await failureOf(sink.send(BODY))).message, /with status 503/);
  assert.deepEqual([received.length, sockets.length], [3, 3]);
});

test('a retry has the same id and a new timestamp; the old secret signs too until its time is over', async (t) => {
  const { url, received } = await startReceiver(t);
  const clock = new SinkClock();
  const sink = openSink(
    t,
    { ...hook(url), previous: { secret: OLD_SECRET, untilMs: clock.wallMs() + 1e6 } },
    { clock },
  );
  await sink.send(BODY);
  clock.advance(1e6);
  await sink.send(BODY);
  const [first, second] = [received[0]!.headers, received[1]!.headers];
  for (const secret of [SECRET, OLD_SECRET]) new Webhook(secret).verify(BODY, first);
  assert.equal(second['webhook-id'], first['webhook-id']);
  const seconds = Number(second['webhook-timestamp']);
  assert.ok(seconds >= Number(first['webhook-timestamp']) + 1000);
  const expected = new Webhook(SECRET).sign(first['webhook-id']!, new Date(seconds * 1000), BODY);
  assert.equal(second['webhook-signature'], expected);
});

test('the credentials, the path and the query of the URL are sent, and no error shows them or the answer', async (t) => {
  const { url, port, received } = await startReceiver(t, (response) => response.writeHead(500, UNSHOWN).end(UNSHOWN));
  const sink = openSink(t, hook(`http://me:${UNSHOWN}%40@127.0.0.1:${port}/hook?key=${UNSHOWN}`));
  const { message, isGone, retryAfterMs: pauseMs } = await failureOf(sink.send(BODY));
  const shown = `${url.replace('//', '//(hidden)@')}/(hidden)?(hidden)`;
  assert.deepEqual([message, isGone, pauseMs], [`${shown}: the webhook responded with status 500`, false, null]);
  assert.equal(received[0]!.url, `/hook?key=${UNSHOWN}`);
  assert.equal(received[0]!.headers['authorization'], `Basic ${btoa(`me:${UNSHOWN}@`)}`);
});

test('only 2xx is a success, no redirect is followed, and only 410 is gone', async (t) => {
  const statuses = [200, 202, 204, 299, 301, 302, 304, 307, 308, 401, 404, 410, 429, 503];
  const { url, received } = await startReceiver(t, (response, _, count) =>
    response.writeHead(statuses[count - 1]!, { location: `/${UNSHOWN}`, 'retry-after': '7' }).end(),
  );
  const sink = openSink(t, hook(url));
  for (const status of statuses) {
    if (status < 300) await sink.send(BODY);
    else {
      const error = await failureOf(sink.send(BODY));
      assert.match(
        error.message,
        new RegExp(`with status ${status}${status < 400 ? '; a feed follows no redirect' : ''}`),
      );
      assert.deepEqual([error.isGone, error.retryAfterMs], [status === 410, 7000]);
      assert.equal(error.message.includes('has the secret of this feed'), status === 401);
    }
  }
  assert.deepEqual(new Set(received.map((each) => each.url)), new Set(['/']));
});

test("Retry-After is seconds or a date by the receiver's clock, and at most an hour", () => {
  const nowMs = Date.parse('2026-11-06T08:49:00Z');
  const pauseMs = (text: string, date?: string): number | null => parseRetryAfter(text, date, nowMs);
  for (const date of ['Fri, 06 Nov 2026 08:49:37 GMT', 'Friday, 06-Nov-26 08:49:37 GMT', 'Fri Nov  6 08:49:37 2026']) {
    assert.deepEqual([pauseMs(date), pauseMs(date, 'Fri, 06 Nov 2026 08:49:30 GMT')], [37_000, 7000], date);
  }
  assert.deepEqual([pauseMs('0'), pauseMs('120'), pauseMs('Fri, 06 Nov 2020 08:49:37 GMT')], [0, 120_000, 0]);
  assert.equal(pauseMs('9'.repeat(400)), MAX_RETRY_AFTER_MS);
  for (const text of ['', '-5', '1.5', 'soon', 'Monday']) assert.equal(pauseMs(text), null, text);
});

test('a connection that the receiver closes under a request is replaced at once, but only once', async (t) => {
  const { url, received, sockets } = await startReceiver(t, (response, _, count) =>
    count === 1 || count === 3 ? response.end() : response.destroy(),
  );
  const sink = openSink(t, hook(url));
  await sink.send(BODY);
  await sink.send(BODY);
  assert.deepEqual([received.length, sockets.length], [3, 2]);
  assert.match((await failureOf(sink.send(BODY))).message, /failed: the connection was closed$/);
  assert.deepEqual([received.length, sockets.length], [5, 3]);
});

test('an attempt ends after 15 s, also if the receiver drips its headers or does not read', async (t) => {
  const cases = [
    [BODY, 'HTTP/1.1 200 OK\r\nslow: ', /there was no response within 15 s/],
    [HUGE, 'HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n', /within 15 s/],
  ] as const;
  for (const [body, answer, expected] of cases) {
    const server = net.createServer({ pauseOnConnect: true });
    const { port, sockets } = await listen(t, server);
    const clock = new SinkClock();
    const failure = failureOf(openSink(t, hook(`http://127.0.0.1:${port}`), { clock }).send(body));
    await once(server, 'connection');
    await new Promise((resolve) => sockets[0]!.write(answer, resolve));
    assert.deepEqual(clock.timersLeftMs, [SINK_TIMEOUT_MS]);
    clock.advance(SINK_TIMEOUT_MS);
    assert.match((await failure).message, expected);
    sockets[0]!.resume();
    await until('the connection is closed', () => sockets[0]!.closed);
  }
});

test('a receiver that confirms first gets the whole batch, and one that then hangs up has not confirmed', async (t) => {
  let bytes = 0;
  const server = http.createServer((request, response) => {
    if (request.url === '/leaves') return void response.end(() => request.socket.destroy());
    request.on('data', (chunk: Buffer) => (bytes += chunk.length));
    response.end();
  });
  const { port } = await listen(t, server);
  await openSink(t, hook(`http://127.0.0.1:${port}/reads`)).send(HUGE);
  await until('the batch has come', () => bytes === HUGE.length);
  await failureOf(openSink(t, hook(`http://127.0.0.1:${port}/leaves`)).send(HUGE));
});

test('a receiver that echoes the batch gets all of it', async (t) => {
  let bytes = 0;
  const server = http.createServer((request, response) => {
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes < 1e6) response.write(chunk);
    });
  });
  const { port } = await listen(t, server);
  await openSink(t, hook(`http://127.0.0.1:${port}`)).send(HUGE);
  await until('the batch has come', () => bytes === HUGE.length);
});

test('an answer that is long or does not end loses its connection, and its status counts', async (t) => {
  const { url, sockets } = await startReceiver(t, (response, _, count) =>
    response.write('x'.repeat(count === 1 ? 1e6 : 1)),
  );
  const clock = new SinkClock();
  const sink = openSink(t, hook(url), { clock });
  await sink.send(BODY);
  const sent = sink.send(BODY);
  await until('the answer has begun', () => clock.timersLeftMs[0] === 1000);
  clock.advance(1000);
  await sent;
  await until('both connections are closed', () => sockets.filter(({ closed }) => closed).length === 2);
});

test('what is no answer of HTTP fails without being shown', async (t) => {
  const upgrade = 'HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: x\r\n\r\n';
  const endless = 'HTTP/1.1 100 Continue\r\n\r\n'.repeat(10_000);
  for (const answer of [
    `${UNSHOWN}\r\n\r\n`,
    upgrade,
    endless,
    `HTTP/1.1 200 OK\r\nlong: ${UNSHOWN.repeat(20_000)}\r\n\r\n`,
  ]) {
    const { port } = await listen(
      t,
      net.createServer((socket) => socket.once('data', () => socket.write(answer))),
    );
    const { message } = await failureOf(openSink(t, hook(`http://127.0.0.1:${port}`)).send(BODY));
    assert.match(message, /the response is not valid HTTP$/);
  }
});

test('a response may have bare line feeds, folded or large headers, and interim responses', async (t) => {
  for (const answer of [
    'HTTP/1.1 200 OK\nContent-Length: 2\n\nab',
    'HTTP/1.0 200 OK\r\n\r\nuntil the end',
    'HTTP/1.1 200 OK\r\nNote: a\r\n b\r\nContent-Length: 0\r\n\r\n',
    `HTTP/1.1 204\r\nlong: ${'x'.repeat(60_000)}\r\n\r\n`,
    'HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 204\r\n\r\n',
    'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nno chunk\r\n',
    'HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ncut',
  ]) {
    const server = net.createServer((socket) => socket.once('data', () => socket.end(answer)));
    const { port } = await listen(t, server);
    await assert.doesNotReject(openSink(t, hook(`http://127.0.0.1:${port}`)).send(BODY), answer.slice(0, 60));
  }
});

test('close ends the attempt under way and all later ones', async (t) => {
  const { url, received, sockets } = await startReceiver(t, () => {});
  const clock = new SinkClock();
  const sink = openSink(t, hook(url), { clock });
  const failure = failureOf(sink.send(BODY));
  await until('the request has come', () => received.length === 1);
  sink.close();
  assert.match((await failure).message, /the feed was stopped/);
  await failureOf(sink.send(BODY));
  await until('the connection is closed', () => sockets[0]!.closed);
  assert.deepEqual([sockets.length, clock.timersLeftMs], [1, []]);
});

test('a node whose own list lacks the sink does not connect', async (t) => {
  const { url, sockets } = await startReceiver(t);
  const sink = openSink(t, hook(`${url}/b?key=${UNSHOWN}`), { allow: [`${url}/a`] });
  assert.match(
    (await failureOf(sink.send(BODY))).message,
    /is not allowed: --feed-allow of this node does not name it/,
  );
  assert.equal(sockets.length, 0);
});

test('https takes a private authority from NODE_EXTRA_CA_CERTS, and checks the host', async (t) => {
  const certificate = await privateCertificate(t);
  const { port } = await listen(
    t,
    https.createServer(certificate, (_, response) => response.end()),
  );
  const spec = hook(`https://127.0.0.1:${port}`);
  assert.match((await failureOf(openSink(t, spec).send(BODY))).message, /does not trust; set NODE_EXTRA_CA_CERTS/);
  const [right, wrong] = await sendTrusting(certificate, [spec, hook(`https://localhost:${port}`)]);
  assert.equal(right, 'sent');
  assert.match(wrong!, /has a certificate for another host/);
});

test('the receiver of the guide runs, skips repeats and refuses another secret', async (t) => {
  const secretFile = join(temporaryDirectory(t), 'orders.secret');
  writeFileSync(secretFile, `${SECRET}\n`);
  const port = await localPort();
  const child = spawn(process.execPath, ['docs/examples/receiver.mjs', secretFile, String(port)], {
    cwd: projectRoot(),
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  afterwards(t, () => child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
  const url = `http://127.0.0.1:${port}`;
  const sink = openSink(t, hook(url));
  const batch = (run: number, ...revisions: number[]): Buffer => {
    const changes = revisions.map((revision) => ({ type: 'put', key: `${run}/${revision}`, revision }));
    return Buffer.from(JSON.stringify({ data: { run, revision: revisions.at(-1), changes } }));
  };
  await until('the receiver listens', () =>
    sink.send(batch(1, 5, 6)).then(
      () => true,
      () => false,
    ),
  );
  const stranger = openSink(t, { ...hook(url), secret: OLD_SECRET });
  assert.match((await failureOf(stranger.send(batch(1, 9)))).message, /with status 400/);
  for (const body of [batch(1, 5), batch(1, 6, 7), batch(2, 5)]) await sink.send(body);
  await until('the last change is printed', () => output.includes('2/5'));
  assert.deepEqual(output.match(/\d\/\d/g), ['1/5', '1/6', '1/7', '2/5']);
});

test('a body that was signed ahead verifies, and is signed again if it has waited', async (t) => {
  const { url, received } = await startReceiver(t);
  const clock = new SinkClock();
  const sink = openSink(t, hook(url), { clock });
  const later = Buffer.from(BODY);
  for (const body of [BODY, later]) sink.prepare!(body);
  await sink.send(BODY);
  clock.advance(60_000);
  await sink.send(later);
  const [first, second] = received.map(({ headers }) => Number(headers['webhook-timestamp']));
  for (const { headers, body } of received) new Webhook(SECRET).verify(body, headers);
  assert.ok(second! >= first! + 60);
});
