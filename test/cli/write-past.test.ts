import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PastState } from '../../src/streams/backup/restore/past-state.js';
import { planRestore } from '../../src/streams/backup/restore/restore-plan.js';
import { writePast } from '../../src/cli/commands/backup/write-past.js';
import { CairnClient } from '../../src/client/index.js';
import { startServer } from '../server/api/binary/harness.js';
import { compressor, deletion, MemoryBackup, put } from '../streams/backup/backup-fixture.js';

test('a state of several spans is written whole, to a new cluster and to one with keys', async (t) => {
  const target = new MemoryBackup()
    .base(10, [put('a', '1', 5), put('c', '1', 5), put('e', '1', 5), put('g', '1', 5)])
    .changes(10, 20, put('g', '2', 11), put('b', '2', 12), deletion('e', 13), put('f', '2', 14), put('a', '2', 15));
  const plan = await planRestore(target, 'newest');
  const span = { startKey: new Uint8Array(0), endKey: null };
  for (const isNew of [true, false]) {
    const past = await PastState.open(plan, { target, compressor, maxChanged: 2 }, span);
    assert.notEqual(past.span.endKey, null);
    const { server } = await startServer(t);
    const client = new CairnClient({ endpoints: [`127.0.0.1:${server.port}`] });
    t.after(() => client.close());
    let beganAt: number | null = null;
    if (!isNew) {
      for (const key of ['a', 'b', 'd', 'e', 'z']) ({ revision: beganAt } = await client.put(key, 0));
    }
    const progress = { update() {}, stop() {} };
    const options = { beganAt, isSameCluster: false, isDry: false, progress, say: assert.fail };
    const { written, deleted, failed } = await writePast(client, past, options);
    assert.deepEqual([written.count, deleted.count, failed], [5, isNew ? 0 : 3, 0]);
    const found: string[] = [];
    for await (const { key, value } of client.range<number>()) found.push(`${key}=${value}`);
    assert.deepEqual(found, ['a=2', 'b=2', 'c=1', 'f=2', 'g=2']);
  }
});
