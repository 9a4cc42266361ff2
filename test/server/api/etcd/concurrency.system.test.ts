import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GRPC_CODES as CODES } from '../../../../src/ports/grpc.ts';
import { afterwards, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { connect, enableKeyspace } from './etcd-node.ts';

const name = Buffer.from('job');
const QUEUE = { key: Buffer.from('job/'), rangeEnd: Buffer.from('job0'), countOnly: true };

test('calls that wait on the etcd port', async (t) => {
  const directory = temporaryDirectory(t);
  const start = () => startInProcess(directory, ['--partitions', '1', '--etcd-port', '0']);
  let node = await start();
  afterwards(t, () => node.stop());
  const management = `http://127.0.0.1:${node.managementPort}`;
  await enableKeyspace(management);
  let client = await connect(t, `http://127.0.0.1:${node.etcdPort}`);
  const untilKeys = (count: number) =>
    until(`${count} keys exist`, async () => (await client.call('Range', QUEUE)).count === count);
  const grant = async () => (await client.call('LeaseGrant', { TTL: 3600 })).ID;
  await client.call('Lock', { name, lease: await grant() });

  await t.test('are counted at their end, and their wait does not make them slow requests', async () => {
    const call = client.stream('Lock');
    call.send({ name, lease: await grant() });
    await untilKeys(2);
    call.close();
    await untilKeys(1);
    const metrics = await (await fetch(`${management}/metrics`)).text();
    assert.match(metrics, /^cairn_etcd_requests_total\{kind="lock",code="ok"\} 1$/m);
    assert.match(metrics, /^cairn_etcd_aborted_total 1$/m);
    assert.doesNotMatch(await (await fetch(`${management}/api/v1/slow-requests`)).text(), /"lock"/);
  });

  await t.test('count only their message, and not the chunk in which the message has arrived', async () => {
    const call = client.stream('Lock');
    call.send({ name, lease: await grant() });
    await untilKeys(2);
    const { length, bytes } = node.current.queuePool.quotas.find(({ what }) => what.startsWith('Lock'))!;
    assert.ok(length > 0 && bytes <= 16 * length, `${length} calls have ${bytes} bytes`);
    call.close();
    await untilKeys(1);
  });

  await t.test('leave the queue at their deadline', async () => {
    const call = client.call('Campaign', { name, lease: await grant() }, { headers: { 'grpc-timeout': '1m' } });
    await assert.rejects(call, { code: CODES.deadlineExceeded });
    await untilKeys(1);
  });

  await t.test('look like unary calls in the JSON gateway, and leave the queue with their connection', async () => {
    const leaving = new AbortController();
    const post = (path: string, body: object) => {
      const request = { method: 'POST', body: JSON.stringify(body), signal: leaving.signal };
      return fetch(`http://127.0.0.1:${node.etcdPort}/v3/${path}`, request);
    };
    const lease = await grant();
    const elected = await post('election/campaign', { name: btoa('office'), lease: String(lease) });
    const { leader } = (await elected.json()) as { leader: { key: string } };
    assert.equal(atob(leader.key), `office/${lease.toString(16)}`);
    assert.equal((await post('election/resign', { leader })).status, 200);
    assert.match(await (await post('election/leader', { name: btoa('office') })).text(), /election: no leader/);
    const aborted = assert.rejects(post('lock/lock', { name: btoa('job'), lease: String(lease) }), /abort/);
    await untilKeys(2);
    leaving.abort();
    await aborted;
    await untilKeys(1);
  });

  await t.test('have a memory limit that does not apply to other calls', async () => {
    const calls = [];
    // Observe ignores the value, but the value stays in memory with the request.
    const headers = { ':path': '/v3electionpb.Election/Observe' };
    for (let i = 0; i < 64; i++) calls.push(client.stream('Campaign', { headers }));
    for (const call of calls) call.send({ name, value: Buffer.alloc(1 << 20) });
    const { code, message } = await Promise.race(calls.map(({ status }) => status));
    assert.equal(code, CODES.unavailable);
    assert.match(message, /Lock, Campaign and Observe calls is full: .* its limit is 64 MiB/);
    await client.call('Unlock', { key: name });
    for (const call of calls) call.close();
  });

  await t.test('end when the node stops, which deletes the keys of waiters and keeps the lock', async () => {
    const stopped = assert.rejects(client.call('Lock', { name, lease: await grant() }), /server stopped/);
    await untilKeys(2);
    await node.stop();
    node = await start();
    await stopped;
    client = await connect(t, `http://127.0.0.1:${node.etcdPort}`);
    assert.equal((await client.call('Range', QUEUE)).count, 1);
  });
});
