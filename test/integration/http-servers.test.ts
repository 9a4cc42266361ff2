import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { readlink, realpath } from 'node:fs/promises';
import { Agent } from 'node:http';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { CAIRN } from '../cli/built-command.ts';
import { afterwards, put, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { call } from './http-call.ts';
import { startServer, type ServerProcess } from './server-process.ts';

const DESCRIPTORS = 256;
/** The node holds 32 spare descriptors for files. In a shortage, the peer port may take 8 of them, and health checks 4. */
const MIN_FOR_STORE = 20;
/** A Node.js for which uWebSockets.js has no binary. */
const STRANGE_NODE = preloading(
  'Object.defineProperty(process, "versions", { value: { ...process.versions, modules: "1" } })',
);
const FEW_DESCRIPTORS = preloading(
  `import { execSync } from "node:child_process"; execSync("prlimit --nofile=${DESCRIPTORS} --pid=" + process.pid)`,
);

function preloading(code: string): Record<string, string> {
  return { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(code)}` };
}

function logged({ lines }: ServerProcess, text: string): Record<string, unknown> | undefined {
  return lines.filter((line) => line.includes(text)).map((line) => JSON.parse(line) as Record<string, unknown>)[0];
}

async function statusOnNewConnection(port: number, path: string): Promise<number> {
  return call(new Agent(), port, 'GET', path).then(
    ({ status }) => status,
    () => 0,
  );
}

test('where no uWebSockets.js runs, a node serves with node:net and says why, unless it is told not to', async (t) => {
  const directory = temporaryDirectory(t);
  const run = (...args: string[]) =>
    spawnSync(process.execPath, [CAIRN, ...args], { encoding: 'utf8', env: { ...process.env, ...STRANGE_NODE } });
  const refused = run('serve', '--data-dir', join(directory, 'data'), '--http-server', 'uws');
  assert.match(refused.stderr, /^error: .*--http-server uws: \S*uWebSockets\.js is not .*Use --http-server auto.*\n$/);
  assert.deepEqual([refused.status, readdirSync(directory)], [1, []]);

  const doctor = run('doctor', '--syncs', '1', '--data-dir', directory);
  assert.match(
    doctor.stderr,
    /The HTTP port will use node:net .*uWebSockets\.js is not (?:installed|used: Cannot find module)/,
  );
  assert.equal(doctor.status, 0);

  const server = await startServer(directory, SMALL, STRANGE_NODE);
  afterwards(t, () => server.stop('SIGKILL'));
  assert.match(
    String(logged(server, 'the HTTP port uses node:net')?.['reason']),
    /uWebSockets\.js is not (?:installed|used)/,
  );
  const agent = new Agent();
  await put(agent, server.httpPort, 'a', 'one');
  assert.match((await call(agent, server.httpPort, 'GET', '/api/v1/kv/a')).body, /"value":"one"/);
  assert.equal(await server.stop('SIGTERM'), 0);
});

const skip = spawnSync('prlimit', ['--version']).status === 0 ? false : 'prlimit is not installed';

/** Keeps more idle connections open than the node has descriptors. */
class Flood {
  /** Connections that the node has refused or closed. */
  lost = 0;
  readonly #sockets = new Set<Socket>();
  readonly #timer: NodeJS.Timeout;

  constructor(port: number, firstBytes = '') {
    this.#timer = setInterval(() => {
      while (this.#sockets.size < DESCRIPTORS) {
        const socket = connect(port, '127.0.0.1').on('error', () => {});
        if (firstBytes !== '') socket.write(firstBytes);
        this.#sockets.add(socket.resume());
        socket.on('close', () => {
          this.#sockets.delete(socket);
          this.lost++;
        });
      }
    }, 200);
  }

  end(): void {
    clearInterval(this.#timer);
    for (const socket of this.#sockets) socket.destroy();
  }
}

async function isShort({ managementPort }: ServerProcess): Promise<boolean> {
  const response = await call(new Agent(), managementPort, 'GET', '/readyz').catch(() => null);
  return response?.status === 503 && /"name":"connections".*raise the limit/.test(response.body);
}

/** Counts the free descriptors, the spare descriptors, and those that the store already uses. */
async function descriptorsForStore({ child }: ServerProcess, directory: string): Promise<number> {
  const folder = `/proc/${child.pid}/fd`;
  // A descriptor may be closed after it has been listed.
  const targets = await Promise.all(readdirSync(folder).map((name) => readlink(join(folder, name)).catch(() => null)));
  const others = targets.filter((target) => target !== null && target !== '/dev/null' && !target.startsWith(directory));
  return DESCRIPTORS - others.length;
}

test('idle connections to any port leave descriptors for the store and for health checks', { skip }, async (t) => {
  const directory = await realpath(temporaryDirectory(t));
  const server = await startServer(directory, SMALL, FEW_DESCRIPTORS);
  afterwards(t, () => server.stop('SIGKILL'));
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.clientPort}`] });
  afterwards(t, () => client.close());
  await client.put('a', 1);
  const answers = (port: number, path: string) => async () => (await statusOnNewConnection(port, path)) === 200;
  for (const name of ['httpPort', 'managementPort', 'clientPort', 'peerPort']) {
    const flood = new Flood(Number(logged(server, '"msg":"listening"')![name]));
    afterwards(t, () => flood.end());
    await until(`${name} refuses connections`, () => flood.lost > 0);
    // More than three memtables take, so tables must be written.
    for (let i = 0; i < 10; i++) await client.put('b', 'x'.repeat(500_000));
    await until(`livez answers beside ${name}`, answers(server.managementPort, '/livez'));
    const left = await descriptorsForStore(server, directory);
    assert.ok(left >= MIN_FOR_STORE, `${name} leaves ${left} descriptors for the store`);
    flood.end();
    await until(`new clients are served after ${name}`, answers(server.httpPort, '/api/v1/kv/a'));
    await until(`the node is ready after ${name}`, answers(server.managementPort, '/readyz'));
  }
  assert.equal(logged(server, 'few file descriptors are left')?.['limit'], DESCRIPTORS);
});

test('a node without any descriptor closes connections of clients, and becomes ready again', { skip }, async (t) => {
  const server = await startServer(temporaryDirectory(t), SMALL, FEW_DESCRIPTORS);
  afterwards(t, () => server.stop('SIGKILL'));
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.clientPort}`] });
  afterwards(t, () => client.close());
  await client.put('a', 1);
  const flood = new Flood(server.httpPort, 'GET /');
  afterwards(t, () => flood.end());
  await until('the node refuses connections', () => isShort(server));
  assert.equal(await statusOnNewConnection(server.managementPort, '/readyz?caughtUp'), 200);
  const setLimit = (limit: number): void =>
    assert.equal(spawnSync('prlimit', [`--nofile=${limit}:`, `--pid=${server.child.pid}`]).status, 0);
  // The lower limit has the effect of a store that has used up the reserve.
  setLimit(3);
  const puts = Promise.allSettled(Array.from({ length: 10 }, () => client.put('b', 'x'.repeat(500_000))));
  await until('connections are closed', () => logged(server, 'connections of clients are closed') !== undefined);
  flood.end();
  setLimit(DESCRIPTORS);
  await puts;
  await client.put('b', 1);
  await until('the node is ready', async () => (await statusOnNewConnection(server.managementPort, '/readyz')) === 200);
  await until('the port is open', async () => (await statusOnNewConnection(server.httpPort, '/api/v1/kv/a')) === 200);
  assert.ok(logged(server, 'enough file descriptors are free again'));
});
