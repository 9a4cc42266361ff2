import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { promisify } from 'node:util';
import {
  makeAuthority,
  makeNodeCertificate,
  makeUserCertificate,
  type KeyAndCertificate,
} from '../../src/cli/commands/admin/make-certificate.ts';
import { AuthError, CairnClient } from '../../src/client/index.ts';
import { GRPC_CODES as CODES } from '../../src/ports/grpc.ts';
import { connect, enableKeyspace } from '../server/api/etcd/etcd-node.ts';
import { base64, callJson } from '../server/api/etcd/gateway-client.ts';
import type { EtcdClient, EtcdStream } from '../../bench/runner/etcd-client.ts';
import { GuardedNode } from '../server/node/guarded-node.ts';
import { CertificateFolder } from './certificate-folder.ts';
import { Cluster } from './cluster-processes.ts';
import { afterwards, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';
import { makeForeignClient } from './public-authority.ts';
import { startServer } from './server-process.ts';

const key = Buffer.from('/ann/1');
const NO_USER = { code: CODES.invalidArgument, message: 'etcdserver: user name is empty' };
const DENIED = { code: CODES.permissionDenied, message: 'etcdserver: permission denied' };
const ALLOW = [{ prefix: '{etcd}/ann/', rights: ['read', 'write'] }];
const SECOND_IN_DAYS = 1 / 86_400;

async function watch(client: EtcdClient, headers: Record<string, string> = {}): Promise<EtcdStream<'Watch'>> {
  const stream = client.stream('Watch', { headers });
  stream.send({ createRequest: { key } });
  const { created, canceled } = await stream.next();
  assert.ok(created && !canceled);
  return stream;
}

test('--etcd-client-ca closes a new cluster, and closes the etcd port even while authentication is off', async (t) => {
  const folder = await CertificateFolder.make(t, '127.0.0.1', ['n1']);
  const [foreign, other] = await Promise.all([makeForeignClient('ann', 'etcd'), makeForeignClient('ann', 'other')]);
  writeFileSync(folder.file('etcd-ca.crt'), foreign.root);
  const [caFile, directory] = [folder.file('ca.crt'), temporaryDirectory(t)];
  const tls = ['--tls-cert', folder.file('node-n1.crt'), '--tls-key', folder.file('node-n1.key'), '--tls-ca', caFile];
  const flags = [...SMALL, ...tls, '--etcd-port', '0', '--etcd-client-ca', folder.file('etcd-ca.crt')];
  const running = await startInProcess(directory, flags);
  afterwards(t, () => running.stop());
  const ca = readFileSync(caFile, 'utf8');
  const client = new CairnClient({ endpoints: [`127.0.0.1:${running.clientPort}`], tls: { ca } });
  afterwards(t, () => client.close());
  await assert.rejects(client.get('{etcd}/ann/1'), AuthError);

  const node = await GuardedNode.guard({ running, directory }, caFile);
  const token = await node.tokenOf('root');
  await enableKeyspace(`https://127.0.0.1:${running.managementPort}`, token, caFile);
  await node.admin('PUT', '', { enabled: false });
  const url = `https://127.0.0.1:${running.etcdPort}`;
  const anonymous = await connect(t, url, { ca });
  for (const name of ['Range', 'Put', 'Watch', 'LeaseKeepAlive'] as const) {
    await assert.rejects(anonymous.call(name, {}), NO_USER);
  }
  assert.match(await callJson(`${url}/v3/kv/range`, { key: base64('/ann/1') }, { ca }), /^400 .*user name is empty/);
  const stranger = await connect(t, url, { ...other, ca });
  await assert.rejects(stranger.call('Range', { key }), { code: CODES.unauthenticated });
  await assert.rejects(anonymous.call('Range', { key }, { headers: { token: 'a' } }), { code: CODES.unauthenticated });

  await anonymous.call('HealthCheck', {});
  await anonymous.call('Put', { key }, { headers: { token } });
  // No user has the certificate's name. As in etcd, that matters only while authentication is on.
  await (await connect(t, url, { ...foreign, ca })).call('Put', { key });
});

test('the etcd port with TLS and users', async (t) => {
  const folder = await CertificateFolder.make(t, '127.0.0.1', ['n1']);
  await folder.run('client', 'ann');
  const file = (name: string): string => folder.file(name);
  const read = (name: string): KeyAndCertificate => ({
    cert: readFileSync(file(`${name}.crt`), 'utf8'),
    key: readFileSync(file(`${name}.key`), 'utf8'),
  });
  const [authority, ann] = [read('ca'), read('client-ann')];
  const [foreign, nameless, next] = await Promise.all([
    makeForeignClient('ann', 'etcd'),
    makeForeignClient('ann', 'company'),
    makeForeignClient('ann', 'next etcd'),
  ]);
  writeFileSync(file('etcd-ca.crt'), foreign.root);
  writeFileSync(file('tls-ca.crt'), authority.cert + nameless.root);
  const tls = ['--tls-cert', file('node-n1.crt'), '--tls-key', file('node-n1.key'), '--tls-ca', file('tls-ca.crt')];
  const flags = [...tls, '--etcd-port', '0', '--etcd-client-ca', file('etcd-ca.crt')];
  const node = await GuardedNode.start(t, flags, file('ca.crt'));
  await node.admin('PUT', 'roles/clerk', { allow: ALLOW });
  await node.admin('PUT', 'users/ann', { roles: ['clerk'] });
  const token = (await node.admin('POST', 'tokens', { user: 'root' }))['token'] as string;
  await enableKeyspace(`https://127.0.0.1:${node.running.managementPort}`, token, file('ca.crt'));
  const url = `https://127.0.0.1:${node.running.etcdPort}`;
  const clientWith = (shown: Partial<KeyAndCertificate>): Promise<EtcdClient> =>
    connect(t, url, { ca: authority.cert, ...shown });
  const anonymous = await clientWith({});

  await t.test('an anonymous client may only check the health and list the members', async () => {
    const names = ['Range', 'Put', 'Txn', 'Watch', 'LeaseKeepAlive', 'LeaseLeases', 'Status'] as const;
    for (const name of names) await assert.rejects(anonymous.call(name, {}), NO_USER);
    await anonymous.call('HealthCheck', {});
    assert.deepEqual((await anonymous.call('MemberList', {})).members[0]!.clientURLs, [url]);
  });

  await t.test('a token names the user', async () => {
    await anonymous.call('Put', { key }, { headers: { token } });
    await anonymous.call('Put', { key }, { headers: { authorization: `Bearer ${token}` } });
    const invalid = { code: CODES.unauthenticated, message: 'etcdserver: invalid auth token' };
    await assert.rejects((await clientWith(ann)).call('Put', { key }, { headers: { token: 'wrong' } }), invalid);
  });

  await t.test('a certificate of Cairn or of --etcd-client-ca gives the rights of its user', async () => {
    for (const shown of [ann, foreign]) {
      const client = await clientWith(shown);
      await client.call('Put', { key });
      await assert.rejects(client.call('Put', { key: Buffer.from('/bob') }), DENIED);
      await assert.rejects(client.call('Range', { key, rangeEnd: Buffer.of(0) }), DENIED);
    }
  });

  await t.test('the JSON gateway takes tokens and certificates, but no certificate for an untrusted page', async () => {
    const put = (name: string, options: object): Promise<string> =>
      callJson(
        `${url}/v3/kv/put`,
        { key: base64(name), value: base64('x'.repeat(100_000)) },
        { ca: authority.cert, ...options },
      );
    assert.match(await put('/ann/1', {}), /^400 .*user name is empty/);
    assert.match(await put('/ann/1', { headers: { authorization: 'wrong' } }), /^401 .*invalid auth token/);
    assert.match(await put('/ann/1', { headers: { authorization: token } }), /^200/);
    assert.match(await put('/ann/1', { headers: { 'grpc-metadata-token': token } }), /^200/);
    assert.match(await put('/ann/1', ann), /^200/);
    assert.match(await put('/bob', ann), /^403 .*permission denied/);
    assert.match(await put('/ann/1', { ...ann, headers: { origin: url } }), /^400 .*user name is empty/);
  });

  await t.test('the JSON gateway logs in, and manages roles', async () => {
    const auth = (path: string, body: object, authorization = ''): Promise<string> =>
      callJson(`${url}/v3/auth/${path}`, body, { ca: authority.cert, headers: { authorization } });
    const login = /"token":"(.+)"/.exec(await auth('authenticate', { name: 'root', password: 'correct horse' }))![1];
    const perm = { permType: 'READWRITE', key: base64('a'), range_end: base64('b') };
    assert.match(await auth('role/add', { name: 'json' }, login), /^200/);
    assert.match(await auth('role/grant', { name: 'json', perm }, login), /^200/);
    assert.ok((await auth('role/get', { role: 'json' }, login)).endsWith(`"perm":[${JSON.stringify(perm)}]}`));
  });

  await t.test('the Common Name of any other certificate names no user', async () => {
    for (const [shown, message] of [
      [nameless, /names no user/],
      [await makeNodeCertificate(authority, 'ann', [], 1), /of node ann/],
      [await makeUserCertificate(await makeAuthority(1), 'ann', 1), /not valid here/],
    ] as const) {
      await assert.rejects((await clientWith(shown)).call('Range', { key }), { code: CODES.unauthenticated, message });
    }
  });

  await t.test('the client port does not trust --etcd-client-ca', async (t) => {
    const endpoints = [`127.0.0.1:${node.running.clientPort}`];
    const client = new CairnClient({ endpoints, tls: { ca: authority.cert, cert: foreign.cert, key: foreign.key } });
    t.after(() => client.close());
    await assert.rejects(client.get('{etcd}/ann/1'), AuthError);
  });

  const skip = spawnSync('etcdctl', ['version']).error !== undefined && 'etcdctl is not installed';
  await t.test('etcdctl works with the certificates of `cairn cert`', { skip }, async () => {
    const login = ['--cacert', file('ca.crt'), '--cert', file('client-ann.crt'), '--key', file('client-ann.key')];
    const options = [...login, '--endpoints', url, '--dial-timeout', '60s', '--command-timeout', '60s'];
    const etcdctl = async (...words: string[]): Promise<string> =>
      (await promisify(execFile)('etcdctl', [...options, ...words])).stdout;
    await etcdctl('put', '/ann/2', 'two');
    assert.equal(await etcdctl('get', '/ann/2'), '/ann/2\ntwo\n');
    assert.match(await etcdctl('endpoint', 'status', '--cluster'), /3\.5\.99/);
    await etcdctl('endpoint', 'health');
    await assert.rejects(etcdctl('get', '/bob'), /Error: etcdserver: permission denied/);
  });

  await t.test('etcdctl finds the members before it logs in with a password', { skip }, async () => {
    const options = ['--cacert', file('ca.crt'), '--user', 'root:correct horse', '--endpoints', url];
    const timeouts = ['--dial-timeout', '60s', '--command-timeout', '60s'];
    const words = [...options, ...timeouts, 'endpoint', 'status', '--cluster'];
    assert.match((await promisify(execFile)('etcdctl', words)).stdout, /3\.5\.99/);
  });

  const noPython = spawnSync('/usr/bin/python3', ['-c', 'import etcd3']).status !== 0 && 'python3-etcd3 is missing';
  await t.test('python-etcd3 logs in over TLS, where it sends its token twice', { skip: noPython }, async () => {
    const program = `import etcd3, sys
etcd = etcd3.client("127.0.0.1", int(sys.argv[1]), ca_cert=sys.argv[2], user="root", password="correct horse")
etcd.put("/python", "yes")
print(etcd.get("/python")[0].decode())`;
    const words = ['-c', program, String(node.running.etcdPort), file('ca.crt')];
    assert.equal((await promisify(execFile)('/usr/bin/python3', words)).stdout, 'yes\n');
  });

  await t.test('a stream without a user ends when authentication is turned on', async () => {
    await node.admin('PUT', '', { enabled: false });
    const client = await clientWith(foreign);
    const keepAlive = client.stream('LeaseKeepAlive');
    const watching = await watch(client);
    await node.admin('PUT', '', { enabled: true });
    for (const stream of [keepAlive, watching]) assert.match((await stream.status).message, /was turned on/);
  });

  await t.test('a watch is cancelled when its right is withdrawn', async () => {
    const stream = await watch(await clientWith(ann));
    await node.admin('PUT', 'users/ann', { roles: [] });
    await anonymous.call('Put', { key }, { headers: { token } });
    assert.match((await stream.next()).cancelReason, /permission denied/);
    await node.admin('PUT', 'users/ann', { roles: ['clerk'] });
  });

  await t.test('a lock needs rights to its keys, and a waiter who loses these rights leaves the queue', async () => {
    const client = await clientWith(ann);
    for (const method of ['Lock', 'Unlock', 'Campaign', 'Leader', 'Observe'] as const) {
      await assert.rejects(client.call(method, { name: Buffer.from('/bob'), key: Buffer.from('/bob/1') }), DENIED);
    }
    const name = Buffer.from('/ann/lock');
    const queue = { key: name, rangeEnd: Buffer.from('/ann/lock0') };
    const length = async (): Promise<number> => (await anonymous.call('Range', queue, { headers: { token } })).count;
    await client.call('Lock', { name });
    const rejected = assert.rejects(client.call('Lock', { name }), DENIED);
    await until('the second call waits', async () => (await length()) === 2);
    await node.admin('PUT', 'users/ann', { roles: [] });
    await rejected;
    await until('the second call has left', async () => (await length()) === 1);
    await node.admin('PUT', 'users/ann', { roles: ['clerk'] });
  });

  await t.test('a stream ends when its certificate expires, and renewed files are used', async () => {
    const client = await clientWith(await makeUserCertificate(authority, 'ann', 2 * SECOND_IN_DAYS));
    await folder.run('renew', 'node-n1');
    writeFileSync(file('etcd-ca.crt'), next.root);
    await assert.rejects(client.stream('LeaseKeepAlive').next(), { code: CODES.unauthenticated, message: /expired/i });
    const { serialNumber } = new X509Certificate(read('node-n1').cert);
    await until('both files are in use', async () => {
      const renewed = await clientWith(next);
      const isRenewed = (renewed.session.socket as TLSSocket).getPeerCertificate().serialNumber === serialNumber;
      return isRenewed && (await renewed.call('Range', { key }).catch(() => null)) !== null;
    });
    await assert.rejects((await clientWith(foreign)).call('Range', { key }), /not valid here/);
  });

  await t.test('a rate limit rejects calls, and only delays the requests of a stream', async () => {
    await node.admin('PUT', 'roles/clerk', { allow: ALLOW, rateLimit: '5/s' });
    const client = await clientWith(ann);
    const calls = Array.from({ length: 100 }, () => client.call('Range', { key }));
    const tooMany = { code: CODES.resourceExhausted, message: 'etcdserver: too many requests' };
    await assert.rejects(Promise.all(calls), tooMany);
    await watch(client);
  });
});

test('the etcd port of a node that has lost its cluster lists the members, and honours hasleader', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { started: [], partitions: 1 });
  afterwards(t, () => cluster.stopAll());
  await Promise.all(
    cluster.names.map((name) => cluster.startNode(name, name === 'n3' ? {} : { CAIRN_ETCD_PORT: '0' })),
  );
  await cluster.whole();
  await enableKeyspace(`http://${cluster.host}:${cluster.servers.get('n1')!.managementPort}`);
  const urls = ['n1', 'n2'].map((name) => /"etcd":"(.+?)"/.exec(cluster.servers.get(name)!.lines.join())![1]!);
  const client = await connect(t, urls[0]!);
  // A node that is cut off sends GOAWAY from time to time. A gRPC client then repeats its call on a new connection.
  const call: EtcdClient['call'] = async (...request) => {
    try {
      return await (await connect(t, urls[0]!)).call(...request);
    } catch (error) {
      if (/REFUSED_STREAM|the connection is closed/.test(String(error))) return call(...request);
      throw error;
    }
  };
  const listed = async (): Promise<string[]> =>
    (await call('MemberList', {})).members.flatMap(({ clientURLs }) => clientURLs);
  assert.deepEqual(await listed(), urls);
  const headers = { hasleader: 'true' };
  const [patient, impatient] = [await watch(client), await watch(client, headers)];

  await Promise.all(['n2', 'n3'].map((name) => cluster.stopNode(name, 'SIGKILL')));
  const noLeader = { code: CODES.unavailable, message: 'etcdserver: no leader' };
  await assert.rejects(impatient.next(), noLeader);
  await assert.rejects(call('Put', { key }, { headers }), noLeader);
  assert.deepEqual(await listed(), urls);
  assert.equal((await call('Status', {})).leader, 0n);
  assert.ok(!patient.raw.closed);
  const metadata = { agent: false, headers: { 'grpc-metadata-hasleader': 'true' } };
  const get = { agent: false, method: 'GET' };
  assert.match(await callJson(`${urls[0]}/v3/kv/put`, {}, metadata), /^503 .*no leader/);
  assert.match(await callJson(`${urls[0]}/health`, '', get), /^503 \{"health":"false"/);
  assert.match(await callJson(`${urls[0]}/health?serializable=true`, '', get), /^200/);
});

test('a node loads node:http2 and the code of the etcd port only if it has that port', async (t) => {
  const preload = join(temporaryDirectory(t), 'scripts.cjs');
  const listScripts = `
    if (require('node:worker_threads').isMainThread) process.on('exit', () => {
      const session = new (require('node:inspector').Session)();
      session.connect();
      session.on('Debugger.scriptParsed', ({ params: { url } }) => /http2|grpc|etcd/.test(url) && console.error(url));
      session.post('Debugger.enable');
    });`;
  writeFileSync(preload, listScripts);
  for (const flags of [[], ['--etcd-port', '0']]) {
    const environment = { NODE_OPTIONS: `--require ${preload}` };
    const server = await startServer(temporaryDirectory(t), ['--partitions', '1', ...flags], environment);
    await server.stop('SIGTERM');
    for (const name of ['node:internal/http2/core', 'node-grpc', 'etcd-server']) {
      assert.equal(server.errorOutput().includes(name), flags.length > 0, name);
    }
  }
});
