import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type Agent, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { createServer as createTcpServer, type AddressInfo, type Socket } from 'node:net';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import test, { type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { CertificateFolder } from '../integration/certificate-folder.ts';
import { afterwards, inParallel, temporaryDirectory, until } from '../integration/data-directory.ts';
import { call, keepAliveAgent } from '../integration/http-call.ts';
import { NODES } from './deployed-cluster.ts';
import { startLoadBalancer, type NodeAddress } from './load-balancer.ts';
import { missing } from './tool.ts';

const LONGEST_HARMLESS_STALL_MS = 3000;
/** A shorter stall fails no check, and is less than the margin of a harmless stall. */
const OWN_STALL_MS = 500;
const CALLERS = 12;
const SLOW_PATH = /^\/(slow|api\/v1\/watch|api\/v1\/kv\/range)/;

/** Stands in for a node. While it is frozen, the kernel accepts connections, but not even a TLS handshake completes. */
class StandIn {
  /** The requests to the HTTP port, as `METHOD path`. */
  readonly received: string[] = [];
  isReady = true;
  /** True: no request ends, but the checks pass. */
  holdsRequests = false;
  checks = 0;
  onCheck = (): void => {};
  #thawed: Promise<unknown> = Promise.resolve();
  #finishSlow: (() => void)[] = [];

  /** Returns the function that ends the freeze. */
  freeze(): () => void {
    let thaw!: () => void;
    this.#thawed = new Promise<void>((resolve) => (thaw = resolve));
    return thaw;
  }

  finishSlowRequests(): void {
    for (const finish of this.#finishSlow) finish();
  }

  async listen(t: TestContext, certificates: CertificateFolder | null): Promise<NodeAddress> {
    const serve: RequestListener = ({ method, url = '' }, response) => {
      this.received.push(`${method} ${url}`);
      if (this.holdsRequests || SLOW_PATH.test(url)) this.#finishSlow.push(() => response.end());
      else void this.#thawed.then(() => response.writeHead(url.endsWith('/none') ? 404 : 200).end());
    };
    const manage: RequestListener = ({ url }, response) => {
      if (url === '/readyz') this.checks++;
      void this.#thawed.then(() => response.writeHead(url === '/livez' || this.isReady ? 200 : 503).end());
    };
    const open = async (listener: RequestListener): Promise<number> => {
      const read = (name: string): Buffer => readFileSync(certificates!.file(name));
      const server = certificates
        ? createTlsServer({ cert: read('node-n1.crt'), key: read('node-n1.key') }, listener)
        : createServer(listener);
      const sockets: Socket[] = [];
      const port = createTcpServer((socket) => {
        sockets.push(socket.on('error', () => {}));
        if (listener === manage) this.onCheck();
        void this.#thawed.then(() => server.emit('connection', socket));
      });
      await once(port.listen(0, '127.0.0.1'), 'listening');
      afterwards(t, () => {
        for (const socket of sockets) socket.destroy();
        port.close();
      });
      return (port.address() as AddressInfo).port;
    };
    return { host: '127.0.0.1', http: await open(serve), management: await open(manage) };
  }
}

function composeValue(variable: string): string {
  const compose = readFileSync(new URL('../../compose.yaml', import.meta.url), 'utf8');
  return new RegExp(`${variable}: '?(\\w+)`).exec(compose)![1]!;
}

interface Balanced {
  readonly nodes: readonly StandIn[];
  readonly port: number;
  /** Resolves with the status, or with 0 if the connection closes first. */
  readonly send: (method: string, path: string) => Promise<number>;
}

async function startBalanced(t: TestContext, certificates: CertificateFolder | null, ports = {}): Promise<Balanced> {
  const nodes = NODES.map(() => new StandIn());
  const addresses = new Map<string, NodeAddress>();
  for (const [i, name] of NODES.entries())
    addresses.set(name, { ...(await nodes[i]!.listen(t, certificates)), ...ports });
  // The Compose files set a short timeout, which must not shorten the checks.
  const edit = (config: string): string =>
    config.replace(/(?<=presetenv (CONNECT_\w+) ).*/g, (_, name: string) => composeValue(name));
  const port = await startLoadBalancer(t, 'haproxy', addresses, temporaryDirectory(t), certificates, edit);
  // Until its first check has passed, a single failure marks a node down.
  await until('all nodes have passed checks', () => nodes.every(({ checks }) => checks >= 4));
  const agent: Agent = certificates?.agent() ?? keepAliveAgent();
  afterwards(t, () => agent.destroy());
  const send = (method: string, path: string): Promise<number> =>
    call(agent, port, method, path, method === 'GET' ? undefined : '{}').then(
      ({ status }) => status,
      () => 0,
    );
  return { nodes, port, send };
}

const countOf = (nodes: readonly StandIn[], start: string): number =>
  nodes.flatMap(({ received }) => received).filter((request) => request.startsWith(start)).length;
const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));

async function othersKeepServing(t: TestContext, certificates: CertificateFolder | null): Promise<void> {
  const { nodes, send } = await startBalanced(t, certificates);
  // After a restart, a node has none of the watches.
  const [restarted] = nodes as [StandIn];
  restarted.isReady = false;
  await untilChecked(restarted, 6);
  for (let i = 0; i < 60; i++) void send('GET', '/api/v1/watch?key=a');
  await until('the watches are open', () => countOf(nodes, 'GET /api/v1/watch') === 60);
  restarted.isReady = true;
  await untilChecked(restarted, 6);

  // With failing checks, the writes would race against the end of the held requests.
  restarted.holdsRequests = true;
  const statuses: number[] = [];
  void inParallel(200, CALLERS, async (i) => void statuses.push(await send('PUT', `/${i}`)));
  await until('most writes have ended', () => statuses.length >= 200 - CALLERS / 2);
  assert.deepEqual(new Set(statuses), new Set([200]), 'the callers do not wait until the node is down');
}

async function requestsEnd(t: TestContext, certificates: CertificateFolder | null): Promise<void> {
  const { nodes, send } = await startBalanced(t, certificates);
  const thaws = nodes.map((node) => node.freeze());
  const reads = times(CALLERS, (i) => send('GET', `/api/v1/kv/${i}`));
  const writes = times(CALLERS, (i) => send('PUT', `/${i}/`));
  const queries = times(CALLERS, () => send('POST', '/api/v1/query'));
  // The requests spread evenly while no node answers.
  await sleep(200);
  for (const thaw of thaws.slice(1)) thaw();
  let ended = 0;
  for (const request of [...reads, ...writes, ...queries]) void request.then(() => ended++);
  await until('all requests have ended', () => ended === 3 * CALLERS);

  // The status 504 would mean that HAProxy has waited for its own timeout.
  const statuses = await Promise.all([...writes, ...queries]);
  assert.ok(!statuses.includes(504) && statuses.some((status) => status !== 200), statuses.join());
  if (!certificates) assert.deepEqual(new Set(await Promise.all(reads)), new Set([200]));
  thaws[0]!();
  await untilChecked(nodes[0]!, 2);
  for (let i = 0; i < CALLERS; i++) assert.ok(countOf(nodes, `PUT /${i}/`) <= 1, `write ${i} has run twice`);
}

async function newRequestsAvoidIt(t: TestContext, certificates: CertificateFolder | null): Promise<void> {
  const { nodes, send } = await startBalanced(t, certificates);
  nodes[0]!.freeze();
  await sleep(LONGEST_HARMLESS_STALL_MS);
  assert.deepEqual(new Set(await Promise.all(times(CALLERS, () => send('PUT', '/new')))), new Set([200]));
}

async function stallFailsNothing(t: TestContext, certificates: CertificateFolder | null): Promise<void> {
  const { nodes, send } = await startBalanced(t, certificates);
  const writes = times(CALLERS, (i) => send('PUT', `/slow/${i}`));
  await until('the writes have arrived', () => countOf(nodes, 'PUT /slow') === CALLERS);
  const stall = async (node: StandIn): Promise<void> => {
    // The worst moment for a stall is the start of a check.
    const thaw = await new Promise<() => void>((resolve) => {
      node.onCheck = () => {
        node.onCheck = () => {};
        resolve(node.freeze());
      };
    });
    await sleep(LONGEST_HARMLESS_STALL_MS);
    thaw();
    node.finishSlowRequests();
  };
  await Promise.all(nodes.map(stall));
  assert.deepEqual(new Set(await Promise.all(writes)), new Set([200]));
  assert.equal(countOf(nodes, 'PUT /slow'), CALLERS);
}

async function unreadyNodeFinishes(t: TestContext, certificates: CertificateFolder | null): Promise<void> {
  const { nodes, send } = await startBalanced(t, certificates);
  const writes = times(CALLERS, (i) => send('PUT', `/slow/${i}`));
  await until('the writes have arrived', () => countOf(nodes, 'PUT /slow') === CALLERS);
  const stopping = nodes.find((node) => countOf([node], 'PUT /slow') > 0)!;
  stopping.isReady = false;
  await untilChecked(stopping, 10);
  await Promise.all(times(CALLERS, () => send('PUT', '/new')));
  assert.equal(countOf([stopping], 'PUT /new'), 0);
  for (const node of nodes) node.finishSlowRequests();
  assert.deepEqual(new Set(await Promise.all(writes)), new Set([200]));
}

async function exportOutlastsStall(t: TestContext): Promise<void> {
  const { nodes, port, send } = await startBalanced(t, null);
  const url = `http://127.0.0.1:${port}/api/v1/kv/range?prefix=a`;
  const requests = [fetch(url, { headers: { accept: 'application/x-ndjson' } }), fetch(`${url}&download=true`)];
  const statuses = Promise.all(
    requests.map((request) =>
      request.then(
        ({ status }) => status,
        () => 0,
      ),
    ),
  );
  const writes = times(CALLERS, (i) => send('PUT', `/slow/${i}`));
  await until(
    'the requests have arrived',
    () => countOf(nodes, 'GET /api/v1/kv/range') + countOf(nodes, 'PUT') === CALLERS + 2,
  );
  for (const node of nodes) node.freeze();
  // The writes end when their nodes are down.
  await Promise.all(writes);
  for (const node of nodes) node.finishSlowRequests();
  assert.deepEqual(await statuses, [200, 200]);
}

/** An HTTP server with a short accept queue. A message makes it stall for 1.5 s. */
const CROWDED_SERVER = `
  const { parentPort } = require('node:worker_threads');
  const server = require('node:http').createServer(({ method }, response) => response.writeHead(method === 'PUT' ? 200 : 404).end());
  server.listen({ host: '127.0.0.1', port: 0, backlog: 4 }, () => parentPort.postMessage(server.address().port));
  parentPort.on('message', () => {
    parentPort.postMessage('stalls');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1500);
  });`;

async function crowdOutlastsStall(t: TestContext): Promise<void> {
  const worker = new Worker(CROWDED_SERVER, { eval: true });
  afterwards(t, () => worker.terminate());
  const [http] = (await once(worker, 'message')) as [number];
  const { send } = await startBalanced(t, null, { http });
  worker.postMessage('stall');
  await once(worker, 'message');
  assert.deepEqual(new Set(await Promise.all(times(CALLERS, () => send('PUT', '/new')))), new Set([200]));
}

/** Two backends check `readyz`, so each gets about half of these checks. */
function untilChecked(node: StandIn, count: number): Promise<void> {
  const wanted = node.checks + count;
  return until(`${count} checks have arrived`, () => node.checks >= wanted);
}

/** If this process stalls, all stand-ins are frozen, which is not the case under test. Only then is a failure repeated. */
async function repeatAfterOwnStall(t: TestContext, check: () => Promise<void>, repeats = 3): Promise<void> {
  const delays = monitorEventLoopDelay();
  delays.enable();
  try {
    await check();
  } catch (error) {
    const stallMs = Math.round(delays.max / 1e6);
    if (stallMs < OWN_STALL_MS || repeats === 0) throw error;
    t.diagnostic(`repeated, because the test has stalled for ${stallMs} ms`);
    await repeatAfterOwnStall(t, check, repeats - 1);
  } finally {
    delays.disable();
  }
}

const CASES = {
  'the other nodes keep serving while one is frozen, also beside many watches': othersKeepServing,
  'the requests at a frozen node end, and no write is repeated': requestsEnd,
  'a frozen node gets no new requests shortly before its requests end': newRequestsAvoidIt,
  'a stall of 3 s fails no write': stallFailsNothing,
  'a node that is not ready gets no new requests, but finishes those that it has': unreadyNodeFinishes,
};

test('deploy/: haproxy tells a frozen node from one that stalls or stops', { concurrency: true }, async (t) => {
  const obstacle = missing('haproxy');
  if (obstacle !== false) return t.skip(obstacle);
  const files = { 'haproxy.cfg': null, 'haproxy-tls.cfg': await CertificateFolder.make(t, '127.0.0.1', ['n1']) };
  await Promise.all(
    Object.entries(files).flatMap(([file, certificates]) =>
      Object.entries(CASES).map(([name, check]) =>
        t.test(`${file}: ${name}`, (u) => repeatAfterOwnStall(u, () => check(u, certificates))),
      ),
    ),
  );
});

test('deploy/: haproxy.cfg does not end an export when its node is down', { skip: missing('haproxy') }, (t) =>
  repeatAfterOwnStall(t, () => exportOutlastsStall(t)),
);

test('deploy/: a stall fails no write although it fills the accept queues', { skip: missing('haproxy') }, (t) =>
  repeatAfterOwnStall(t, () => crowdOutlastsStall(t)),
);
