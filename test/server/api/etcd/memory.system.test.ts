import assert from 'node:assert/strict';
import http2 from 'node:http2';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../../src/base/logger.ts';
import { encodeEtcd } from '../../../../src/encoding/codec/etcd-protocol.ts';
import { withPrefix } from '../../../../src/platform/grpc/framing.ts';
import { afterwards, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { connect, enableKeyspace } from './etcd-node.ts';

const LISTS = 600;
const RANGE_HEADERS = { ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc' };

test('Rule memory-is-budgeted: small calls pass while a crowd of lists waits for memory', async (t) => {
  const flags = ['--partitions', '1', '--etcd-port', '0'];
  const node = await startInProcess(temporaryDirectory(t), flags, SILENT_LOGGER, { cores: 1, memoryBytes: 16 << 20 });
  afterwards(t, () => node.stop());
  const management = `http://127.0.0.1:${node.managementPort}`;
  await enableKeyspace(management);
  const client = await connect(t, `http://127.0.0.1:${node.etcdPort}`);
  const value = Buffer.alloc(3000);
  const puts = Array.from({ length: 100 }, (_, i) => ({ requestPut: { key: Buffer.from(`/${i}`), value } }));
  await client.call('Txn', { success: puts });

  const slowClient = http2.connect(`http://127.0.0.1:${node.etcdPort}`);
  afterwards(t, () => slowClient.destroy());
  const list = withPrefix(encodeEtcd('RangeRequest', { key: Buffer.from('/'), rangeEnd: Buffer.from('0') }));
  for (let i = 0; i < LISTS; i++) {
    const stream = slowClient.request(RANGE_HEADERS);
    stream.on('error', () => {}).end(list);
  }
  const mostListsWait = async (): Promise<boolean> => {
    const metrics = await (await fetch(`${management}/metrics`)).text();
    return Number(/cairn_queue_length\{queue="memory"\} (\d+)/.exec(metrics)![1]) > LISTS / 2;
  };
  await until('the lists wait', mostListsWait);

  const key = Buffer.from('small');
  await client.call('Put', { key, value });
  assert.equal((await client.call('Range', { key })).count, 1);
  assert.ok(await mostListsWait());
});
