import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import type { CallOptions, EtcdClient, GrpcError, MethodName, RequestOf } from '../../../bench/runner/etcd-client.ts';
import { Authenticator } from '../../../src/database/access/authenticator.ts';
import { GRPC_CODES } from '../../../src/ports/grpc.ts';
import { runCli } from '../../cli/run-cli.ts';
import { Cluster } from '../../integration/cluster-processes.ts';
import { afterwards, SMALL, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { member } from '../../integration/http-call.ts';
import { startInProcess } from '../../integration/node-in-process.ts';
import { connect, enableKeyspace } from '../../server/api/etcd/etcd-node.ts';
import { callJson } from '../../server/api/etcd/gateway-client.ts';
import { GuardedNode } from '../../server/node/guarded-node.ts';
import { missing } from '../tool.ts';
import { bytes } from './random-requests.ts';
import { shown } from './store-pair.ts';
import { startEtcd } from './start-etcd.ts';

const password = 'correct horse';
const [READ, WRITE, READWRITE] = [0, 1, 2];

async function logIn(client: EtcdClient, name: string): Promise<CallOptions> {
  return { headers: { token: (await client.call('Authenticate', { name, password })).token } };
}

async function init(dataDir: string, management: string): Promise<void> {
  const file = join(dataDir, 'password');
  writeFileSync(file, password);
  const flags = ['--data-dir', dataDir, '--management', management, '--password-file', file];
  const { code, err } = await runCli(['init', '--user', 'root', ...flags]);
  assert.equal(code, 0, err);
}

/** Returns the outcome of each call. Authentication is on, and the user root has the role root. */
async function manageUsers(client: EtcdClient): Promise<string[]> {
  const outcomes: string[] = [];
  const root = await logIn(client, 'root');
  const call = async <Name extends MethodName>(name: Name, request: RequestOf<Name>, user = root): Promise<void> => {
    const outcome = await client.call(name, request, user).then(
      (response) => ({ ...response, header: null, kvs: null }),
      (error: unknown) => error as GrpcError,
    );
    outcomes.push(`${name} ${shown(request)}: ${shown(outcome)}`);
  };
  for (const name of ['ann', 'ann', '']) await call('UserAdd', { name, password });
  await call('UserAdd', { name: 'certified', options: { noPassword: true } });
  for (const name of ['app', 'app', 'other', 'root', '']) await call('RoleAdd', { name });
  for (const role of ['other', 'app', 'app', 'absent']) await call('UserGrantRole', { user: 'ann', role });
  await call('UserGrantRole', { user: 'absent', role: 'app' });
  for (const [permType, key, end] of [
    [READ, 'k', ''],
    [WRITE, 'k', ''],
    [READWRITE, '/app/', '/app0'],
    [READ, 'b', 'e'],
    [READWRITE, 'p\xff%', ''],
    [READWRITE, 'x', '\0'],
  ] as const) {
    await call('RoleGrantPermission', { name: 'app', perm: { permType, key: bytes(key), rangeEnd: bytes(end) } });
  }
  await call('RoleGrantPermission', { name: 'absent', perm: { key: bytes('k') } });
  for (const name of ['ann', 'absent']) await call('Authenticate', { name, password: 'wrong' }, {});

  const ann = await logIn(client, 'ann');
  for (const user of [root, ann, {}]) {
    for (const key of ['/app/1', '/app0', 'b', 'e', 'k', 'p\xff%', 'p\xff', '\xff']) {
      await call('Put', { key: bytes(key) }, user);
      await call('Range', { key: bytes(key) }, user);
    }
    for (const end of ['e', 'f', '\0']) await call('Range', { key: bytes('c'), rangeEnd: bytes(end) }, user);
    for (const name of ['ann', 'root', 'absent']) await call('UserGet', { name }, user);
    for (const role of ['app', 'absent']) await call('RoleGet', { role }, user);
    for (const name of ['UserList', 'RoleList', 'AuthEnable'] as const) await call(name, {}, user);
  }
  for (const user of [ann, {}, { headers: { token: 'wrong' } }]) {
    await call('UserAdd', { name: 'ben', password }, user);
    await call('UserGrantRole', { user: 'ann', role: 'root' }, user);
    await call('UserChangePassword', { name: 'ann', password }, user);
    await call('RoleGrantPermission', { name: 'app', perm: { key: bytes('q') } }, user);
    await call('AuthDisable', {}, user);
  }

  for (const end of ['d', 'e', 'e']) {
    await call('RoleRevokePermission', { role: 'app', key: bytes('b'), rangeEnd: bytes(end) });
  }
  await call('Range', { key: bytes('b') }, ann);
  for (const name of ['ann', 'ann', 'absent']) await call('UserRevokeRole', { name, role: 'other' });
  await call('UserRevokeRole', { name: 'root', role: 'root' });
  for (const role of ['app', 'app', 'root']) await call('RoleDelete', { role });
  await call('UserGet', { name: 'ann' });
  for (const name of ['ann', 'absent']) await call('UserChangePassword', { name, password: 'battery staple' });
  await call('UserGet', { name: 'ann' }, ann);
  for (const name of ['ann', 'ann', 'root']) await call('UserDelete', { name });
  await call('UserList', {});
  return outcomes;
}

test('the service Auth responds as etcd does', { skip: missing('etcd') }, async (t) => {
  const [url, node] = await Promise.all([startEtcd(t), GuardedNode.start(t, ['--etcd-port', '0'])]);
  const etcd = await connect(t, url);
  await etcd.call('UserAdd', { name: 'root', password });
  for (const name of ['admin', 'root']) await etcd.call('RoleAdd', { name });
  await etcd.call('UserGrantRole', { user: 'root', role: 'root' });
  await etcd.call('AuthEnable', {});

  const cairn = await connect(t, `http://127.0.0.1:${node.running.etcdPort}`);
  const root = await logIn(cairn, 'root');
  await enableKeyspace(`http://127.0.0.1:${node.running.managementPort}`, root.headers!['token']);
  await assert.rejects(
    cairn.call('UserRevokeRole', { name: 'root', role: 'admin' }, root),
    /would remove the last administrator/,
  );
  await cairn.call('UserGrantRole', { user: 'root', role: 'root' }, root);
  await cairn.call('UserRevokeRole', { name: 'root', role: 'admin' }, root);
  assert.ok((await cairn.call('AuthStatus', {}, root)).enabled);

  const [found, expected] = await Promise.all([manageUsers(cairn), manageUsers(etcd)]);
  assert.deepEqual(found, expected);
  t.diagnostic(`compared ${found.length} calls`);
});

test('etcdctl secures a cluster', { skip: missing('etcdctl') }, async (t) => {
  const [dataDir, auditLog] = [temporaryDirectory(t), join(temporaryDirectory(t), 'audit')];
  const node = await startInProcess(dataDir, [
    ...SMALL,
    '--partitions',
    '1',
    '--etcd-port',
    '0',
    '--audit-log',
    auditLog,
  ]);
  afterwards(t, () => node.stop());
  const [url, management] = [`http://127.0.0.1:${node.etcdPort}`, `127.0.0.1:${node.managementPort}`];
  await enableKeyspace(`http://${management}`);
  const client = await connect(t, url);
  const argumentsOf = (user: string, command: string): string[] => [
    ...['--endpoints', url, '--dial-timeout', '60s', '--command-timeout', '60s'],
    ...(user === '' ? [] : ['--user', `${user}:${password}`]),
    ...command.split(' ').map((word) => word.replace('PASSWORD', password)),
  ];
  const etcdctl = async (user: string, command: string): Promise<string> =>
    (await promisify(execFile)('etcdctl', argumentsOf(user, command))).stdout;

  await t.test('each step of the usual recipe names `cairn init` until a user exists', async () => {
    for (const command of ['user add root:PASSWORD', 'role add root', 'user grant-role root root', 'auth enable']) {
      await assert.rejects(etcdctl('', command), /cairn init --user root/);
    }
    await etcdctl('root', 'put /app/1 one');
  });

  await t.test('only an administrator manages users, even while authentication is off', async () => {
    await init(dataDir, management);
    for (const command of [
      'role add root',
      'user grant-role root root',
      'role add app',
      'role grant-permission app readwrite /app/ --prefix',
      'user add ann:PASSWORD',
      'user grant-role ann app',
      'auth disable',
    ]) {
      await etcdctl('root', command);
    }
    await assert.rejects(client.call('RoleAdd', { name: 'mine' }), /user name is empty/);
    await assert.rejects(logIn(client, 'ann'), /authentication is not enabled/);
    await etcdctl('root', 'auth enable');
  });

  await t.test('all ports then require a user', async () => {
    assert.equal(await etcdctl('ann', 'get /app/1'), '/app/1\none\n');
    await assert.rejects(etcdctl('ann', 'get /other'), /permission denied/);
    await assert.rejects(etcdctl('', 'get /app/1'), /user name is empty/);
    assert.equal((await fetch(`http://127.0.0.1:${node.httpPort}/api/v1/kv/a`)).status, 401);
    await assert.rejects(etcdctl('root', 'auth disable'), /cairn auth disable/);
    const changing = client.call('UserChangePassword', { name: 'root', password }, await logIn(client, 'root'));
    await assert.rejects(changing, /cairn user password root/);
  });

  await t.test('the JSON gateway logs in and grants permissions', async () => {
    const login = await callJson(`${url}/v3/auth/authenticate`, { name: 'root', password });
    const root = { headers: { authorization: member(login.slice('200 '.length), 'token') as string } };
    const perm = { permType: 'WRITE', key: 'YQ==', range_end: 'Yw==' };
    assert.match(await callJson(`${url}/v3/auth/role/grant`, { name: 'app', perm }), /^400 /);
    assert.match(await callJson(`${url}/v3/auth/role/grant`, { name: 'app', perm }, root), /^200 /);
    assert.ok((await callJson(`${url}/v3/auth/role/get`, { role: 'app' }, root)).includes(JSON.stringify(perm)));
  });

  await t.test('a JSON keep-alive without a token fails with an error that Patroni retries', async () => {
    const { ID } = await client.call('LeaseGrant', { TTL: 600 }, await logIn(client, 'ann'));
    const response = await callJson(`${url}/v3/lease/keepalive`, { ID: String(ID) });
    assert.match(response, /^503 .*"grpc_code":14,.*log in and retry/);
    await assert.rejects(client.call('LeaseKeepAlive', { ID }), /user name is empty/);
  });

  await t.test('a watch and a lease outlive their login', async (t) => {
    const root = await logIn(client, 'root');
    const { header, ID } = await client.call('LeaseGrant', { TTL: 600 }, root);
    const watching = spawn('etcdctl', argumentsOf('ann', `watch /app/2 --rev ${header.revision}`));
    t.after(() => watching.kill());
    let output = '';
    watching.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
    const putAndSee = async (value: string): Promise<void> => {
      await client.call('Put', { key: bytes('/app/2'), value: bytes(value) }, root);
      await until(`the watch shows ${value}`, async () => output.includes(value));
    };
    await putAndSee('before');

    const signing = t.mock.method(Authenticator.prototype, 'tokenFor');
    const stream = client.stream('LeaseKeepAlive', await logIn(client, 'ann'));
    stream.send({ ID });
    await stream.next();
    const { this: signer, arguments: claims } = signing.mock.calls[0]!;
    const expiredFor = (ms: number): CallOptions => ({
      headers: { token: (signer as Authenticator).tokenFor('ann', 'l-expired', Date.now() - ms, claims[3]) },
    });
    const invalid = { code: GRPC_CODES.unauthenticated };
    await client.call('LeaseKeepAlive', { ID }, expiredFor(20_000));
    await assert.rejects(client.call('Watch', {}, expiredFor(20_000)), invalid);
    await assert.rejects(client.call('LeaseKeepAlive', { ID }, expiredFor(120_000)), invalid);

    // Setting a password ends all logins of its user.
    await client.call('UserChangePassword', { name: 'ann', password }, root);
    await assert.rejects(stream.next(), { code: GRPC_CODES.unavailable });
    await assert.rejects(client.call('LeaseKeepAlive', { ID }, expiredFor(20_000)), invalid);
    await putAndSee('after');
  });

  await t.test('wrong passwords are throttled, and the audit log has no password', async () => {
    const guesses = Array.from({ length: 8 }, () => logIn(client, password).then(() => '', String));
    assert.match((await Promise.all(guesses)).join(), /authentication failed.*too many wrong passwords/);
    await until('the log is written', async () => readFileSync(auditLog, 'utf8').includes('rate_limited'));
    const log = readFileSync(auditLog, 'utf8');
    assert.match(log, /"user set".*"name":"ann"/);
    assert.match(log, /"user":"ann".*"etcd authenticate"/);
    assert.doesNotMatch(log, new RegExp(`${password}|argon2`));
  });
});

test('concurrent grants through different nodes are all kept', async (t) => {
  const directory = temporaryDirectory(t);
  const cluster = await Cluster.start(directory, { partitions: 1, environment: { CAIRN_ETCD_PORT: '0' } });
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  await init(join(directory, 'n1'), `${cluster.host}:${cluster.servers.get('n1')!.managementPort}`);
  const announcements = [...cluster.servers.values()].map(({ lines }) =>
    lines.find((line) => line.includes('"listening"'))!,
  );
  const clients = await Promise.all(announcements.map((line) => connect(t, member(line, 'etcd') as string)));
  const root = await logIn(clients[0]!, 'root');
  await clients[0]!.call('RoleAdd', { name: 'app' }, root);
  const keys = Array.from({ length: 12 }, (_, i) => `key ${i}`).sort();
  await Promise.all(
    keys.map((key, i) => clients[i % 3]!.call('RoleGrantPermission', { name: 'app', perm: { key: bytes(key) } }, root)),
  );
  const { perm } = await clients[1]!.call('RoleGet', { role: 'app' }, root);
  assert.deepEqual(
    perm.map(({ key }) => Buffer.from(key).toString()),
    keys,
  );
});
