import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { encodeEtcd } from '../../../../src/encoding/codec/etcd-protocol.ts';
import { withPrefix } from '../../../../src/platform/grpc/framing.ts';
import { GRPC_CODES as CODES } from '../../../../src/ports/grpc.ts';
import { grpcFailureOf } from '../../../../src/server/api/etcd/failures.ts';
import { ETCD_WRITE } from '../../../../src/server/api/operations/etcd-write.ts';
import { configWarnings, loadConfig } from '../../../../src/server/config/load.ts';
import { afterwards, SMALL, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { connect, enableKeyspace } from './etcd-node.ts';

const key = Buffer.from('/a');
const value = Buffer.from('a secret');

/** All frames of a connection. A client of `node:http2` cannot send them in one write. */
function cancelledPut(message: Uint8Array): Buffer {
  const types = { data: 0, headers: 1, reset: 3, settings: 4 };
  const endOfHeaders = 4;
  const frame = (type: number, flags: number, stream: number, payload: Buffer): Buffer =>
    Buffer.of(0, 0, payload.length, type, flags, 0, 0, 0, stream, ...payload);
  const literal = (text: string): string => String.fromCharCode(text.length) + text;
  const headers = Object.entries({
    ':method': 'POST',
    ':scheme': 'http',
    ':authority': 'node',
    ':path': '/etcdserverpb.KV/Put',
    'content-type': 'application/grpc',
  }).map(([name, text]) => `\0${literal(name)}${literal(text)}`);
  return Buffer.concat([
    frame(types.settings, 0, 0, Buffer.of()),
    frame(types.headers, endOfHeaders, 1, Buffer.from(headers.join(''))),
    frame(types.data, 0, 1, withPrefix(message)),
    frame(types.reset, 0, 1, Buffer.of(0, 0, 0, 8)),
  ]);
}

test('the etcd port of a node', async (t) => {
  const auditFile = join(temporaryDirectory(t), 'audit.log');
  const flags = [...SMALL, '--partitions', '1', '--etcd-port', '0', '--audit-log', auditFile];
  const node = await startInProcess(temporaryDirectory(t), flags);
  let stopping: Promise<void> | null = null;
  afterwards(t, () => stopping ?? node.stop());
  const [url, management] = [`http://127.0.0.1:${node.etcdPort}`, `http://127.0.0.1:${node.managementPort}`];
  const client = await connect(t, url);

  await t.test('names the command that enables the keyspace, with a code that clients do not retry', async () => {
    const refusal = { code: CODES.failedPrecondition, message: /cairn etcd enable/ };
    for (const name of ['Put', 'Range', 'Status', 'MemberList', 'LeaseGrant', 'LeaseKeepAlive'] as const) {
      await assert.rejects(client.call(name, { key }), refusal);
    }
    await assert.rejects(client.call('Watch', { createRequest: { key } }), refusal);
  });
  await enableKeyspace(management);

  await t.test('serves KV, and completes each header', async () => {
    const { header } = await client.call('Put', { key, value });
    assert.ok(header.clusterId! > 0n && header.memberId! > 0n && header.raftTerm! > 0);
    const { kvs } = await client.call('Range', { key }, { headers: { hasleader: 'true' } });
    assert.deepEqual([kvs[0]!.value, kvs[0]!.modRevision], [value, header.revision]);
    assert.ok((await client.call('Txn', { success: [{ requestPut: { key, value } }] })).succeeded);
    const deletion = await client.call('DeleteRange', { key });
    assert.equal(deletion.deleted, 1);
    await client.call('Compact', { revision: deletion.header.revision });
    const compacted = { code: CODES.outOfRange, message: 'etcdserver: mvcc: required revision has been compacted' };
    await assert.rejects(client.call('Range', { key, revision: header.revision }), compacted);
  });

  await t.test('accepts a request of 1.5 MiB, and rejects a larger request with the text of etcd', async () => {
    const largest = Buffer.alloc(1.5 * 2 ** 20 - 8, 'xyz');
    await client.call('Put', { key, value: largest });
    assert.ok(largest.equals((await client.call('Range', { key })).kvs[0]!.value));
    const tooLarge = { code: CODES.invalidArgument, message: 'etcdserver: request is too large' };
    await assert.rejects(client.call('Put', { key, value: Buffer.alloc(largest.length + 1) }), tooLarge);
  });

  await t.test('describes the node', async () => {
    const { version, leader, header } = await client.call('Status', {});
    assert.deepEqual([version, leader], ['3.5.99', header.memberId]);
    const [member] = (await client.call('MemberList', {})).members;
    assert.deepEqual([member!.ID, member!.name, member!.clientURLs], [leader, 'n1', [url]]);
    await client.call('Alarm', {});
    assert.equal((await client.call('HealthCheck', {})).status, 1);
    await assert.rejects(client.call('HealthCheck', { service: 'other' }), { code: CODES.notFound });
    await assert.rejects(client.call('HealthCheck', { service: 'x'.repeat(1 << 10) }), /too large/);
    assert.match(await (await fetch(`${management}/api/v1/ports`)).text(), new RegExp(`"etcd":${node.etcdPort}`));
  });

  await t.test('rejects a malformed call, and keeps its connection', async () => {
    for (const [bytes, code, message] of [
      [Buffer.alloc(0), CODES.internal, /without sending a request message/],
      [Buffer.of(0, 0, 0), CODES.internal, /the middle of a message/],
      [withPrefix(Buffer.of(10, 99)), CODES.internal, /not a valid PutRequest/],
      [Buffer.of(1, 0, 0, 0, 0), CODES.unimplemented, /use gzip or none/],
    ] as const) {
      const call = client.stream('Put');
      call.raw.end(bytes);
      await assert.rejects(call.next(), { code, message });
    }
    const unknown = client.call('Status', {}, { headers: { ':path': '/etcdserverpb.Maintenance/HashKV' } });
    await assert.rejects(unknown, { code: CODES.unimplemented, message: /HashKV/ });
  });

  await t.test('counts its calls', async () => {
    const metrics = await (await fetch(`${management}/metrics`)).text();
    assert.match(metrics, /cairn_etcd_requests_total\{kind="put",code="ok"\} 2\n/);
    assert.match(metrics, /cairn_etcd_requests_total\{kind="other",code="not_implemented"\} 1\n/);
  });

  await t.test('reports the outcome of a write, whatever follows its message', async () => {
    for (const rest of [Buffer.of(0, 255, 0, 0, 0), Buffer.of(0, 0)]) {
      const call = client.stream('Put');
      call.raw.end(Buffer.concat([withPrefix(encodeEtcd('PutRequest', { key, value })), rest]));
      assert.equal((await call.status).code, CODES.ok);
    }
  });

  await t.test('does not execute a call whose cancellation arrives with its message', async () => {
    const cancelled = { key: Buffer.from('/cancelled') };
    const socket = net.connect(node.etcdPort!, '127.0.0.1').resume();
    afterwards(t, () => void socket.destroy());
    socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    await once(socket, 'data');
    socket.write(cancelledPut(encodeEtcd('PutRequest', cancelled)));
    const metrics = async (): Promise<string> => (await fetch(`${management}/metrics`)).text();
    await until('the call is counted', async () => (await metrics()).includes('cairn_etcd_aborted_total 1'));
    await client.call('Put', { key, value });
    assert.equal((await client.call('Range', cancelled)).count, 0);
  });

  await t.test('sends GOAWAY when the node stops, ends streams, and finishes calls', async () => {
    const put = client.stream('Put');
    const stream = client.stream('HealthWatch');
    stream.send({});
    assert.equal((await stream.next()).status, 1);
    stopping = node.stop();
    await once(client.session, 'goaway');
    const { code, message } = await stream.status;
    assert.deepEqual([code, message], [CODES.unavailable, 'etcdserver: server stopped']);
    put.send({ key, value });
    assert.equal((await put.status).code, CODES.ok);
    await stopping;
  });

  await t.test('has recorded keys in the audit log, but no values', () => {
    const lines = readFileSync(auditFile, 'utf8');
    assert.match(lines, /"what":"etcd put","key":"\{etcd\}\/a","changed":true,"revisions":\[\d+\],"code":"ok"/);
    assert.match(lines, /"what":"etcd txn","key":"\{etcd\}\/a","writes":"1"/);
    assert.doesNotMatch(lines, /secret/);
  });
});

test('an unknown outcome is the timeout of etcd, whatever its code', () => {
  for (const code of ['deadline_exceeded', 'not_leader', 'shutting_down'] as const) {
    const failure = grpcFailureOf(new CairnError(code, 'why', { extra: { outcome: 'unknown' } }), 'none');
    assert.deepEqual(failure, { code: CODES.unavailable, message: 'etcdserver: request timed out', detail: 'why' });
  }
});

test('an etcd write in the binary protocol is charged for its keys, and audited', () => {
  const { request } = ETCD_WRITE;
  const message = encodeEtcd('EtcdWrite', { txn: { compare: [{ key }], success: [{ requestPut: { key, value } }] } });
  assert.equal(request.cost({ message }), 2);
  assert.deepEqual(request.audited({ message }), { call: 'txn', key: '{etcd}/a', writes: '1' });
  assert.deepEqual(request.audited({ message: Buffer.of(10, 99) }), {});
});

test('the options of the etcd port are checked against the other options', () => {
  const warnings = (flags: Record<string, string>): string[] =>
    configWarnings(loadConfig({ flags, environment: {} }), {});
  assert.deepEqual([...warnings({ 'etcd-port': '0' }), ...warnings({ 'history-window': '9m' })], []);
  assert.match(warnings({ 'etcd-port': '0', 'history-window': '9m' })[0]!, /below the 10 minutes/);
  assert.throws(() => warnings({ 'etcd-port': '9090' }), /--client-port has the same port/);
  assert.throws(() => warnings({ 'etcd-port': '0', 'etcd-client-ca': 'ca.crt' }), /requires --tls-cert/);
});
