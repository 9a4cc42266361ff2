import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { putOf, write } from '../../../sim/writing.ts';
import { CairnError } from '../../../src/base/errors.ts';
import type { SessionCall } from '../../../src/database/commands/command.ts';
import { FilteredWriteStep } from '../../../src/database/service/filtered-write.ts';
import { newRunId } from '../../../src/database/service/run-slots.ts';
import { bytesForCopy } from '../../../src/database/splits/children.ts';
import { parseFilteredWrite } from '../../../src/server/api/http/request/filtered-write-body.ts';
import { EXPIRIES, RETRIES } from '../../../src/storage/lsm/row-key.ts';
import { nodesOf, split, started } from './splitting.ts';

const ONE_NODE = { nodes: 1, groups: 1, replicationFactor: 1 };
const KEYS = 1000;

/** Returns a function that runs one JSON patch, always with the same run id. */
function runOf(world: StagedCluster): (filter: object) => Promise<number[]> {
  const parse = (members: object): ReturnType<typeof parseFilteredWrite> => {
    const patch = [{ op: 'add', path: '/tags/-', value: 1 }];
    return parseFilteredWrite('patch', Buffer.from(JSON.stringify({ prefix: 'k', patch, ...members })));
  };
  const runId = newRunId(Number.MAX_SAFE_INTEGER, parse({ filter: {} }), { uint32: () => 7 });
  return async (filter) => {
    const [{ clock }, { service }] = [world.host('n1').machine, nodesOf(world)[0]!];
    const context = { service, clock, limits: { maxValueBytes: 1 << 20 }, caller: { isOpen: true } };
    const { changed, failed, next } = await world.run(new FilteredWriteStep(context, parse({ filter, runId })).run());
    assert.equal(next, null);
    return [changed, failed];
  };
}

async function store(world: StagedCluster, key: string, value: string): Promise<void> {
  assert.equal(await world.run(world.put(world.host('n1'), key, JSON.parse(value) as never)), 'ok');
}

async function retryBytes(world: StagedCluster): Promise<number> {
  const { engine, host } = nodesOf(world)[0]!;
  await world.run(engine.flush());
  const bytesOf = ({ replicaId }: { replicaId: number }): number =>
    engine.splits.replicaBytes(replicaId, RETRIES) - engine.splits.replicaBytes(replicaId, EXPIRIES);
  return host.groups.reduce((sum, group) => sum + bytesOf(group), 0);
}

test('Rule filtered-writes-match: after a split, a repeated run knows the outcome of each key', async (t) => {
  const world = await started(ONE_NODE);
  t.after(() => world.cluster.stopAll());
  for (let i = 0; i < 40; i++) await store(world, `k${i}`, `{"odd":${i % 2},"tags":${i === 7 ? 0 : '[]'}}`);
  const run = runOf(world);
  assert.deepEqual(await run({ odd: 1 }), [19, 1]);
  await store(world, 'k7', '{"tags":[]}');
  await store(world, 'k', '{"tags":[]}');
  await split(world, 8);
  assert.deepEqual(await run({}), [40, 1]);
  for (const key of ['k', ...Array.from({ length: 40 }, (_, i) => `k${i}`)]) {
    const { tags } = (await world.run(world.get(world.host('n1'), key))) as { tags: number[] };
    assert.deepEqual(tags, key === 'k7' ? [] : [1], key);
  }
});

test('a split neither multiplies the records of a run id, nor asks for disk space to do so', async (t) => {
  const world = await started(ONE_NODE);
  t.after(() => world.cluster.stopAll());
  for (let i = 0; i < KEYS; i++) await store(world, `k${i}`, '{"tags":[]}');
  assert.deepEqual(await runOf(world)({}), [KEYS, 0]);
  const before = await retryBytes(world);
  assert.ok(before > 16 * KEYS && before < 64 * KEYS, `${before}`);
  const { host, engine } = nodesOf(world)[0]!;
  const neededBytes = (to: number): number => bytesForCopy({ host, engine, memtableSizeBytes: 0 } as never, to);
  assert.ok(neededBytes(16) - neededBytes(1) < 4 * before, `${neededBytes(16)}`);
  await split(world, 16);
  assert.ok((await retryBytes(world)) < 2 * before);
});

test("after a split, a slot's second write still rejects its delayed first write, in every child", async (t) => {
  const world = await started(ONE_NODE);
  t.after(() => world.cluster.stopAll());
  const send = async (key: string, sequence: number): Promise<string> => {
    const { service } = nodesOf(world)[0]!;
    const retry: SessionCall = { by: 'session', client: 'c'.repeat(16), slot: 0, sequence, isRepeated: false };
    const outcome = await world.run(write(service, { ...putOf(service.partitionCount, key, '1'), retry }));
    return outcome instanceof CairnError ? outcome.code : 'ok';
  };
  assert.equal(await send('second', 2), 'ok');
  await split(world, 4);
  for (let child = 0; child < 4; child++) assert.equal(await send(world.keysOf(child, 1)[0]!, 1), 'deadline_exceeded');
});
