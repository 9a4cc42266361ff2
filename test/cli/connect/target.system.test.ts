import assert from 'node:assert/strict';
import { once } from 'node:events';
import { chmodSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { localPort } from '../../../bench/runner/loopback.ts';
import type { PortsAnswer } from '../../../src/server/api/operations/ports.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';
import { WatchedNode } from '../../server/node/watched-node.ts';
import { runCli, type Ran } from '../run-cli.ts';

const { httpPort, managementPort, clientPort } = (await WatchedNode.shared()).running;
const urlOf = (port: number): string => `http://127.0.0.1:${port}`;
const told = (await (await fetch(`${urlOf(httpPort)}/api/v1/ports`)).json()) as PortsAnswer;
/** One for each port. */
const COMMANDS = [['count'], ['schema', 'get'], ['node', 'list'], ['cluster', 'status']];

interface Mock {
  readonly url: string;
  /** The `Authorization` of each request that had one. */
  readonly tokens: string[];
}

/** A server that gives one answer to all requests. */
async function mock(t: TestContext, answer: (port: number) => object, status = 200, wanted = 0): Promise<Mock> {
  const tokens: string[] = [];
  const server = createServer(({ headers, socket }, response) => {
    if (headers.authorization !== undefined) tokens.push(headers.authorization.replace('Bearer ', ''));
    response.writeHead(status, { connection: 'close', 'x-cairn-node': 'n1' });
    response.end(JSON.stringify(answer(socket.localPort!)));
  });
  t.after(() => server.close());
  await once(server.listen(wanted, '127.0.0.1'), 'listening');
  return { url: urlOf((server.address() as AddressInfo).port), tokens };
}

/** A management port that has no users. */
function management(t: TestContext, clusterId = 'c'): Promise<Mock> {
  return mock(t, (port) => ({ ...told, clusterId, port: 'management', ports: { management: port }, items: [] }));
}

async function assertAllRun(flags: readonly string[], environment: Record<string, string> = {}): Promise<void> {
  for (const command of COMMANDS) {
    const { code, err } = await runCli([...command, ...flags], '', environment);
    assert.equal(code, 0, `${command.join(' ')}: ${err}`);
    assert.doesNotMatch(err, /warning/);
  }
}

test('a node tells its ports, and the URL of either HTTP port is enough for all commands', async () => {
  assert.deepEqual(told.ports, { http: httpPort, client: clientPort, management: managementPort });
  await assertAllRun(['--url', urlOf(httpPort)]);
  await assertAllRun([], { CAIRN_URL: `127.0.0.1:${managementPort}` });
});

test('of several nodes one may be down; if all are, each is named', async () => {
  const gone = urlOf(await localPort());
  await assertAllRun(['--url', `${gone},${urlOf(httpPort)}`]);
  const { code, err } = await runCli(['count', '--url', gone]);
  assert.equal(code, 6);
  assert.ok(err.startsWith(`error: ${gone}: nothing is listening there\n`), err);
  assert.match(err, /comes from --url, CAIRN_URL or a context/);
});

test('ports that are all mapped by the same distance are found', async (t) => {
  const ports = { client: clientPort - 1, management: managementPort - 1 };
  const { url } = await mock(t, (port) => ({ ...told, ports: { ...ports, http: port - 1 } }));
  for (const command of [['count'], ['node', 'list']]) assert.equal((await runCli([...command, '--url', url])).code, 0);
});

test('a port that belongs to another cluster gets neither the command nor the token', async (t) => {
  const other = await management(t, 'other');
  const ports = { client: clientPort, management: Number(new URL(other.url).port) };
  const node = await mock(t, (http) => ({ ...told, clusterId: 'mine', ports: { ...ports, http } }));
  for (const [flag, ...command] of [
    ['--endpoints', 'count'],
    ['--management', 'user', 'list'],
  ]) {
    const { code, err } = await runCli([...command, '--url', node.url], '', { CAIRN_TOKEN: 'secret' });
    assert.equal(code, 6);
    assert.match(
      err,
      new RegExp(`a node of another cluster than the one in the URL\\n.*; pass a reachable address with ${flag}`),
    );
  }
  assert.deepEqual([other.tokens, node.tokens], [[], []]);
});

test('a wrong URL is wrong usage, and a password in it is not shown', async () => {
  for (const url of ['', 'ftp://localhost', 'localhost', 'http://localhost:1/api', 'http://ann:secret@localhost:1']) {
    const { code, err } = await runCli(['count', '--url', url]);
    assert.deepEqual([code, /--url: expected the URL of a node/.test(err), err.includes('secret')], [2, true, false]);
  }
  const plain = await runCli(['count', '--url', urlOf(httpPort), '--tls-ca', 'system']);
  assert.match(plain.err, /the TLS options require https:\/\//);
});

test('the address of a single port goes before a URL', async () => {
  const gone = urlOf(await localPort());
  assert.equal((await runCli(['count', '--url', gone, '--endpoints', `127.0.0.1:${clientPort}`])).code, 0);
  assert.equal(
    (await runCli(['node', 'list', '--management', urlOf(managementPort)], '', { CAIRN_URL: gone })).code,
    0,
  );
});

function shellOf(t: TestContext): { file: string; cairn: (line: string, more?: object) => Promise<Ran> } {
  const HOME = temporaryDirectory(t);
  return {
    file: path.join(HOME, '.config/cairn/contexts.json'),
    cairn: (line, more) => runCli(line.split(' '), '', { HOME, ...more }),
  };
}

test('contexts are set, chosen, listed and deleted', async (t) => {
  const { cairn } = shellOf(t);
  const gone = urlOf(await localPort());
  await cairn(`context set backup --url ${urlOf(httpPort)}`);
  await cairn(`context set gone --url ${gone}`);
  await cairn(`context set mapped --url ${gone} --endpoints 127.0.0.1:${clientPort}`);
  await cairn('context use gone');
  const codes = [
    await cairn('count'),
    await cairn('--context backup count'),
    await cairn('count', { CAIRN_CONTEXT: 'mapped' }),
    await cairn('count', { CAIRN_URL: urlOf(httpPort) }),
    await cairn('count --context gone', { CAIRN_URL: urlOf(httpPort) }),
  ].map(({ code }) => code);
  assert.deepEqual(codes, [6, 0, 0, 0, 6]);
  assert.match((await cairn('context list')).out, /^gone +yes +http/m);
  await cairn('context delete gone');
  assert.doesNotMatch((await cairn('context list')).out, /gone|yes/);
  assert.match((await cairn('count --context gone')).err, /there is no context .* \(available: backup, mapped\)/);
});

test('a saved token goes to its context only, and the token of a variable not to the context of another shell', async (t) => {
  const { cairn, file } = shellOf(t);
  const own = await mock(t, (port) => ({
    ...told,
    port: 'management',
    ports: { management: port },
    items: [],
    token: 'saved',
  }));
  const other = await management(t);
  await cairn(`context set own --url ${own.url}`);
  await cairn('context use own');
  const password = path.join(path.dirname(file), 'password');
  writeFileSync(password, 'a password');
  assert.equal((await cairn(`auth login --user ann --password-file ${password} --save`)).code, 0);
  assert.equal(statSync(file).mode & 0o777, 0o600);
  assert.doesNotMatch((await cairn('context list -o json')).out, /"saved"/);

  await cairn(`user list --url ${other.url}`);
  await cairn('user list', { CAIRN_URL: other.url });
  await cairn(`user list --management ${other.url}`);
  await cairn(`user list --context own --management ${other.url}`);
  assert.equal((await cairn(`restore a --at 1m --http ${other.url}`)).code, 2);
  assert.deepEqual(other.tokens, []);

  const variable = { CAIRN_TOKEN: 'variable' };
  assert.match((await cairn('user list', variable)).err, /CAIRN_TOKEN is not sent to the context own/);
  await cairn('user list --context own', variable);
  await cairn('user list', { ...variable, CAIRN_CONTEXT: 'own' });
  assert.deepEqual(own.tokens, ['saved', 'saved', 'variable']);

  chmodSync(file, 0o644);
  assert.match((await cairn('context list')).err, /other users can read the tokens/);
  await cairn(`context set own --url ${other.url}`);
  assert.doesNotMatch(readFileSync(file, 'utf8'), /saved/);
  assert.equal(statSync(file).mode & 0o777, 0o600);
});
