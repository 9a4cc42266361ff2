import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ALL_KEYS } from '../../src/base/key-ranges.ts';
import { PastState } from '../../src/streams/backup/restore/past-state.ts';
import { planRestore } from '../../src/streams/backup/restore/restore-plan.ts';
import { writePast } from '../../src/cli/commands/backup/write-past.ts';
import { CairnClient, type PutOrDelete, type BatchResult } from '../../src/client/index.ts';
import { startServer } from '../server/api/binary/harness.ts';
import { compressor, deletion, MemoryBackup, put } from '../streams/backup/backup-fixture.ts';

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

test('the few keys that are written of a file do not keep that file in memory', async (t) => {
  const large = JSON.stringify('x'.repeat(1 << 20));
  const target = new MemoryBackup().base(10, [put('a', '1', 5), put('b', large, 5)]).changes(10, 20, deletion('b', 11));
  const { server } = await startServer(t);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.port}`] });
  t.after(() => client.close());
  const queued: PutOrDelete[] = [];
  const batch = async (operations: readonly PutOrDelete[]): Promise<BatchResult[]> => {
    queued.push(...operations);
    return operations.map(() => ({ revision: 1, deleted: false }));
  };
  const gate = { wrap: () => ({ batch }), predictError: async () => null };
  const options = { isSameCluster: false, isDry: false, gate, progress: { update() {}, stop() {} }, say: assert.fail };
  for (const beganAt of [null, 1]) {
    const past = await PastState.open(await planRestore(target, 'newest'), { target, compressor }, ALL_KEYS);
    await writePast(client, past, { ...options, beganAt });
  }
  const views = queued.flatMap((operation) => Object.values(operation).filter((member) => Buffer.isBuffer(member)));
  assert.deepEqual(views.map(String), ['a', '1', 'a', '1']);
  assert.ok(views.every(({ buffer }) => buffer.byteLength < large.length));
});
