import assert from 'node:assert/strict';
import { test } from 'node:test';
import { localPort } from '../../bench/runner/loopback.ts';
import { temporaryDirectory, until } from '../integration/data-directory.ts';
import { bytes, RawClient } from '../server/api/binary/harness.ts';
import { connect, enableKeyspace } from '../server/api/etcd/etcd-node.ts';
import { callJson } from '../server/api/etcd/gateway-client.ts';
import { DeployedCluster } from './deployed-cluster.ts';
import { startPrometheus } from './prometheus.ts';
import { missing } from './tool.ts';

test('the error alerts in a real Prometheus', { skip: missing('prometheus') }, async (t) => {
  const cluster = await DeployedCluster.start(t, temporaryDirectory(t), { CAIRN_REQUEST_TIMEOUT: '3s' });
  const etcdPort = await localPort();
  await cluster.stopNode('n1', 'SIGTERM');
  await cluster.startNode('n1', { CAIRN_ETCD_PORT: String(etcdPort) });
  const { host, ...ports } = cluster.ports.get('n1')!;
  const urlOf = (port: number): string => `http://${host}:${port}`;
  await enableKeyspace(urlOf(ports.management));
  const select = await startPrometheus(t, cluster);

  /** Each request but the lock counts as a success. Each has a mistake of the client: an empty key, or an unknown lease. */
  const sendRequests = async (): Promise<void> => {
    // A node without a majority asks its connections to leave, with notices under the id 0.
    const etcd = await connect(t, urlOf(etcdPort));
    const client = await RawClient.open(t, ports.client, '', host);
    const nextResponse = async (): ReturnType<RawClient['next']> => {
      const response = await client.next();
      return response?.id === 0 ? nextResponse() : response;
    };
    client.send({ id: 2, batch: { operations: ['', 'a'].map((key) => ({ delete: { key: bytes(key) } })) } });
    const headers = { 'content-type': 'application/json' };
    const [overHttp, binary] = await Promise.all([
      callJson(`${urlOf(ports.http)}/api/v1/kv/batch`, { '': 1, b: 2 }, { headers }),
      nextResponse(),
      callJson(`${urlOf(etcdPort)}/v3/lease/keepalive`, { ID: 1 }),
      assert.rejects(etcd.call('Lock', { name: bytes('lock'), lease: 1n })),
    ]);
    // One key is a mistake of the client. The status is 409 if other keys fail too.
    assert.match(overHttp, /^(422|409)/);
    assert.equal(binary!.body, 'batch');
  };
  const sendUntil = (expression: string): Promise<void> =>
    until(expression, async () => {
      await sendRequests();
      return (await select(expression)).length > 0;
    });

  await t.test('ignore mistakes of clients and planned restarts', async () => {
    for (const name of ['n2', 'n3'] as const) {
      const restarted = `changes(process_start_time_seconds{instance=~".*:${cluster.ports.get(name)!.management}"}[5m]) > 0`;
      await Promise.all([sendUntil(restarted), cluster.stopNode(name, 'SIGTERM').then(() => cluster.startNode(name))]);
    }
    assert.doesNotMatch(await cluster.metrics('n1'), /^cairn_partial_failures_total/m);
    assert.deepEqual(await select('ALERTS{alertname=~".*Errors"}'), []);
  });

  await t.test('fire when batches and streams fail for lack of a majority', async () => {
    await Promise.all([cluster.stopNode('n2', 'SIGKILL'), cluster.stopNode('n3', 'SIGKILL')]);
    await sendUntil('count(ALERTS{alertname=~".*Errors",alertstate="firing"}) == 3');
    const kinds = await select('count by (protocol, kind) (cairn_partial_failures_total)');
    assert.deepEqual(kinds.map((labels) => `${labels['protocol']} ${labels['kind']}`).sort(), [
      'etcd lease_keep_alive',
      'http batch',
      'tcp batch',
    ]);
    // A lock is counted at its end, so its error is its outcome.
    await sendUntil('cairn_etcd_requests_total{kind="lock",code=~"unavailable|deadline_exceeded"}');
    assert.deepEqual(await select('cairn_etcd_requests_total{kind!="lock",code!="ok"}'), []);
  });
});
