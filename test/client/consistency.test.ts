import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../src/base/errors.ts';
import { CairnClient, ConflictError, InvalidRequestError, MirrorError } from '../../src/client/index.ts';
import type { ClientOptions } from '../../src/client/options.ts';
import type { ReadOptions } from '../../src/database/reads/scan.ts';
import { startServer } from '../server/api/binary/harness.ts';
import type { MemoryService } from '../database/service/memory-service.ts';

/** The revision that a stale read has demanded. */
type Demand = number | 'linearizable';

interface World {
  readonly client: CairnClient;
  readonly service: MemoryService;
  /** The reads that have reached the service during a call. */
  readonly readsOf: (call: () => Promise<unknown>) => Promise<Demand[]>;
}

async function world(t: TestContext, options: Partial<ClientOptions> = { consistency: 'stale' }): Promise<World> {
  const { server, service } = await startServer(t);
  service.blocked = true;
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.port}`], ...options });
  t.after(() => client.close());
  const spies = (['get', 'multiGet', 'openScan'] as const).map((name) => t.mock.method(service, name).mock);
  const readsOf = async (call: () => Promise<unknown>): Promise<Demand[]> => {
    for (const spy of spies) spy.resetCalls();
    await call();
    const reads = spies.flatMap(({ calls }) => calls.map((each) => each.arguments.at(-1) as ReadOptions));
    return reads.map(({ consistency, minRevision = 0 }) => (consistency === 'stale' ? minRevision : 'linearizable'));
  };
  return { client, service, readsOf };
}

test('a stale client demands the revision of its last write, whatever kind that was', async (t) => {
  const { client, readsOf } = await world(t);
  assert.deepEqual(await readsOf(() => client.get('a')), [0]);
  const writes: (() => Promise<{ revision?: number }>)[] = [
    () => client.put('a', {}),
    () => client.patch('a', { b: 1 }),
    () => client.delete('a'),
    () => client.txn({ success: [{ put: 'a', value: 1 }] }),
    async () => (await client.batch([{ put: 'b', value: 1 }]))[0] as { revision: number },
  ];
  for (const write of writes) {
    const { revision } = await write();
    assert.deepEqual(await readsOf(() => client.get('a')), [revision]);
  }
});

test('each kind of read demands it', async (t) => {
  const { client, readsOf } = await world(t);
  const { revision } = await client.put('a', 1);
  const reads = [
    () => client.getMany(['a']),
    () => client.count(),
    () => client.range({ limit: 1 }).next(),
    () => client.list().next(),
  ];
  for (const read of reads) assert.deepEqual(await readsOf(read), [revision]);
});

test('after a conflict it demands the revision that has caused it', async (t) => {
  const { client, service, readsOf } = await world(t);
  const other = await world(t, {});
  t.mock.method(other.service, 'write', service.write.bind(service));
  const { revision } = await other.client.put('a', 1);
  await assert.rejects(client.put('a', 2, { ifAbsent: true }), ConflictError);
  assert.deepEqual(await readsOf(() => client.get('a')), [revision]);
});

test('the options of a call raise the demand, drop it, or make the read linearizable', async (t) => {
  const { client, readsOf } = await world(t);
  const { revision } = await client.put('a', 1);
  assert.deepEqual(await readsOf(() => client.get('a', { minRevision: revision + 1 })), [revision + 1]);
  assert.deepEqual(await readsOf(() => client.get('a', { minRevision: 1 })), [revision]);
  assert.deepEqual(await readsOf(() => client.get('a', { minRevision: 0 })), [0]);
  assert.deepEqual(await readsOf(() => client.get('a', { consistency: 'linearizable' })), ['linearizable']);
  await assert.rejects(client.get('a', { minRevision: -1 }), InvalidRequestError);
});

test('a stale read of another client demands nothing, so it works without a majority', async (t) => {
  const { client, readsOf } = await world(t, {});
  await client.put('a', 1);
  assert.deepEqual(await readsOf(() => client.get('a')), ['linearizable']);
  assert.deepEqual(await readsOf(() => client.get('a', { consistency: 'stale' })), [0]);
});

test('transactions and range deletions of a stale client read linearizably', async (t) => {
  const { client, readsOf } = await world(t);
  await client.put('a', 1);
  const calls = [
    () => client.transaction((tx) => tx.get('a')),
    () => client.transaction((tx) => tx.range({ prefix: 'a' })[Symbol.asyncIterator]().next()),
    () => client.deleteRange({ prefix: 'a' }),
  ];
  for (const call of calls) assert.deepEqual(new Set(await readsOf(call)), new Set(['linearizable']));
});

test('the refusals of a mirror are a MirrorError, and are not repeated', async (t) => {
  const { client, service } = await world(t);
  for (const code of ['not_mirrored', 'read_only', 'mirror_refused'] as const) {
    const refuse: MemoryService['write'] = (_, done) => queueMicrotask(() => done(new CairnError(code, 'no')));
    const { mock } = t.mock.method(service, 'write', refuse);
    const error: unknown = await client.put('a', 1).catch((reason: unknown) => reason);
    assert.ok(error instanceof MirrorError);
    assert.deepEqual([error.code, error.outcome, mock.callCount()], [code, 'refused', 1]);
  }
});

test('a stale get passes its staleness to onStaleness, even if the key is absent', async (t) => {
  const { client, service } = await world(t);
  await client.put('present', 1);
  const told: number[] = [];
  const options = { minRevision: 0, onStaleness: (ms: number) => void told.push(ms) };
  service.stalenessMs = 41;
  assert.equal(await client.get('absent', options), null);
  assert.equal(await client.getRaw('absent', options), null);
  assert.deepEqual(await client.getMany(['absent'], options), [null]);
  assert.deepEqual(await client.getManyRaw(['absent'], options), [null]);
  service.stalenessMs = 0;
  assert.equal((await client.get('present', options))?.value, 1);
  assert.deepEqual(told, [41, 41, 41, 41, 0]);
});

test('a linearizable get does not call onStaleness', async (t) => {
  const { client } = await world(t, {});
  const onStaleness = t.mock.fn();
  await client.get('a', { onStaleness });
  await client.getMany(['a'], { onStaleness });
  assert.equal(onStaleness.mock.callCount(), 0);
});

test('an error of onStaleness rejects only its own get', async (t) => {
  const { client } = await world(t);
  const onStaleness = (): never => assert.fail('too stale');
  const [failed, other] = await Promise.allSettled([client.get('a', { onStaleness }), client.get('a')]);
  assert.match(String((failed as PromiseRejectedResult).reason), /too stale/);
  assert.deepEqual(other, { status: 'fulfilled', value: null });
});
