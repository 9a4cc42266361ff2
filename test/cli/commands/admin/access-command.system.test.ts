import assert from 'node:assert/strict';
import { execFileSync, spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { afterwards, SMALL, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startServer, type ServerProcess } from '../../../integration/server-process.ts';
import { nodeUrl } from '../../../../src/cli/connect/call-http.ts';
import { CAIRN } from '../../built-command.ts';
import { runCli, type Ran } from '../../run-cli.ts';

const PASSWORD = 'correct horse battery';
const ANNS_PASSWORD = 'staple of ann 7';

/** Runs `cairn` as users do, against one node. */
class Shell {
  readonly #environment: Readonly<Record<string, string>>;

  constructor({ host, httpPort, managementPort, clientPort }: ServerProcess, dataDir: string, token = '') {
    this.#environment = {
      CAIRN_HTTP: `${host}:${httpPort}`,
      CAIRN_MANAGEMENT: `${host}:${managementPort}`,
      CAIRN_ENDPOINTS: `${host}:${clientPort}`,
      CAIRN_DATA_DIR: dataDir,
      CAIRN_TOKEN: token,
    };
  }

  /** A process of its own. */
  start(words: readonly string[]): ChildProcessWithoutNullStreams {
    return spawn(process.execPath, [CAIRN, ...words], {
      env: { ...process.env, NO_COLOR: '1', ...this.#environment },
    });
  }

  /** In this process, which takes a tenth of the time. */
  async run(words: readonly string[], input = ''): Promise<Ran> {
    // Commander looks for variables only here.
    Object.assign(process.env, this.#environment);
    try {
      return await runCli(words, input, this.#environment);
    } finally {
      for (const name of Object.keys(this.#environment)) delete process.env[name];
    }
  }

  /** The output of a command that must succeed. */
  async done(words: string, input = ''): Promise<string> {
    const { code, out, err } = await this.run(words.split(' '), input);
    assert.equal(code, 0, `cairn ${words}: ${err}`);
    return out;
  }

  async fails(words: string, expectedCode: number, reason: RegExp, input = ''): Promise<void> {
    const { code, out, err } = await this.run(words.split(' '), input);
    assert.equal(code, expectedCode, `cairn ${words}: ${out}${err}`);
    assert.match(out + err, reason, `cairn ${words}`);
  }
}

async function startNode(t: TestContext, dataDir: string): Promise<ServerProcess> {
  const server = await startServer(dataDir, SMALL);
  afterwards(t, () => server.stop('SIGKILL'));
  return server;
}

function logOf({ lines, errorOutput }: ServerProcess): string {
  return lines.join('\n') + errorOutput();
}

test('users, roles and tokens from the first administrator to a lost password, and no secret is shown', async (t) => {
  const dataDir = temporaryDirectory(t);
  const server = await startNode(t, dataDir);
  const stranger = new Shell(server, dataDir);
  const firstSecret = readFileSync(join(dataDir, 'admin-token'), 'utf8').trim();
  await stranger.done('put orders/1 {"n":1}');
  await stranger.fails('auth enable', 4, /no administrator yet/);
  await stranger.fails('auth login --user admin', 5, /wrong user name or password/, PASSWORD);

  // The first administrator.
  await stranger.fails('init --data-dir /nowhere', 3, /there is no file \/nowhere\/admin-token/, PASSWORD);
  await stranger.fails('init', 2, /8 to 1024 characters, found 5/, 'short\n');
  const init = await stranger.run(['init'], `${PASSWORD}\n`);
  assert.equal(init.code, 0, init.err);
  assert.match(init.err, /CAIRN_TOKEN=\$\(cairn auth login --user admin\)\n +cairn auth enable/);
  assert.equal(existsSync(join(dataDir, 'admin-token')), false);
  await stranger.fails('init', 3, /there is no file/, PASSWORD);

  // Log in, and let nobody in without a token.
  const login = stranger.start(['auth', 'login', '--user', 'admin']);
  login.stdin.end(`${PASSWORD}\n`);
  const [out, err] = await Promise.all([text(login.stdout), text(login.stderr)]);
  assert.match(out, /^[\w-]+\.[\w-]+\.[\w-]+\n$/, err);
  assert.match(err, /^admin is logged in until \S+\.\n$/);
  const token = out.trim();
  const admin = new Shell(server, dataDir, token);
  await stranger.fails('auth enable', 5, /Log in: export CAIRN_TOKEN/);
  assert.match(await admin.done('auth status'), /off +yes/);
  const unprotected = await admin.run(['auth', 'can-i', 'write', 'orders/1']);
  assert.deepEqual([unprotected.code, unprotected.out], [0, 'yes\n']);
  assert.match(unprotected.err, /authentication is off, so anyone may read and write.*auth enable/);
  assert.match((await stranger.run(['auth', 'can-i', 'write', 'orders/1'])).err, /authentication is off/);
  await admin.done('auth enable');
  assert.equal((await admin.run(['auth', 'can-i', 'write', 'orders/1'])).err, '');
  assert.match(await admin.done('auth status'), /on +yes +admin\n/);
  for (const words of ['put orders/1 {"n":2}', 'get orders/1', 'schema get', 'node list', 'cluster status']) {
    await stranger.fails(words, 5, /Log in: export CAIRN_TOKEN/);
  }
  for (const words of ['put orders/1 {"n":3}', 'schema get', 'node list', 'cluster status']) await admin.done(words);
  const http = `http://${server.host}:${server.httpPort}`;
  await admin.done(`bench --http ${http} --op put --connections 1 --seconds 0.01 --keys 1`);

  // A role, a user and their rights.
  await admin.fails('user set ann --roles clerk', 3, /there is no role "clerk"/);
  await admin.done('role set clerk --read orders/ --write orders/ --read-key config --cluster metrics');
  const clerk = await admin.done('role get clerk -o raw');
  assert.deepEqual(JSON.parse(clerk), {
    allow: [
      { prefix: 'orders/', rights: ['read', 'write'] },
      { key: 'config', rights: ['read'] },
      { cluster: ['metrics'] },
    ],
  });
  await admin.done('role set copy - --rate-limit 20000/s', clerk);
  assert.match(await admin.done('role list'), /copy +send 20000\/s +each node\n/);
  await admin.done('role set copy -', await admin.done('role get copy'));
  assert.match(await admin.done('role get copy -o raw'), /"rateLimit":"20000\/s"/);
  await admin.fails('role set copy --read a --rate-limit 5', 2, /"rateLimit": expected requests per second or minute/);
  assert.match(await admin.done('role list'), /copy +read,write +prefix orders\/\ncopy +read +key config\n/);
  await admin.fails('role set copy', 2, /pass exactly one source for the role's rules .*: a file/);
  await admin.fails('role set copy --allow [{"prefix":1}]', 2, /allow\[0\]: expected/);
  await admin.fails('role set copy --allow [{]', 2, /--allow:1:3: /);
  assert.equal((await admin.run(['role', 'set', 'copy', '--read', ''])).code, 2);
  await admin.done('role delete copy');
  await admin.fails('role delete copy', 3, /there is no role "copy"/);
  const made = await admin.run(['user', 'set', 'ann', '--roles', 'clerk']);
  assert.match(made.out + made.err, /ann +clerk +no\n"ann" can't log in yet[^]*cert client ann/);
  assert.equal((await admin.run(['user', 'set', 'ann', '--roles', 'clerk'])).err, '');
  await admin.done('user password ann', ANNS_PASSWORD);
  await admin.fails('user password nobody', 3, /there is no user "nobody"/, ANNS_PASSWORD);
  await admin.fails('role delete clerk', 4, /"clerk" cannot be deleted, because user "ann" has it/);
  assert.equal(await admin.done('auth can-i write orders/7 --as ann'), 'yes\n');
  await admin.fails('auth can-i write config --as ann', 5, /^no: user "ann" is not allowed to write/);
  await admin.fails('auth can-i read --prefix order --as ann', 5, /^no: /);
  assert.equal(await admin.done('auth can-i read --prefix orders/ --as ann -o raw'), 'yes\n');
  assert.equal(await admin.done('auth can-i admin'), 'yes\n');
  await admin.fails('auth can-i fly', 2, /right=read\|write/);

  // What ann may do, with a login and with a token for a program.
  const annsToken = (await stranger.done('auth login --user ann', ANNS_PASSWORD)).trim();
  const ann = new Shell(server, dataDir, annsToken);
  assert.equal(await ann.done('get orders/1 -o raw'), '{"n":3}\n');
  await ann.fails('put other 1', 5, /user "ann" is not allowed to write/);
  await ann.fails('user list', 5, /is not allowed to/);
  await ann.fails('user password admin', 5, /is not allowed to change the password/, PASSWORD);
  await ann.fails('auth can-i admin', 5, /^no: /);
  const created = JSON.parse(await ann.done('token create --note nightly --ttl 30d -o json')) as Record<string, string>;
  const { id, token: listed } = created as { id: string; token: string };
  const file = join(dataDir, 'program.token');
  writeFileSync(file, `${listed}\n`);
  assert.equal(await stranger.done(`get orders/1 -o raw --token-file ${file}`), '{"n":3}\n');
  assert.match(await admin.done('token list'), new RegExp(`${id} +ann +\\S+ +\\S+ +nightly`));
  await ann.done(`token revoke ${id}`);
  await ann.fails(`token revoke ${id}`, 3, /there is no token/);
  await stranger.fails(`get orders/1 --token-file ${file}`, 5, /revoked.*Replace the token in --token-file/s);
  const current = join(dataDir, 'current');
  writeFileSync(current, ANNS_PASSWORD);
  await ann.fails('user password', 2, /--current-password-file/, PASSWORD);
  const mistyped = await ann.run(['user', 'password', '--current-password-file', file], `${ANNS_PASSWORD}!`);
  assert.equal(mistyped.code, 5);
  assert.match(mistyped.err, /currentPassword: the current password is wrong/);
  assert.doesNotMatch(mistyped.err, /Log in/);
  await ann.done(`user password --current-password-file ${current}`, `${ANNS_PASSWORD}!`);
  await ann.fails('get orders/1', 5, /the password has changed/);
  assert.match(await admin.done('user list -o raw'), /^admin\tadmin\tyes\nann\tclerk\tyes\n$/);
  await admin.done('user delete ann');
  await admin.fails('user delete ann', 3, /there is no user "ann"/);
  await admin.fails('user delete admin', 4, /would remove the last administrator/);

  // All processes, while one has a token and another one has got half of a password.
  const watching = admin.start(['watch', 'orders/', '--initial']);
  const asking = stranger.start(['auth', 'login', '--user', 'admin']);
  afterwards(t, () => [watching, asking].map((child) => child.kill('SIGKILL')));
  asking.stdin.write(PASSWORD);
  await once(watching.stdout, 'data');
  const processes = execFileSync('ps', ['-eo', 'args'], { encoding: 'utf8', maxBuffer: 1 << 26 });
  assert.match(processes, /watch orders\/ --initial/);
  assert.match(processes, /auth login --user admin/);

  // The password is lost.
  await stranger.fails('auth reset', 2, /is in use by process \d+; the node must be stopped/);
  await server.stop('SIGTERM');
  await stranger.fails('auth reset --data-dir /tmp', 2, /is not the data directory of a node/);
  const reset = await stranger.run(['auth', 'reset']);
  assert.match(reset.err, /1\. Start the node.*\n +2\. cairn init/);
  const secretFile = join(dataDir, 'admin-token');
  assert.equal(statSync(secretFile).mode & 0o777, 0o600);
  const resetSecret = readFileSync(secretFile, 'utf8').trim();
  const again = await startNode(t, dataDir);
  const operator = new Shell(again, dataDir);
  await operator.done('init', `${PASSWORD} 2`);
  await operator.fails('auth login --user admin', 5, /wrong user name or password/, PASSWORD);
  const newToken = (await operator.done('auth login --user admin', `${PASSWORD} 2`)).trim();
  const newAdmin = new Shell(again, dataDir, newToken);
  assert.equal(await newAdmin.done('get orders/1 -o raw'), '{"n":3}\n');
  await newAdmin.fails('auth replace-keys', 2, /pass --yes/);
  await newAdmin.done('auth replace-keys --yes');
  await newAdmin.fails('get orders/1', 5, /revoked/);

  const shown = [logOf(server), logOf(again), processes].join('\n');
  for (const secret of [firstSecret, resetSecret, token, annsToken, listed, newToken, PASSWORD, ANNS_PASSWORD]) {
    assert.ok(secret.length > 10 && !shown.includes(secret), 'expected no secret in logs and in the list of processes');
  }
});

/** A server that is no node. `answer` gives the status, the headers and the body. */
async function fakeNode(
  t: TestContext,
  answer: (path: string) => readonly [number, Record<string, string>, object],
): Promise<{ readonly address: string; readonly tokens: (string | undefined)[] }> {
  const tokens: (string | undefined)[] = [];
  const server = createServer((request, response) => {
    tokens.push(request.headers.authorization);
    request.resume().on('end', () => {
      const [status, headers, body] = answer(request.url!);
      response.writeHead(status, { connection: 'close', ...headers }).end(JSON.stringify(body));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  afterwards(t, () => server.close());
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, tokens };
}

test('a token goes to the host that the user names, and to no other one', async (t) => {
  const other = await fakeNode(t, () => [200, {}, { items: [] }]);
  const named = await fakeNode(t, (path) => [307, { location: `http://${other.address}${path}` }, {}]);
  const environment = { CAIRN_TOKEN: 'a.b.c' };
  for (const words of [
    ['user', 'list', '--management', named.address],
    ['node', 'list', '--management', named.address],
    ['cluster', 'status', '--management', named.address],
    ['schema', 'get', '--http', named.address],
  ]) {
    const { code } = await runCli(words, '', environment);
    assert.notEqual(code, 0, words.join(' '));
  }
  assert.deepEqual(
    named.tokens,
    Array.from({ length: 4 }, () => 'Bearer a.b.c'),
  );
  assert.deepEqual(other.tokens, []);
});

test('--token-file counts before CAIRN_TOKEN, and a login sends no token', async (t) => {
  const node = await fakeNode(t, () => [200, {}, { items: [], token: 'x.y.z', expiresAt: 'soon' }]);
  const file = join(temporaryDirectory(t), 'token');
  writeFileSync(file, 'from.a.file\n');
  const environment = { CAIRN_TOKEN: 'a.b.c' };
  await runCli(['user', 'list', '--management', node.address, '--token-file', file], '', environment);
  await runCli(['auth', 'login', '--user', 'ann', '--http', node.address], PASSWORD, environment);
  await runCli(['user', 'list', '--management', node.address], '', { CAIRN_TOKEN: '' });
  assert.deepEqual(node.tokens, ['Bearer from.a.file', undefined, undefined]);
});

test('a token on the command line is sent with a warning, and a broken one is left out', async (t) => {
  const node = await fakeNode(t, () => [200, {}, { items: [] }]);
  for (const [words, CAIRN_TOKEN, warning] of [
    [['--token', 'secret-3'], 'secret-1', /^warning: --token: .*CAIRN_TOKEN, or into a file for --token-file\n$/],
    [[], 'secret-1 secret-2', /^warning: CAIRN_TOKEN: expected a token, .*continuing without a token\n$/],
  ] as const) {
    const { code, out, err } = await runCli(['user', 'list', '--management', node.address, ...words], '', {
      CAIRN_TOKEN,
    });
    assert.equal(code, 0, err);
    assert.match(err, warning);
    assert.doesNotMatch(out + err, /secret-/);
  }
  assert.deepEqual(node.tokens, ['Bearer secret-3', undefined]);
});

test('a file without a token is refused, and no error shows what it has', async (t) => {
  const file = join(temporaryDirectory(t), 'token');
  writeFileSync(file, 'secret-1\nsecret-2');
  for (const [words, environment, reason] of [
    [['user', 'list', '--token-file', file], {}, /expected a token, found something else/],
    [['get', 'a', '--token-file', `${file}s`], {}, /--token-file: can't read/],
  ] as const) {
    const { code, out, err } = await runCli(words, '', environment);
    assert.equal(code, 2, err);
    assert.match(err, reason);
    assert.doesNotMatch(out + err, /secret-/);
  }
});

test('a change that some nodes have not confirmed names them', async (t) => {
  const node = await fakeNode(t, () => [202, {}, { name: 'clerk', allow: [], pending: ['n2', 'n3'] }]);
  const words = ['role', 'set', 'clerk', '--read', 'a', '--management', node.address, '-o', 'raw'];
  const { code, out, err } = await runCli(words);
  assert.deepEqual([code, out], [0, 'clerk\tnothing\t\n']);
  assert.match(err, /n2, n3 did not confirm it/);
});

test('a password or token is not sent where others could read it', async (t) => {
  const file = join(temporaryDirectory(t), 'password');
  writeFileSync(file, PASSWORD);
  const login = ['auth', 'login', '--user', 'ann', '--password-file', file, '--http'];
  const refused = await runCli([...login, '10.0.0.1:8080']);
  assert.equal(refused.code, 2, refused.err);
  assert.match(refused.err, /10\.0\.0\.1:8080: pass --tls-ca, .* write http:\/\/10\.0\.0\.1:8080/);
  const withToken = await runCli(['auth', 'status', '--management', 'db.example:8081'], '', { CAIRN_TOKEN: 'secret' });
  assert.deepEqual([withToken.code, /pass --tls-ca/.test(withToken.err)], [2, true], withToken.err);
});

test('cairn node goes without a token that others could read, and asks for TLS if the node needs one', async (t) => {
  let status = 200;
  const node = await fakeNode(t, () => [status, {}, { nodes: [], members: { nodes: [] } }]);
  // This is no loopback address by its name, but it reaches the server on this machine.
  const words = ['node', 'list', '--management', node.address.replace('127.0.0.1', '0.0.0.0')];
  assert.equal((await runCli(words, '', { CAIRN_TOKEN: 'secret' })).code, 0);
  status = 401;
  const { code, err } = await runCli(words, '', { CAIRN_TOKEN: 'secret' });
  assert.deepEqual([code, /pass --tls-ca/.test(err)], [2, true], err);
  assert.deepEqual(node.tokens, [undefined, undefined]);
});

test('an address may lack its port, as behind a proxy', () => {
  const url = nodeUrl({ address: 'https://db.example', port: 'a management port' }, '/livez');
  assert.equal(url.href, 'https://db.example/livez');
});

test('`auth can-i` asks a node that rejects it only once', async (t) => {
  const { address, tokens } = await fakeNode(t, () => [401, {}, { code: 'unauthenticated' }]);
  const { code } = await runCli(['auth', 'can-i', 'admin', '--management', address]);
  assert.deepEqual([code, tokens.length], [5, 1]);
});

async function administrator(server: ServerProcess, dataDir: string): Promise<Shell> {
  const stranger = new Shell(server, dataDir);
  await stranger.done('init', PASSWORD);
  return new Shell(server, dataDir, (await stranger.done('auth login --user admin', PASSWORD)).trim());
}

test('auth enable names the feeds that will pause, and asks only if there are some', async (t) => {
  const dataDir = temporaryDirectory(t);
  const sinks = temporaryDirectory(t);
  const server = await startServer(dataDir, [...SMALL, '--feed-allow', sinks]);
  afterwards(t, () => server.stop('SIGKILL'));
  const create = (shell: Shell, name: string): Promise<string> =>
    shell.done(`feed create ${name} --prefix a/ --to ${join(sinks, name)}`);
  for (const name of ['orders', 'resting']) await create(new Shell(server, dataDir), name);
  const admin = await administrator(server, dataDir);
  await create(admin, 'owned');
  await admin.done('feed pause resting');
  await admin.fails('auth enable', 2, /without a user: orders\. [^]*pass --yes/);
  assert.match(await admin.done('auth status'), /off +yes/);
  assert.match((await admin.run(['auth', 'enable', '--yes'])).err, /without a user: orders\. /);
  assert.match(await admin.done('auth status'), /on +yes/);
  await admin.done('feed resume orders');
  await admin.done('auth disable');
  await admin.done('auth enable');
});

test('a user who is deleted while the new password is typed is not created again', async (t) => {
  const dataDir = temporaryDirectory(t);
  const admin = await administrator(await startNode(t, dataDir), dataDir);
  await admin.done('user set ann --roles admin');
  const pipe = join(dataDir, 'password');
  execFileSync('mkfifo', [pipe]);
  const command = admin.start(['user', 'password', 'ann', '--password-file', pipe]);
  afterwards(t, () => command.kill());
  // The pipe opens when the command has read the user, and waits for the password.
  const typing = await open(pipe, 'w');
  await admin.done('user delete ann');
  await typing.writeFile(ANNS_PASSWORD);
  await typing.close();
  assert.match(await text(command.stderr), /the user "ann" does not exist/);
  assert.doesNotMatch(await admin.done('user list'), /ann/);
});
