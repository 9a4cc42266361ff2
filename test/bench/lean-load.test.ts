import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { KEY_COUNT, valueOf } from '../../bench/runner/data-set.ts';
import { requestsForAllKeys, responseReader, sendLeanLoad } from '../../bench/runner/lean-load.ts';

const CONNECTIONS = 4;
const RESPONSE = 'HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n{"value":12}';
const GETS = ['a', 'b', 'c'].map((key) => Buffer.from(`GET /${key} HTTP/1.1\r\nHost: x\r\n\r\n`));

/** Ends the load after 30 responses, and resolves with the number of all responses. */
async function load(t: TestContext, listener: RequestListener, requests: Buffer[] = GETS): Promise<number> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const httpUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const ending = new AbortController();
  let responses = 0;
  const onResponse = (): void => {
    if (++responses === 30) ending.abort();
  };
  await sendLeanLoad({ httpUrl, requests, connections: CONNECTIONS }, onResponse, ending.signal);
  return responses;
}

test('the prepared requests cover every key once', () => {
  assert.equal(new Set(requestsForAllKeys('GET').map(String)).size, KEY_COUNT);
});

test('a prepared PUT carries a value of the data set', async (t) => {
  let body: unknown;
  const listener: RequestListener = (request, response) =>
    void json(request).then((parsed) => {
      body = parsed;
      response.end('{}');
    });
  await load(t, listener, requestsForAllKeys('PUT'));
  assert.deepEqual(body, { value: valueOf(30) });
});

test('the generator sends all requests, one at a time on each connection, and counts each response', async (t) => {
  const paths: string[] = [];
  const busy = new Set<unknown>();
  let pipelined = 0;
  const responses = await load(t, ({ url, socket }, response) => {
    paths.push(url!);
    if (busy.has(socket)) pipelined++;
    busy.add(socket);
    setImmediate(() => {
      busy.delete(socket);
      response.end('{}');
    });
  });
  assert.deepEqual([responses, pipelined, new Set(paths).size], [paths.length, 0, GETS.length]);
});

test('a single status other than 200 fails the load', async (t) => {
  let requests = 0;
  const loading = load(t, (_, response) => {
    response.statusCode = ++requests === 20 ? 503 : 200;
    response.end('{}');
  });
  await assert.rejects(loading, /found HTTP\/1.1 503/);
});

test('a connection that the server closes fails the load', async (t) => {
  await assert.rejects(
    load(t, ({ socket }) => socket.end()),
    /closed a connection/,
  );
});

test('a response may be cut at any byte, although the read buffer is reused', () => {
  const isComplete = responseReader();
  const buffer = Buffer.alloc(RESPONSE.length);
  const read = (text: string): boolean => isComplete(buffer.subarray(0, buffer.write(text)));
  for (let cut = 1; cut < RESPONSE.length; cut++) {
    assert.deepEqual([read(RESPONSE.slice(0, cut)), read(RESPONSE.slice(cut))], [false, true]);
  }
});

test('two responses to one request are rejected', () => {
  assert.throws(() => responseReader()(Buffer.from(RESPONSE + RESPONSE)), /expected one response/);
});
