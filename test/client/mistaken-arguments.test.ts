import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { runInNewContext } from 'node:vm';
import { CairnClient } from '../../src/client/index.ts';
import { startServer } from '../server/api/binary/harness.ts';

const untyped = (value: unknown): never => value as never;

async function start(t: TestContext): Promise<CairnClient> {
  const client = new CairnClient({ endpoints: [`127.0.0.1:${(await startServer(t)).server.port}`] });
  t.after(() => client.close());
  return client;
}

test('a mistaken argument is refused with its remedy, and nothing is written', async (t) => {
  const client = await start(t);
  const mistakes: [() => Promise<unknown>, RegExp][] = [
    [() => client.put('a', 1, untyped({ ttl: 60 })), /one of .*ttlSeconds.*found "ttl"/],
    [() => client.put('a', 1, untyped(60)), /expected an object/],
    [() => client.put('a', 1, untyped({ ttlSeconds: null })), /leave it out/],
    [() => client.put('a', 1, { ttlSeconds: 1, expiresAt: new Date() }), /only one of them/],
    [() => client.put('a', 1, untyped({ ifMatch: 5 })), /one of .*ifRevision/],
    [() => client.put('a', { salt: Buffer.of(1) }), /at \/salt.*under a key of their own/],
    [() => client.put('a\ud800', 1), /toWellFormed/],
    [() => client.delete('a', untyped({ ifRevision: undefined })), /0 when there was no such key/],
    [() => client.get('a', untyped({ consistency: 'strong' })), /"linearizable" or "stale"/],
    [() => client.getMany(['a'], { deadlineMs: 0 }), /milliseconds above 0/],
    [() => client.batch([untyped({ put: 'a', value: 1, ttl: 60 })]), /operations\[0\].*ttlSeconds/],
    [() => client.batch([untyped({ put: 'a', value: 1, ifAbsent: true })]), /call txn/],
    [() => client.batch([{ put: 'a', value: 1 }, { delete: 'a' }]), /twice.*only its last operation/],
    [() => client.range(untyped('a')).next(), /expected an object/],
    [() => client.range(untyped({ start: 'a' })).next(), /one of .*startKey/],
    [() => client.range(untyped({ filter: { a: 1 } })).next(), /call query/],
    [() => client.deleteRange(untyped({ prefix: 'a', filter: {} })), /call deleteMany/],
    [() => client.update('a', { $inc: { n: 1 } }, untyped({ filter: {} })), /call txn with \{ key, filter \}/],
    [() => client.delete('a', untyped({ filter: {} })), /call txn with \{ key, filter \}/],
    [() => client.patch('a', { n: 1 }, untyped({ upsert: false })), /only update has this option/],
    [() => client.patchMany(untyped({ prefix: '', filter: {}, update: {} })), /use update or updateMany/],
  ];
  for (const [call, remedy] of mistakes) await assert.rejects(call, remedy, String(call));
  assert.equal((await client.count()).count, 0);
});

test('`strict` may be true, but not false', async () => {
  const endpoints = ['127.0.0.1:1'];
  await new CairnClient({ endpoints, strict: true }).close();
  assert.throws(() => new CairnClient({ endpoints, strict: untyped(false) }), /every call checks its arguments/);
});

test('every call refuses an end key that is empty, or below the start key', async (t) => {
  const client = await start(t);
  const mistakes = [
    [{ startKey: 'a', endKey: '' }, /leave the end key out/],
    [{ startKey: '', endKey: new Uint8Array(0) }, /leave the end key out/],
    [{ startKey: 'b', endKey: 'a' }, /start key is the lower bound/],
  ] as const;
  for (const [bounds, message] of mistakes) {
    for (const call of [
      () => client.range(bounds).next(),
      () => client.rangePage(bounds),
      () => client.count(bounds),
      () => client.deleteRange(bounds),
      () => client.watch(bounds).next(),
      () => client.txn({ compare: [{ ...bounds, unchangedSince: 1 }] }),
      () => client.transaction((tx) => tx.range(bounds).next()),
    ]) {
      await assert.rejects(call, { name: 'InvalidRequestError', message }, String(call));
    }
  }
});

test('deleteRange without an end key names an end key above every text key', async (t) => {
  const client = await start(t);
  await client.batch(['a', 'b', '\u{10ffff}'].map((put) => ({ put, value: 1 })));
  await assert.rejects(client.deleteRange({ startKey: 'b' }), /pass endKey: Uint8Array\.of\(0xff\)/);
  assert.equal((await client.deleteRange({ startKey: 'b', endKey: Uint8Array.of(0xff) })).deleted, 2);
});

test('a range that is merely empty is no mistake', async (t) => {
  const client = await start(t);
  assert.equal((await client.count({ startKey: 'a', endKey: 'a' })).count, 0);
  assert.equal((await client.count({ prefix: 'a', startKey: 'c' })).count, 0);
  assert.equal((await client.transaction((tx) => tx.range({ prefix: 'a', startKey: 'c' }).next())).done, true);
});

test('a key may be a Uint8Array of another realm', async (t) => {
  const client = await start(t);
  await client.put('a', 1);
  assert.equal((await client.get(runInNewContext('Uint8Array.of(97)') as Uint8Array))?.value, 1);
});
