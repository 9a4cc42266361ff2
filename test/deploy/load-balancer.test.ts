import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import {
  Agent,
  createServer,
  request,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerResponse,
} from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type TestContext } from 'node:test';
import { Worker } from 'node:worker_threads';
import { localPort } from '../../bench/runner/loopback.ts';
import { afterwards, inParallel, temporaryDirectory, until } from '../integration/data-directory.ts';
import { call } from '../integration/http-call.ts';
import { startServer } from '../integration/server-process.ts';
import { TRY_ELSEWHERE_HEADERS } from '../../src/server/api/http/failover.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { NODES } from './deployed-cluster.ts';
import { LOAD_BALANCERS, startLoadBalancer, type NodeAddress } from './load-balancer.ts';
import { missing, runTool } from './tool.ts';

const NONE = '/api/v1/kv/none';

async function listen(t: TestContext, listener: RequestListener): Promise<Server> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  afterwards(t, () => {
    server.closeAllConnections();
    server.close();
  });
  return server;
}

function portOf(server: Server): number {
  return (server.address() as AddressInfo).port;
}

/** A port that never completes a handshake, like that of a machine without power. Its queue of connections is full. */
async function silentPort(t: TestContext): Promise<number> {
  const neverAccept = `const server = require('node:net').createServer();
    server.listen({ host: '127.0.0.1', port: 0, backlog: 1 }, () => {
      require('node:worker_threads').parentPort.postMessage(server.address().port);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });`;
  const worker = new Worker(neverAccept, { eval: true });
  afterwards(t, () => worker.terminate());
  const [port] = (await once(worker, 'message')) as [number];
  const queued = [0, 1, 2].map(() => connect(port, '127.0.0.1').on('error', () => {}));
  afterwards(t, () => queued.forEach((socket) => socket.destroy()));
  await once(queued[0]!, 'connect');
  return port;
}

/** Sends the request of a browser's EventSource. Resolves with the status, or 0 if the connection closes first. */
function openEventSource(port: number, path: string): Promise<number> {
  return new Promise((resolve) => {
    const options = { host: '127.0.0.1', port, path, agent: false, headers: { accept: 'text/event-stream' } };
    request(options, (response) => resolve(response.resume().statusCode!))
      .on('error', () => resolve(0))
      .end();
  });
}

for (const kind of LOAD_BALANCERS) {
  test(`deploy/: ${kind} repeats what was refused or only reads, never a write that was sent`, async (t) => {
    const obstacle = missing(kind);
    if (obstacle !== false) return t.skip(obstacle);
    const received: string[] = [];
    let finishStream = (): void => {};
    // Stand-ins for nodes: real ones don't lose answers when they are told to.
    const answer: RequestListener = (incoming, response) => {
      const name = `${incoming.method} ${incoming.url}`;
      const isFirst = !received.includes(name);
      received.push(name);
      if (incoming.url === NONE) response.statusCode = 404;
      if (incoming.url === '/stream') {
        response.write('first');
        finishStream = () => response.end('last');
      } else if (isFirst && /lost/.test(incoming.url!)) incoming.resume().once('end', () => incoming.socket.destroy());
      else response.end();
    };
    const nodes = new Map<string, NodeAddress>();
    const servers: Server[] = [];
    for (const name of NODES) {
      const http = await listen(t, answer);
      const management = await listen(t, (_, response) => response.end());
      servers.push(http);
      nodes.set(name, { host: '127.0.0.1', http: portOf(http), management: portOf(management) });
    }
    const port = await startLoadBalancer(t, kind, nodes, temporaryDirectory(t));
    const agent = new Agent();
    /** The status, or 0 when the connection was closed without an answer. */
    const send = (method: string, path: string): Promise<number> => {
      const body = method === 'GET' ? undefined : '{"value":1}';
      return call(agent, port, method, path, body).then(
        ({ status }) => status,
        () => 0,
      );
    };
    const times = (name: string): number => received.filter((one) => one === name).length;

    assert.equal(await send('GET', '/lost'), 200);
    assert.equal(times('GET /lost'), 2);
    for (const method of ['PUT', 'POST', 'DELETE']) {
      const status = await send(method, '/lost');
      assert.ok(status === 0 || status >= 500, `${method}: ${status}`);
      assert.equal(times(`${method} /lost`), 1, method);
    }
    // These writes resemble the reads that have a longer timeout.
    for (const path of ['/lost?progressSeconds=1', '/api/v1/lost/../query']) {
      await send('PUT', path);
      assert.equal(times(`PUT ${path}`), 1, path);
    }

    const stream = request({ agent, host: '127.0.0.1', port, path: '/stream' }).end();
    const [response] = (await once(stream, 'response')) as [NodeJS.ReadableStream];
    response.setEncoding('utf8');
    // Held back by the load balancer, it would never come: the stream ends after it.
    assert.deepEqual(await once(response, 'data'), ['first']);
    finishStream();
    assert.deepEqual(await once(response, 'data'), ['last']);

    // The node's port is closed, and its readyz still says yes.
    servers[0]!.closeAllConnections();
    servers[0]!.close();
    for (let i = 0; i < 12; i++) {
      assert.equal(await send('PUT', `/refused/${i}`), 200);
      assert.equal(times(`PUT /refused/${i}`), 1);
    }

    for (const server of servers) {
      server.closeAllConnections();
      server.close();
    }
    const status = await send('PUT', '/nobody');
    assert.ok(status === 503 || status === 504, `with all nodes gone: ${status}`);
    assert.equal(await openEventSource(port, '/api/v1/watch?key=a'), 0, 'a status would end an EventSource for good');
  });
}

test('deploy/: nginx passes a refused request on, and lets it wait only if all nodes refuse it', async (t) => {
  const obstacle = missing('nginx');
  if (obstacle !== false) return t.skip(obstacle);
  const refusal = TRY_ELSEWHERE_HEADERS.trim().split(/\r\n|: /);
  let cutOff: readonly string[] = [];
  let executed: string[] = [];
  const sockets = new Set<unknown>();
  const nodes = new Map<string, NodeAddress>();
  for (const name of NODES) {
    const http = await listen(t, (incoming, response) => {
      sockets.add(incoming.socket);
      void text(incoming).then((body) => {
        if (incoming.url === NONE) return response.writeHead(404).end();
        if (cutOff.includes(name) && incoming.headers['x-cairn-failover'] === 'true')
          return response.writeHead(503, [...refusal, 'Content-Length', '0']).end();
        executed.push(`${incoming.method} ${incoming.url} ${body}${cutOff.includes(name) ? ' after a wait' : ''}`);
        if (incoming.url === '/lost') return incoming.socket.destroy();
        return response.writeHead(incoming.url === '/failed' ? 503 : 200).end('its own body');
      });
    });
    nodes.set(name, { host: '127.0.0.1', http: portOf(http), management: 0 });
  }
  const port = await startLoadBalancer(t, 'nginx', nodes, temporaryDirectory(t));
  const agent = new Agent();
  const paths = ['/api/v1/kv/a%2Fb', '/api/v1/query', '/api/v1/watch?progressSeconds=60', '/failed'];
  for (cutOff of [...NODES.map((name) => [name]), NODES]) {
    executed = [];
    sockets.clear();
    const sent = Array.from({ length: 60 }, (_, i) => paths[i % paths.length]!);
    await Promise.all(
      [0, 1, 2, 3].map(async (lane) => {
        for (const path of sent.slice(15 * lane, 15 * (lane + 1))) {
          const { status, body } = await call(agent, port, 'POST', path, '{}');
          assert.deepEqual([status, body], [path === '/failed' ? 503 : 200, 'its own body']);
        }
      }),
    );
    const wait = cutOff === NODES ? ' after a wait' : '';
    assert.deepEqual(executed.sort(), sent.map((path) => `POST ${path} {}${wait}`).sort());
    assert.ok(sockets.size < sent.length, 'a refusal keeps its connection');
  }

  executed = [];
  assert.equal((await call(agent, port, 'PUT', '/lost', '{}')).status, 504);
  assert.deepEqual(executed, ['PUT /lost {} after a wait']);
});

test('deploy/: nginx finds the best node, whichever nodes have failed', { concurrency: 4 }, async (t) => {
  const obstacle = missing('nginx');
  if (obstacle !== false) return t.skip(obstacle);
  const refusal = TRY_ELSEWHERE_HEADERS.trim().split(/\r\n|: /);
  const executedAt = new Map<string, string[]>();
  const standIn = (state: string): Promise<Server> =>
    listen(t, (incoming, response) => {
      if (state === 'cut off' && incoming.headers['x-cairn-failover'] === 'true')
        return void response.writeHead(503, [...refusal, 'Content-Length', '0']).end();
      executedAt.get(incoming.url!)!.push(state);
      if (incoming.method === 'DELETE') incoming.socket.destroy();
      else response.end();
    });
  const ports = new Map([
    ['healthy', portOf(await standIn('healthy'))],
    ['cut off', portOf(await standIn('cut off'))],
    ['killed', await localPort()],
    ['powered off', await silentPort(t)],
  ]);
  const states = [...ports.keys()];
  const mixes = states.flatMap((a) => states.flatMap((b) => states.map((c) => [a, b, c])));
  const requests: [method: string, prefix: string][] = [
    ['PUT', '/api/v1/kv/a?'],
    ['GET', '/api/v1/kv/a?'],
    ['POST', '/api/v1/query?'],
    ['EventSource', '/api/v1/watch?'],
    ['EventSource', '/api/v1/watch?progressSeconds=60&'],
  ];

  const check = async (u: TestContext, mix: string[], isQuiet: boolean): Promise<void> => {
    const edit = (config: string) =>
      config
        .replace('proxy_connect_timeout 1s', 'proxy_connect_timeout 50ms')
        // A quiet site has too few failures for nginx to avoid a node.
        .replaceAll('max_fails=3', isQuiet ? 'max_fails=0' : 'max_fails=3')
        .replace('location / {', `location = ${NONE} { return 404; } $&`);
    const nodes = new Map(
      NODES.map((name, i) => [name, { host: '127.0.0.1', http: ports.get(mix[i]!)!, management: 0 }]),
    );
    const port = await startLoadBalancer(u, 'nginx', nodes, temporaryDirectory(u), null, edit);
    const best = ['healthy', 'cut off'].find((state) => mix.includes(state));
    const send = async (method: string, prefix: string): Promise<void> => {
      const path = `${prefix}id=${executedAt.size}`;
      executedAt.set(path, []);
      const isBrowser = method === 'EventSource';
      const status = isBrowser
        ? await openEventSource(port, path)
        : (await call(new Agent(), port, method, path)).status;
      const expected = best !== undefined && method !== 'DELETE' ? 200 : isBrowser ? 0 : 504;
      const name = `${method} ${path} at a ${isQuiet ? 'quiet' : 'busy'} site`;
      assert.deepEqual([name, status, executedAt.get(path)], [name, expected, best === undefined ? [] : [best]]);
    };
    const [rounds, atOnce] = isQuiet ? [2, 1] : [6, 10];
    await inParallel(rounds * requests.length, atOnce, (i) => send(...requests[i % requests.length]!));
    // The stand-ins lose the response to this write.
    await send('DELETE', '/api/v1/kv/a?');
  };
  await Promise.all(
    mixes.map((mix) =>
      t.test(mix.join(', '), async (u) => {
        await Promise.all([check(u, mix, true), check(u, mix, false)]);
      }),
    ),
  );
});

test('deploy/: after a refusal, nginx waits long only for a query or a quiet watch', async (t) => {
  const obstacle = missing('nginx');
  if (obstacle !== false) return t.skip(obstacle);
  const refusal = TRY_ELSEWHERE_HEADERS.trim().split(/\r\n|: /);
  const held: ServerResponse[] = [];
  const http = await listen(t, ({ url, headers }, response) => {
    if (url === NONE) response.writeHead(404).end();
    else if (headers['x-cairn-failover'] === 'true') response.writeHead(503, [...refusal, 'Content-Length', '0']).end();
    else held.push(response);
  });
  const nodes = new Map(NODES.map((name) => [name, { host: '127.0.0.1', http: portOf(http), management: 0 }]));
  const shorten = (config: string) => config.replace('proxy_read_timeout 15s', 'proxy_read_timeout 2s');
  const port = await startLoadBalancer(t, 'nginx', nodes, temporaryDirectory(t), null, shorten);
  const statusOf = async (method: string, path: string) => (await call(new Agent(), port, method, path)).status;
  const long = [statusOf('POST', '/api/v1/query'), statusOf('GET', '/api/v1/watch?progressSeconds=60')];
  await until('both wait at a node', () => held.length === 2);
  assert.equal(await statusOf('DELETE', '/api/v1/kv/a'), 504);
  for (const response of held) response.end();
  assert.deepEqual(await Promise.all(long), [200, 200]);
});

test('deploy/: while no node is ready, haproxy sends requests only to nodes that are alive', async (t) => {
  const obstacle = missing('haproxy');
  if (obstacle !== false) return t.skip(obstacle);
  const nodes = new Map<string, NodeAddress>();
  const failedChecks = new Map(NODES.map((name) => [name, 0]));
  for (const name of NODES) {
    const http = await listen(t, ({ url }, response) =>
      response.writeHead(url !== NONE && name === 'n3' ? 200 : 404).end(name),
    );
    const management = await listen(t, ({ url }, response) => {
      if (url === '/livez' && name !== 'n3') failedChecks.set(name, failedChecks.get(name)! + 1);
      response.writeHead(url === '/livez' && name === 'n3' ? 200 : 503).end();
    });
    nodes.set(name, { host: '127.0.0.1', http: portOf(http), management: portOf(management) });
  }
  const port = await startLoadBalancer(t, 'haproxy', nodes, temporaryDirectory(t));
  await until('haproxy has judged two checks', () => failedChecks.get('n1')! > 2 && failedChecks.get('n2')! > 2);
  for (let i = 0; i < 20; i++) assert.equal((await call(new Agent(), port, 'GET', NONE)).body, 'n3');
  for (let i = 0; i < 20; i++) assert.equal(await openEventSource(port, '/api/v1/watch?key=a'), 200);
});

test('deploy/: haproxy tells a node that a client has closed its half only during a query', async (t) => {
  const obstacle = missing('haproxy');
  if (obstacle !== false) return t.skip(obstacle);
  const held = new Map<string, ServerResponse>();
  // Like a node, this server gives up a request when its client closes the connection.
  const http = await listen(t, (incoming, response) => {
    if (incoming.url === NONE) response.writeHead(404).end();
    else held.set(incoming.resume().url!, response);
  });
  const management = await listen(t, (_, response) => response.end());
  const address = { host: '127.0.0.1', http: portOf(http), management: portOf(management) };
  const nodes = new Map(NODES.map((name) => [name, address]));
  const port = await startLoadBalancer(t, 'haproxy', nodes, temporaryDirectory(t));
  const sendAndClose = async (method: string, path: string): Promise<{ readonly answer: Promise<string> }> => {
    const socket = connect(port, '127.0.0.1');
    const answer = text(socket).catch(() => '');
    socket.write(`${method} ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 2\r\n\r\n{}`);
    await until(`${path} has arrived`, () => held.has(path));
    await once(socket.end(), 'finish');
    return { answer };
  };

  const { answer } = await sendAndClose('PUT', '/api/v1/kv/a');
  for (const path of ['/api/v1/query', '/api/v1/aggregate']) {
    await sendAndClose('POST', path);
    await until(`${path} is given up`, () => held.get(path)!.destroyed);
  }
  held.get('/api/v1/kv/a')!.end();
  assert.match(await answer, /^HTTP\/1.1 200 /);
});

test('deploy/: the longest keys pass the load balancers, in paths, queries and the link to the next page', async (t) => {
  const obstacle = LOAD_BALANCERS.map((kind) => missing(kind)).find((each) => each !== false);
  if (obstacle !== undefined) return t.skip(obstacle);
  const node = await startServer(temporaryDirectory(t));
  afterwards(t, () => node.stop('SIGKILL'));
  const address = { host: node.host, http: node.httpPort, management: node.managementPort };
  const nodes = new Map(NODES.map((name) => [name, address]));
  const prefix = encodeURIComponent('中'.repeat(1365));
  for (const kind of LOAD_BALANCERS) {
    const port = await startLoadBalancer(t, kind, nodes, temporaryDirectory(t));
    const send = async (method: string, path: string, body?: string): Promise<IncomingMessage> => {
      const headers = { 'content-type': 'application/json' };
      const sent = request({ host: '127.0.0.1', port, method, path, headers, maxHeaderSize: 64 << 10 }).end(body);
      const [response] = (await once(sent, 'response')) as [IncomingMessage];
      assert.equal(response.resume().statusCode, 200, `${kind}: ${method} of ${path.length} bytes`);
      return response;
    };
    for (const last of 'ab') await send('PUT', `/api/v1/kv/${prefix}${last}`, '{"value":1}');
    const { headers } = await send('GET', `/api/v1/kv/range?prefix=${prefix}&limit=1`);
    await send('GET', /<(.+)>/.exec(String(headers['link']))![1]!);
  }
});

for (const kind of LOAD_BALANCERS) {
  test(`deploy/: behind ${kind}, a node has the client's address, whatever the client claims`, async (t) => {
    const obstacle = missing(kind);
    if (obstacle !== false) return t.skip(obstacle);
    const directory = temporaryDirectory(t);
    const file = join(directory, 'audit.log');
    const node = await startServer(join(directory, 'data'), ['--audit-log', file, '--trusted-proxy', '127.0.0.1']);
    afterwards(t, () => node.stop('SIGKILL'));
    const address = { host: '127.0.0.1', http: node.httpPort, management: node.managementPort };
    const proxyPort = await startLoadBalancer(t, kind, new Map(NODES.map((name) => [name, address])), directory);
    for (const [key, port] of Object.entries({ proxied: proxyPort, direct: node.httpPort })) {
      const headers = { 'X-Forwarded-For': '10.6.6.6' };
      const sent = request({ host: '127.0.0.1', port, localAddress: '127.0.0.9', path: `/api/v1/kv/${key}`, headers });
      await text(((await once(sent.end(), 'response')) as [IncomingMessage])[0]);
      const lineOf = (): string | undefined =>
        readFileSync(file, 'utf8')
          .split('\n')
          .find((line) => line.includes(`"${key}"`));
      await until('the audit line', () => lineOf() !== undefined);
      assert.match(lineOf()!, /"address":"127\.0\.0\.9"/);
    }
  });
}

test("deploy/: haproxy-compose.cfg works after a user's copy of an earlier haproxy.cfg", (t) => {
  const obstacle = missing('haproxy');
  if (obstacle !== false) return t.skip(obstacle);
  const directory = temporaryDirectory(t);
  const servers = NODES.map((name) => `  server ${name} 127.0.0.1:8080 check\n`).join('');
  writeFileSync(join(directory, 'own.cfg'), `backend cairn\n${servers}backend unready\n${servers}resolvers system\n`);
  const shipped = readFileSync(join(projectRoot(), 'deploy/haproxy-compose.cfg'), 'utf8');
  writeFileSync(join(directory, 'compose.cfg'), shipped.replaceAll(/ n\d:/g, ' 127.0.0.1:'));
  const { status, output } = runTool('haproxy', ['-c', '-f', 'own.cfg', '-f', 'compose.cfg'], directory);
  assert.equal(status, 0, output);
});
