import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { ImportRun } from '../../../../../src/cli/commands/etcd/import/import-run.ts';
import { EVENT_TYPE } from '../../../../../src/encoding/codec/etcd-messages.ts';

test('a write to etcd while the target is being counted keeps the keyspace closed', async () => {
  let revision = 1;
  const late = { type: EVENT_TYPE.put, kv: { key: Buffer.from('late'), modRevision: 2 } };
  const source = {
    count: () => ({ keys: 0, revision }),
    revision: () => revision,
    call: () => ({ leases: [], kvs: [] }),
    watch: () => [{ events: [late], revision }],
  };
  const target = {
    begin: () => undefined,
    leases: () => [],
    keys: () => [].values(),
    count() {
      revision++;
      return 0;
    },
    open: () => assert.fail('the keyspace was opened'),
  };
  const run = new ImportRun({ stderr: new PassThrough(), env: {} } as never, source as never, target as never);
  await assert.rejects(run.finish(), /"late" has changed/);
});
