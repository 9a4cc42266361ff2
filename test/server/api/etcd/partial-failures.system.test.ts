import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { Watches } from '../../../../src/database/watch/watches.ts';
import { afterwards, SMALL, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { enableKeyspace } from './etcd-node.ts';
import { base64, linesOf, openJson } from './gateway-client.ts';

test('a rejected watcher and a broken stream each count once, unless the client or a restart is the cause', async (t) => {
  const node = await startInProcess(temporaryDirectory(t), [...SMALL, '--partitions', '1', '--etcd-port', '0']);
  afterwards(t, () => node.stop());
  const management = `http://127.0.0.1:${node.managementPort}`;
  await enableKeyspace(management);
  for (const code of ['overloaded', 'corruption', 'forbidden', 'shutting_down', 'protocol_error'] as const) {
    const { mock } = t.mock.method(Watches.prototype, 'open', () => Promise.reject(new CairnError(code, code)));
    const response = await openJson(`http://127.0.0.1:${node.etcdPort}/v3/watch`, {
      create_request: { key: base64('a') },
    });
    assert.match(await linesOf(response)(), /"canceled":true|"error"/);
    response.destroy();
    mock.restore();
  }
  const metrics = await (await fetch(`${management}/metrics`)).text();
  assert.deepEqual(metrics.match(/^cairn_(?:partial_failures|etcd_requests)_total.*/gm), [
    'cairn_partial_failures_total{protocol="etcd",kind="watch",code="overloaded"} 1',
    'cairn_partial_failures_total{protocol="etcd",kind="watch",code="corruption"} 1',
    'cairn_etcd_requests_total{kind="watch",code="ok"} 5',
  ]);
});
