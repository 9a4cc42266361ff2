// A real kube-apiserver stores its objects in three nodes. The setup is that of docs/guides/etcd.md: TLS, users, and a
// client certificate.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { KubeApiserver } from '../../../bench/runner/kube-apiserver.ts';
import { Loopback } from '../../../bench/runner/loopback.ts';
import { CertificateFolder } from '../../integration/certificate-folder.ts';
import { Cluster, NODES } from '../../integration/cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { call, member } from '../../integration/http-call.ts';
import { missing } from '../tool.ts';
import { checkPreflight } from './kubeadm.ts';
import { ResourceLoad } from './kubernetes-load.ts';

const ADMIN = { user: 'admin', password: 'correct horse' };
const skip = missing('kube-apiserver');

/** Turns authentication on, adds the user `kubernetes`, and enables the keyspace. */
async function setUp(cluster: Cluster): Promise<void> {
  const { httpPort, managementPort } = cluster.servers.get('n1')!;
  let token = readFileSync(join(cluster.directory('n1'), 'admin-token'), 'utf8').trim();
  const send = async (method: string, path: string, body: object, port = managementPort): Promise<string> => {
    const { secureAgent, host } = cluster;
    const response = await call(secureAgent!, port, method, `/api/v1/${path}`, JSON.stringify(body), host, token);
    assert.equal(response.status, 200, `${path}: ${response.body}`);
    return response.body;
  };
  await send('POST', 'auth/init', ADMIN);
  token = member(await send('POST', 'auth/login', ADMIN, httpPort), 'token') as string;
  await send('PUT', 'auth', { enabled: true });
  await send('PUT', 'auth/roles/etcd', { allow: [{ prefix: '{etcd}', rights: ['read', 'write'] }] });
  await send('PUT', 'auth/users/kubernetes', { roles: ['etcd'] });
  await send('POST', 'etcd/enable', {});
}

test('kube-apiserver loses no object and no event while each node is killed and restarted', { skip }, async (t) => {
  const folder = temporaryDirectory(t);
  const cluster = await Cluster.start(folder, { started: [], partitions: 4 });
  afterwards(t, () => cluster.stopAll());
  const certificates = await CertificateFolder.make(t, cluster.host);
  await certificates.run('client', 'kubernetes');
  cluster.secureAgent = certificates.agent();
  const firstPort = await (await Loopback.claim(cluster.host)).port(NODES.length);
  const etcdPort = (name: string): string => String(firstPort + NODES.indexOf(name));
  const start = async (name: string): Promise<void> => {
    await cluster.startNode(name, { ...certificates.of(name), CAIRN_ETCD_PORT: etcdPort(name) });
    const { lines } = cluster.servers.get(name)!;
    await until(`${name} is ready`, () => lines.some((line) => line.includes('"msg":"ready"')));
  };
  await Promise.all(NODES.map(start));
  await cluster.whole();
  await setUp(cluster);

  const store = {
    endpoints: NODES.map((name) => `https://${cluster.host}:${etcdPort(name)}`),
    tls: {
      ca: certificates.file('ca.crt'),
      cert: certificates.file('client-kubernetes.crt'),
      key: certificates.file('client-kubernetes.key'),
    },
  };
  await t.test('kubeadm accepts the cluster as its external etcd', { skip: missing('kubeadm') }, () =>
    checkPreflight(folder, store),
  );
  const server = await KubeApiserver.start(folder, { ...store, uncached: ['secrets'] });
  process.once('exit', () => void server.stop());
  afterwards(t, () => server.stop());
  const [cached, uncached] = [
    await ResourceLoad.start(server, 'configmaps'),
    await ResourceLoad.start(server, 'secrets'),
  ];
  const advance = (): Promise<unknown> => Promise.all([cached.advance(), uncached.advance()]);

  await advance();
  for (const name of NODES) {
    await cluster.stopNode(name, 'SIGKILL');
    await advance();
    await start(name);
    await advance();
  }
  await Promise.all([cached.finish(), uncached.finish()]);

  assert.equal(uncached.relistedAt, 0, 'the store could not resume a watch');
  // After a long election, the apiserver rebuilds its cache and makes its watchers list again, as it does with etcd.
  if (cached.relistedAt > 0) t.diagnostic('the watch cache was rebuilt, so only its later events must be complete');
  t.diagnostic(`${cached.checkEvents()} events with the watch cache, and ${uncached.checkEvents()} without it`);

  await Promise.all(NODES.map((name) => cluster.stopNode(name, 'SIGKILL')));
  await Promise.all(NODES.map(start));
  await Promise.all([cached.checkObjects(), uncached.checkObjects()]);
});
