import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deletionOf, putOf, write } from '../../../sim/writing.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { Allowance, RateLimit } from '../../../src/database/access/rate-limits.ts';
import type { Patch } from '../../../src/database/commands/command.ts';
import { DELETE_SPEC } from '../../../src/database/commands/delete.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import {
  FilteredWriteStep,
  type RunPosition,
  type StepContext,
  type StepResult,
} from '../../../src/database/service/filtered-write.ts';
import { newRunId } from '../../../src/database/service/run-slots.ts';
import { JsonPatch } from '../../../src/encoding/json/json-patch.ts';
import { encodePosition, parseFilteredWrite } from '../../../src/server/api/http/request/filtered-write-body.ts';
import { keysOf, orderKey, PARTITIONS, query, QueryWorld } from '../queries/query-world.ts';

const OPEN = '{"open":true,"log":[]}';
const LOST = new CairnError('deadline_exceeded', 'the leader did not respond');
const APPEND = { patch: [{ op: 'add', path: '/log/-', value: 1 }] };

/** Runs before each write of a step. An error that it returns replaces the write. */
type Interference = (key: string) => Promise<unknown>;

async function worldWith(keys: number): Promise<QueryWorld> {
  const world = await QueryWorld.start(1);
  await world.fill(Array.from({ length: keys }, (_, i) => [orderKey(i), OPEN] as const));
  return world;
}

function step(
  world: QueryWorld,
  members: object,
  interfere?: Interference,
  position: RunPosition | null = null,
  allowance: Allowance | null = null,
): Promise<StepResult> {
  const parse = (cursor: string | null): ReturnType<typeof parseFilteredWrite> => {
    const body = Buffer.from(JSON.stringify({ prefix: 'order:', filter: { open: true }, ...members, cursor }));
    return parseFilteredWrite('patch' in members ? 'patch' : 'delete', body);
  };
  const request = parse(position && encodePosition(position, parse(null).parameters));
  const service: StepContext['service'] = {
    partitionCount: PARTITIONS,
    query: (...given) => world.service.query(...given),
    write: (command, done) =>
      void Promise.resolve(interfere?.(Buffer.from((command as Patch).key.bytes).toString())).then((outcome) =>
        outcome instanceof CairnError ? done(outcome) : world.service.write(command, done),
      ),
  };
  const context = {
    service,
    clock: world.machines[0]!.clock,
    limits: { maxValueBytes: 1 << 20 },
    caller: { isOpen: true },
    allowance,
  };
  return world.run(new FilteredWriteStep(context, request).run());
}

async function keysWith(world: QueryWorld, filter: object): Promise<string[]> {
  return keysOf(await world.run(query(world.service, JSON.stringify({ prefix: 'order:', filter, limit: 1000 }))));
}

test('Rule filtered-writes-match: a key that changes after the query is checked against the filter again', async () => {
  for (const members of [{ patch: { open: 'patched' } }, {}]) {
    const world = await worldWith(6);
    const rivals = [
      [putOf(PARTITIONS, orderKey(0), '{"open":false}')],
      [deletionOf(PARTITIONS, orderKey(1))],
      [putOf(PARTITIONS, orderKey(2), OPEN, { contentType: 'text/plain' })],
      [putOf(PARTITIONS, orderKey(3), OPEN)],
      Array.from({ length: 20 }, () => putOf(PARTITIONS, orderKey(4), OPEN)),
    ];
    const { matched, changed, skipped, failures } = await step(world, members, async (key) => {
      const rival = rivals[Number(key.at(-1))]?.pop();
      return rival && write(world.service, rival);
    });
    assert.deepEqual([matched, changed, skipped], [6, 3, 3]);
    assert.deepEqual(failures, []);
    assert.deepEqual(await keysWith(world, { open: { $ne: 'patched' } }), [0].map(orderKey));
    assert.deepEqual(await keysWith(world, { open: 'patched' }), 'patch' in members ? [3, 4, 5].map(orderKey) : []);
  }
});

test('a slow step ends early, and the next step needs no history of the first', async () => {
  const world = await worldWith(262);
  const first = await step(world, APPEND, () => world.scheduler.sleep(3100));
  const second = await step(world, APPEND, undefined, { ...first.next!, revision: 1 });
  assert.deepEqual([first.changed, second.changed, second.next], [256, 6, null]);
  assert.equal((await keysWith(world, { log: { $size: 1 } })).length, 262);
});

test('an interrupted step reports an unknown outcome, and ifUnchangedSince repeats it safely', async () => {
  const world = await worldWith(5);
  const { revision } = await step(world, { ...APPEND, dryRun: true });
  const down = new CairnError('unavailable', 'no leader');
  await assert.rejects(
    step(world, APPEND, async () => down),
    { code: 'unavailable' },
  );
  await assert.rejects(
    step(world, APPEND, async (key) => key === orderKey(2) && LOST),
    { code: 'deadline_exceeded', extra: { matched: 4, changed: 4, skipped: 0, failed: 0 } },
  );
  const busy = [new CairnError('overloaded', 'retry')];
  const { changed, skipped } = await step(world, { ...APPEND, ifUnchangedSince: revision }, async () => busy.pop());
  assert.deepEqual([changed, skipped], [1, 4]);
  assert.equal((await keysWith(world, { log: { $size: 1 } })).length, 5);
});

test("MongoDB's spellings of positions and updates are rejected, because they would damage every value", () => {
  const parse = (members: object) => (): unknown => {
    const body = Buffer.from(JSON.stringify({ prefix: '', filter: {}, ...members }));
    return parseFilteredWrite('patch' in members ? 'patch' : 'delete', body);
  };
  const wildcards = ['a[]', 'a[*]', 'a[-1]', 'a[].b', 'a[0][]', 'a[0:2]', "a['b']", 'a[?(@.b)]', 'a[0]', 'a.-'];
  for (const path of [...wildcards, 'a.*', 'a.*.b', 'a.$.b', 'a.$[].b', 'a.-1']) {
    assert.throws(parse({ filter: { [path]: { $ne: 5 } } }), /is not a valid path/, path);
    assert.throws(parse({ filter: { b: { $elemMatch: { [path]: null } } } }), /is not a valid path/, path);
  }
  assert.doesNotThrow(parse({ filter: { '$["a[]"]': 1, 'weight [kg]': 1, 'a-1': 1, 'a.$ref': 1 } }));
  assert.throws(parse({ patch: { 'address.city': 'Rome' } }), /dotted path/);
  assert.throws(parse({ patch: { stats: { views: { $inc: 1 } } } }), /update operator/);
  assert.doesNotThrow(parse({ filter: { '$.loc[0]': 1, '$.loc["0"]': 1, 'sales.2026': 1 } }));
  assert.doesNotThrow(parse({ patch: { at: { $date: '2026' }, hosts: { 'a.example': 1 } } }));
  assert.doesNotThrow(parse({ patch: [{ op: 'add', path: '/a.b', value: { $inc: 1 } }] }));
});

test('a cursor belongs to its run id, and a run id to its patch and its cluster', () => {
  const parse = (members: object, origin = 'a'): ReturnType<typeof parseFilteredWrite> =>
    parseFilteredWrite('patch', Buffer.from(JSON.stringify({ prefix: '', filter: {}, ...APPEND, ...members })), origin);
  const runId = newRunId(1, parse({}), { uint32: () => 7 });
  const cursor = encodePosition({ revision: 1, lastKey: Buffer.from('k') }, parse({ runId }).parameters);
  assert.equal(parse({ runId, cursor }).runId, runId);
  assert.throws(() => parse({ cursor }), { code: 'invalid_cursor' });
  assert.throws(() => parse({ runId, ttl: 5 }), { code: 'invalid_query' });
  assert.throws(() => parse({ runId }, 'b'), { code: 'invalid_query' });
});

test("a step is charged like a batch, and uses at most one second's allowance", async () => {
  const world = await worldWith(210);
  const allowance = new Allowance(RateLimit.parse('2/s'));
  allowance.take(0);
  assert.equal((await step(world, { dryRun: true }, undefined, null, allowance)).matched, 210);
  const { changed, next } = await step(world, {}, undefined, null, allowance);
  assert.equal(changed, 200);
  assert.equal((await step(world, {}, undefined, next, allowance)).changed, 10);
  const admitted = Array.from({ length: 10 }, () => allowance.take(0)).filter((refusal) => refusal === null);
  assert.equal(admitted.length, 8);
});

test("a step on an edge waits for the source's rate limit", async () => {
  const world = await worldWith(100);
  const source = new Allowance(RateLimit.parse('20/s'));
  const { changed, next } = await step(world, APPEND, async () => source.take(world.machines[0]!.clock.monotonicMs()));
  assert.deepEqual([changed, next], [100, null]);
});

test("the leader checks a busy key's latest value against the filter and the patch", async () => {
  for (const [members, latest, expected] of [
    [{}, '{"open":false}', [0, 1, 0]],
    [{ patch: { a: { n: 1 } } }, '{"open":false}', [0, 1, 0]],
    [{ patch: { a: { n: 1 } } }, '{"open":true,"a":[1]}', [0, 0, 1]],
  ] as const) {
    const world = await worldWith(1);
    const values = [latest, OPEN];
    const { changed, skipped, failed } = await step(world, members, (key) =>
      write(world.service, putOf(PARTITIONS, key, values.pop()!)),
    );
    assert.deepEqual([changed, skipped, failed], expected);
  }
});

test('a merge patch discards no array and no scalar, and a dry run reports the same keys', async () => {
  const world = await QueryWorld.start(1);
  const kept = ['41', '["editor"]', '"text"', 'null', '{"a":[{"b":{}}]}', '{"a":false}', '{"a":{"b":7}}'];
  const values = [...kept, '{}', '{"a":null}', '{"a":{"b":{"n":[1]}}}'];
  await world.fill(values.map((value, i) => [orderKey(i), value] as const));
  for (const dryRun of [true, false]) {
    const { matched, failures } = await step(world, { filter: {}, patch: { a: { b: { n: 5 } } }, dryRun });
    assert.equal(matched, 10);
    assert.deepEqual(
      failures.map(({ key }) => key),
      kept.map((_, i) => orderKey(i)),
    );
    assert.match(failures[6]!.message, /^"\/a\/b" is not an object/);
    assert.deepEqual(await keysWith(world, { 'a.b.n': 5 }), dryRun ? [] : [7, 8, 9].map(orderKey));
  }
  assert.equal((await step(world, { filter: {}, patch: {}, ttl: 60 })).changed, 10);
  assert.equal((await step(world, { filter: {}, patch: [{ op: 'replace', path: '', value: {} }] })).changed, 10);
});

test('after interrupted writes, the cursor retries only the unfinished keys, and the counts add up', async () => {
  const world = await worldWith(200);
  const full = new CairnError('disk_full', 'no space');
  const failSome: Interference = async (key) => [0, 30].map(orderKey).includes(key) && full;
  let { changed, matched, next } = await step(world, APPEND, failSome);
  assert.equal((await keysWith(world, { log: { $size: 1 } })).length, changed);
  await assert.rejects(step(world, APPEND, failSome, next), { code: 'disk_full' });
  // The unfinished keys are now on different pages.
  await world.fill(Array.from({ length: 100 }, (_, i) => [`${orderKey(1)}:${i}`, '{"open":true,"log":[1]}'] as const));
  const hundredKeys = new Allowance(RateLimit.parse('1/s'));
  while (next !== null) {
    const result = await step(world, APPEND, undefined, next, hundredKeys);
    [changed, matched, next] = [changed + result.changed, matched + result.matched, result.next];
  }
  assert.deepEqual([changed, matched], [200, 200]);
  assert.deepEqual(await keysWith(world, { log: { $not: { $size: 1 } } }), []);
});

test('a delete retries a write whose outcome is unknown, and says that its count may be too low', async () => {
  const world = await worldWith(5);
  const first = await step(world, {}, async (key) => key === orderKey(2) && LOST);
  const second = await step(world, {}, undefined, first.next);
  assert.deepEqual([first.changed, first.mayHaveChangedMore, second.changed], [4, true, 1]);
});

test('a delete whose condition has a filter needs the read right, because its outcome reveals the value', () => {
  const forbidden = new CairnError('forbidden', 'no read right');
  const writer = { keyRefusal: (right: string) => (right === 'read' ? forbidden : null), rangeRefusal: () => null };
  const deletion = { kind: 'delete', key: hashKey(Buffer.from('a'), PARTITIONS) } as const;
  assert.equal(DELETE_SPEC.rights({ ...deletion, condition: { revisions: [1] } }, writer), null);
  assert.equal(
    DELETE_SPEC.rights({ ...deletion, condition: { revisions: [1], orFilter: '{"n":1}' } }, writer),
    forbidden,
  );
});

test('a dry run of a JSON patch reports the failures of the real run', async () => {
  const world = await QueryWorld.start(1);
  await world.fill([OPEN, '{}', '7', '{"log":"text"}', OPEN].map((value, i) => [orderKey(i), value] as const));
  const dry = await step(world, { ...APPEND, filter: {}, dryRun: true });
  assert.deepEqual([dry.matched, dry.changed, dry.failed], [5, 0, 3]);
  const { failures } = await step(world, { ...APPEND, filter: {} });
  assert.deepEqual(new Set(dry.failures), new Set(failures));
  assert.deepEqual(await keysWith(world, { log: { $size: 1 } }), [0, 4].map(orderKey));
});

test('a slow dry run of a JSON patch takes more steps, and counts each key once', async (t) => {
  const world = await worldWith(10);
  const { clock } = world.machines[0]!;
  const realMs = clock.monotonicMs.bind(clock);
  let spentMs = 0;
  t.mock.method(clock, 'monotonicMs', () => realMs() + spentMs);
  t.mock.method(JsonPatch.prototype, 'apply', () => void (spentMs += 10));
  const counts: number[] = [];
  let position: RunPosition | null = null;
  do {
    const result: StepResult = await step(world, { ...APPEND, dryRun: true }, undefined, position);
    counts.push(result.matched);
    position = result.next;
  } while (position !== null);
  assert.deepEqual(counts, [4, 4, 2]);
});
