import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { clusterStatus } from '../../../../src/server/api/management/cluster-status.ts';
import { localPort } from '../../../../bench/runner/loopback.ts';
import { MemoryService } from '../../../database/service/memory-service.ts';
import { runCli } from '../../run-cli.ts';

test('doctor and status warn of a missing key, and doctor of a plain backup beside any encrypted node', async (t) => {
  let [backup, keyOfN2] = [{} as object, 'plain'];
  const nodeWith = (nodeId: string, key: string): object => {
    const encryption = { key, neededKeys: key === 'plain' ? [] : [key], bytesLeft: 0 };
    return clusterStatus({ ...new MemoryService().status(), nodeId, encryption }, true, null);
  };
  const server = createServer(({ url }, response) => {
    const nodes = { items: [nodeWith('n1', 'plain'), nodeWith('n2', keyOfN2)], unreachable: [] };
    const body = { '/api/v1/backup': backup, '/api/v1/cluster/nodes': nodes }[url!];
    response.writeHead(body ? 200 : 404, { connection: 'close' }).end(JSON.stringify(body ?? {}));
  });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const management = ['--management', `127.0.0.1:${(server.address() as AddressInfo).port}`];
  const doctor = ['doctor', '--data-dir', tmpdir(), '--syncs', '1', '--ports', String(await localPort()), '-o', 'raw'];
  const running = { address: '/backup', restorableUntil: null, trouble: null };
  for (const [status, key, finding] of [
    [{ address: null }, '3fa94c21', /^$/],
    [running, 'plain', /^$/],
    [running, '3fa94c21', /^warn\t.*not encrypted, although node n2 is; .* --key 3fa94c21/],
    [{ ...running, key: 'plain' }, '3fa94c21', /^ok\t.*not encrypted \(started with --key plain\)$/],
    [{ ...running, key: '3fa94c21' }, '3fa94c21', /^ok\t.*3fa94c21$/],
    [{ ...running, key: '3fa94c21', warning: 'node n1 lacks it' }, '3fa94c21', /^warn\t.*node n1 lacks it$/],
  ] as const) {
    [backup, keyOfN2] = [status, key];
    const { out } = await runCli([...doctor, ...management]);
    assert.match(out.split('\n').find((line) => line.includes('\tbackup key\t')) ?? '', finding);
  }
  const { code, out, err } = await runCli(['backup', 'status', ...management]);
  assert.deepEqual([code, out.split('\n')[1], err], [0, 'encrypted with key 3fa94c21', 'warning: node n1 lacks it\n']);
});
