import assert from 'node:assert/strict';
import { copyFileSync, cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { localPort } from '../../bench/runner/loopback.ts';
import { CertificateFolder } from '../integration/certificate-folder.ts';
import { afterwards, temporaryDirectory } from '../integration/data-directory.ts';
import { call, keepAliveAgent, member } from '../integration/http-call.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { BusyClients } from './busy-clients.ts';
import { DeployedCluster, NODES } from './deployed-cluster.ts';
import { startLoadBalancer } from './load-balancer.ts';
import { restartUnderLoad } from './rolling-restart.ts';
import { missing, startTool } from './tool.ts';

const CLIENTS = 8;
const ADMIN = { user: 'admin', password: 'correct horse' };

test('what deploy/ has for nodes with TLS and users', async (t) => {
  const directory = temporaryDirectory(t);
  const certificates = await CertificateFolder.make(t, '', []);
  const settings = { CAIRN_SHUTDOWN_NOTICE: '3s', CAIRN_PARTITIONS: '16' };
  const cluster = await DeployedCluster.start(t, directory, settings, certificates);
  const agent = certificates.agent();
  afterwards(t, () => agent.destroy());
  let token = readFileSync(join(cluster.directoryOf('n1'), 'admin-token'), 'utf8').trim();
  /** Resolves with a member of the answer. */
  const manage = async (method: string, path: string, body: object, name: string): Promise<string> => {
    const { host, http, management } = cluster.ports.get('n1')!;
    const port = path === '/login' ? http : management;
    const answer = await call(agent, port, method, `/api/v1/auth${path}`, JSON.stringify(body), host, token);
    assert.ok(answer.status === 200 || answer.status === 202, answer.body);
    return String(member(answer.body, name));
  };
  await manage('POST', '/init', ADMIN, 'name');
  token = await manage('POST', '/login', ADMIN, 'token');

  await t.test('a rolling restart behind haproxy-tls.cfg fails no request', { skip: missing('haproxy') }, async (u) => {
    const port = await startLoadBalancer(u, 'haproxy', cluster.ports, directory, certificates);
    await manage('PUT', '', { enabled: true }, 'enabled');
    assert.equal((await call(agent, port, 'GET', '/api/v1/kv/none')).status, 401);
    const clients = new BusyClients(port, CLIENTS, certificates.agent(), token);
    u.after(() => clients.stop());
    await restartUnderLoad(cluster, clients);
  });

  await t.test('Prometheus reads the metrics with a token', { skip: missing('prometheus') }, async (u) => {
    await manage('PUT', '', { enabled: true }, 'enabled');
    await manage('PUT', '/roles/metrics', { allow: [{ cluster: ['metrics'] }] }, 'name');
    await manage('PUT', '/users/prometheus', { roles: ['metrics'] }, 'name');
    const folder = join(directory, 'prometheus');
    cpSync(join(projectRoot(), 'deploy/prometheus'), folder, { recursive: true });
    writeFileSync(join(folder, 'token'), await manage('POST', '/tokens', { user: 'prometheus' }, 'token'));
    copyFileSync(certificates.file('ca.crt'), join(folder, 'ca.crt'));
    const file = join(folder, 'prometheus.yml');
    let config = readFileSync(file, 'utf8').replaceAll('10s', '1s');
    config = config.replace(/# (scheme|tls_config|authorization):/g, '$1:');
    for (const [name, { host, management }] of cluster.ports) {
      config = config.replace(`${name}:8081`, `${host}:${management}`);
    }
    writeFileSync(file, config);
    const port = await localPort();
    const plain = keepAliveAgent();
    afterwards(u, () => plain.destroy());
    const areUp = async (): Promise<boolean> => {
      const { body } = await call(plain, port, 'GET', '/api/v1/query?query=sum(up)');
      return body.includes(`"${NODES.length}"]`);
    };
    const flags = [`--config.file=${file}`, `--storage.tsdb.path=${folder}/tsdb`];
    await startTool(u, 'prometheus', [...flags, `--web.listen-address=127.0.0.1:${port}`], areUp);
  });
});
