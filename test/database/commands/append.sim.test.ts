import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { write } from '../../../sim/writing.ts';
import { CairnError } from '../../../src/base/errors.ts';
import type { KeyRange } from '../../../src/base/key-ranges.ts';
import { HIGHEST_VERSION, LOWEST_VERSION } from '../../../src/base/versions.ts';
import type { Answer, Outcome, Txn } from '../../../src/database/commands/command.ts';
import { isWithin, TXN_SPEC } from '../../../src/database/commands/txn.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { JsonScanner } from '../../../src/encoding/codec/json-scan.ts';
import { parseTxn } from '../../../src/server/api/http/request/txn-json.ts';
import { answered, PARTITIONS, TxnWorld } from '../transactions/txn-world.ts';

const [PREFIX, COUNTER] = ['room:{7}:message:', 'room:{7}:last'];
const APPEND = { op: 'append', prefix: PREFIX, counter: COUNTER, value: 'Hi' };
const ORDER = { op: 'put', key: 'order:1', value: 'tea' };
/** The keys before and after this value are in different blocks of a table. */
const BLOCK_FILLER = 'x'.repeat(10_000);
/** The other operations of a transaction with an append. */
const SHAPES = { 'in one partition': [], 'across partitions': [ORDER] };

function txnOfJson(json: object): Txn {
  return parseTxn(new JsonScanner(), Buffer.from(JSON.stringify(json)), PARTITIONS);
}

function keyOf(number: number): string {
  return PREFIX + String(number).padStart(16, '0');
}

function numberOf(outcome: Outcome): number {
  return Number(Buffer.from((answered(outcome).results!.at(-1) as Answer).found!.value));
}

function assertFails(outcome: Outcome, code: string, message: RegExp): void {
  assert.ok(outcome instanceof CairnError);
  assert.equal(outcome.code, code);
  assert.match(outcome.message, message);
}

class RoomWorld extends TxnWorld {
  static async begun(t: TestContext, nodes: 1 | 3 = 1, version = HIGHEST_VERSION): Promise<RoomWorld> {
    const world = new RoomWorld(1, nodes);
    t.after(() => world.cluster.stopAll());
    world.nodes[0]!.highestVersion = version;
    await world.start();
    return world;
  }

  send(json: object, node = 0, idempotencyKey = ''): Promise<Outcome> {
    return write(this.serviceOf(this.nodes[node % this.nodes.length]!), withRetry(txnOfJson(json), idempotencyKey));
  }

  ask(...success: object[]): Promise<Outcome> {
    return this.run(this.send({ success }));
  }

  values(...keys: string[]): Promise<unknown[]> {
    return this.run(this.read(this.nodes[0]!, keys));
  }

  get attempts(): number {
    return this.nodes.reduce((sum, { running }) => sum + running!.node.transactions.coordinator.attempts, 0);
  }

  /** Afterwards every key must be fetched from disk. */
  async restartWithTables(): Promise<void> {
    const [host] = this.nodes;
    await this.run(host!.running!.node.engine.flush());
    this.cluster.kill(host!, 'exit');
    await this.start();
  }
}

test('Rule appends-have-no-gaps: 64 rivals on three nodes get the numbers in the order of their revisions', async (t) => {
  const world = await RoomWorld.begun(t, 3);
  const rivals = Array.from({ length: 64 }, (_, value) => world.send({ success: [{ ...APPEND, value }] }, value));
  const outcomes = await world.run(Promise.all(rivals));
  const inOrder = outcomes.map(answered).sort((a, b) => a.revision - b.revision);
  assert.deepEqual(
    inOrder.map(numberOf),
    inOrder.map((_, i) => i + 1),
  );
  assert.deepEqual(
    await world.values(...outcomes.map(numberOf).map(keyOf)),
    outcomes.map((_, i) => i),
  );
});

test('rivals for a counter need one attempt each, although their other keys are in all partitions', async (t) => {
  const world = await RoomWorld.begun(t, 3);
  assert.ok(!isWithin(txnOfJson({ success: [ORDER] }), txnOfJson({ success: [APPEND] }).success[0]!.key.partition));
  const orders = world.keysApart(PARTITIONS).map((key) => ({ ...ORDER, key }));
  const rivals = Array.from({ length: 16 }, (_, i) => world.send({ success: [...orders, APPEND] }, i));
  const inOrder = (await world.run(Promise.all(rivals))).map(answered).sort((a, b) => a.revision - b.revision);
  assert.deepEqual(
    inOrder.map(numberOf),
    inOrder.map((_, i) => i + 1),
  );
  assert.equal(world.attempts, rivals.length);
});

for (const [shape, others] of Object.entries(SHAPES)) {
  test(`Rule appends-have-no-gaps: an append ${shape} replaces no key, also if that key is on disk`, async (t) => {
    const world = await RoomWorld.begun(t);
    assert.equal(numberOf(await world.ask({ ...APPEND, value: BLOCK_FILLER }, { ...APPEND, value: 'second' })), 2);
    await world.restartWithTables();
    // The counter is in memory, so only the new key can make the leader wait for the disk.
    answered(await world.ask({ op: 'put', key: COUNTER, value: 1 }));
    const outcome = await world.ask({ op: 'put', key: 'room:{7}', value: 1 }, ...others, APPEND);
    assertFails(
      outcome,
      'patch_failed',
      new RegExp(`^success.${others.length + 1}.: .*0002" exists.*is behind its keys`),
    );
    assert.deepEqual(await world.values(keyOf(2), COUNTER, 'room:{7}', ORDER.key), ['second', 1, null, null]);
  });

  test(`a retry ${shape} appends once, and gets its first number`, async (t) => {
    const world = await RoomWorld.begun(t, 3);
    const send = (node: number) => world.send({ success: [...others, APPEND] }, node, 'id');
    assert.equal(numberOf(await world.run(send(0))), 1);
    assert.equal(numberOf(await world.ask(APPEND)), 2);
    assert.equal(numberOf(await world.run(send(1))), 1);
    assert.deepEqual(await world.values(COUNTER), [2]);
  });

  test(`rivals ${shape} whose values a worker checks against a schema all succeed`, async (t) => {
    const world = await RoomWorld.begun(t);
    const slow = { items: { allOf: Array.from({ length: 450 }, () => ({ type: 'integer' })) } };
    const { schemas } = world.nodes[0]!.running!.node;
    await world.run(schemas.set({ prefix: PREFIX, mode: 'enforce', schema: JSON.stringify(slow) }));
    const list = (first: number) => Array.from({ length: 500 }, (_, i) => first + i);
    const rivals = Array.from({ length: 24 }, (_, i) =>
      world.send({ success: [...others.map((put) => ({ ...put, key: put.key + i })), { ...APPEND, value: list(i) }] }),
    );
    assert.equal(new Set((await world.run(Promise.all(rivals))).map(numberOf)).size, 24);
    assertFails(await world.ask({ ...APPEND, value: ['x'] }, ...others), 'schema_violation', /^success\[0\]/);
    assert.deepEqual(await world.values(COUNTER, ORDER.key), [24, null]);
  });
}

test('a counter that is no whole number fails the append, whose error does not quote it', async (t) => {
  const world = await RoomWorld.begun(t);
  for (const value of ['secret', -1, 1.5, Number.MAX_SAFE_INTEGER]) {
    const outcome = await world.ask({ op: 'put', key: COUNTER, value }, APPEND);
    assertFails(outcome, 'patch_failed', /"room:\{7\}:last" is not a whole number from 0 to 2\^53 - 2$/);
  }
  assertFails(await world.ask({ ...APPEND, counter: keyOf(1) }), 'invalid_request', /one of its numbered keys/);
});

test('the counters and prefixes of a transaction need the same hash tag, whatever their partitions are', async (t) => {
  const world = await RoomWorld.begun(t);
  for (const txn of [
    { success: [{ ...APPEND, prefix: 'message:', counter: 'last' }] },
    { success: [{ ...APPEND, prefix: 'room:{' }] },
    { success: [{ ...APPEND, prefix: 'room:{8}:' }] },
    { success: [{ ...APPEND, prefix: 'room:{8}:', counter: 'last:{8}' }], failure: [APPEND] },
  ]) {
    assertFails(await world.run(world.send(txn)), 'invalid_request', /need the same hash tag/);
  }
});

test('a transaction with etcd keys can append only in their partition', async (t) => {
  const world = await RoomWorld.begun(t);
  const { revision } = answered(await world.ask(APPEND));
  const put = { op: 'put', key: '{etcd}a', value: 1 };
  const compare = [{ startKey: 't', endKey: '', unchangedSince: revision }];
  assertFails(await world.ask(put, APPEND), 'invalid_request', /the etcd key "\{etcd\}a"; use two transactions/);
  assertFails(await world.run(world.send({ compare, success: [APPEND] })), 'invalid_request', /narrow the range/);
  const success = [put, ORDER, { ...APPEND, prefix: '{etcd}log/', counter: '{etcd}last' }];
  assert.equal(numberOf(await world.run(world.send({ compare, success }))), 1);
});

test('Rule appends-have-no-gaps: only the branch that runs takes a number, and a failure elsewhere takes none', async (t) => {
  const world = await RoomWorld.begun(t, 3);
  const ifOrdered = (branch: string) =>
    world.run(world.send({ compare: [{ key: ORDER.key, exists: true }], [branch]: [ORDER, APPEND] }));
  assert.deepEqual(answered(await ifOrdered('success')).results, []);
  assertFails(await world.ask(APPEND, { op: 'touch', key: ORDER.key, ttl: 1 }), 'key_not_found', /^success\[1\]/);
  assert.equal(numberOf(await ifOrdered('failure')), 1);
  assert.deepEqual(answered(await ifOrdered('failure')).results, []);
  assert.equal(numberOf(await ifOrdered('success')), 2);
});

test('rivals for a range without a hash tag take turns if they append', async (t) => {
  const world = await RoomWorld.begun(t, 3);
  const { revision } = answered(await world.ask(APPEND));
  const compare = [{ prefix: 'order:', unchangedSince: revision }];
  // The hash tag {7} is in the partition where all other rivals meet.
  const append = { ...APPEND, prefix: 'room:{8}:', counter: 'last:{8}' };
  const rivals = Array.from({ length: 16 }, (_, i) =>
    world.send({ compare, success: [{ ...ORDER, key: `order:${i}` }, append] }, i),
  );
  const outcomes = await world.run(Promise.all(rivals));
  assert.deepEqual(outcomes.filter((outcome) => answered(outcome).succeeded).map(numberOf), [1]);
  assert.equal(world.attempts, 1);
});

test('an append can depend on the range of its own keys', async (t) => {
  const world = await RoomWorld.begun(t);
  const { revision } = answered(await world.ask(APPEND));
  const guarded = { compare: [{ prefix: PREFIX, unchangedSince: revision }], success: [APPEND] };
  assert.equal(numberOf(await world.run(world.send(guarded))), 2);
  assert.equal(answered(await world.run(world.send(guarded))).succeeded, false);
});

test('an append needs the write right on its counter and on its whole prefix', () => {
  const asked: string[] = [];
  const text = (bytes: Uint8Array | null) => Buffer.from(bytes!).toString();
  const user = {
    keyRefusal: (right: string, key: Uint8Array) => (asked.push(`${right} ${text(key)}`), null),
    rangeRefusal: (right: string, { startKey, endKey }: KeyRange) =>
      new CairnError('forbidden', `${right} ${text(startKey)} ${text(endKey)}`),
  };
  const refusal = TXN_SPEC.rights(txnOfJson({ success: [APPEND] }), user);
  assert.deepEqual([...asked, refusal?.message], [`write ${COUNTER}`, `write ${PREFIX} room:{7}:message;`]);
});

test('a filter is compared with the whole value, in any partition and on disk, and no missing value matches', async (t) => {
  const world = await RoomWorld.begun(t);
  const [room, other, missing] = world.keysApart(3) as [string, string, string];
  answered(await world.ask({ op: 'put', key: room, value: { text: 'x'.repeat(2000), members: ['ann'] } }));
  for (const op of [{ op: 'get' }, { op: 'put', value: 1 }]) {
    for (const [key, filter, holds] of [
      [room, { members: 'ann' }, true],
      [room, { members: 'bob' }, false],
      [missing, { members: { $ne: 'ann' } }, false],
    ] as const) {
      await world.restartWithTables();
      const compare = [
        { key: other, target: 'revision', op: '>=', value: 0 },
        { key, filter },
      ];
      const outcome = await world.run(world.send({ compare, success: [{ ...op, key: other }] }));
      assert.equal(answered(outcome).succeeded, holds, JSON.stringify([op, key, filter]));
    }
  }
  for (const filter of [{ 'members[]': 'ann' }, { a: { $foo: 1 } }]) {
    assertFails(await world.run(world.send({ compare: [{ key: room, filter }] })), 'invalid_query', /^compare\[0\]/);
  }
});

test('Rule nothing-new-before-the-version: updates, appends and filters wait for the upgrade', async (t) => {
  const world = await RoomWorld.begun(t, 3, LOWEST_VERSION);
  const txns = [
    { success: [APPEND] },
    { success: [{ op: 'update', key: 'a', update: { $inc: { n: 1 } }, upsert: true }] },
    { compare: [{ key: 'a', filter: {} }] },
  ];
  const commands = [...txns.map(txnOfJson), txnOfJson(txns[1]!).success[0] as Txn['success'][0] & { kind: 'patch' }];
  const sendAll = () => world.run(Promise.all(commands.map((each) => write(world.serviceOf(world.nodes[1]!), each))));
  for (const outcome of await sendAll()) assertFails(outcome, 'not_implemented', /21.*`cairn cluster upgrade`/);
  world.cluster.kill(world.nodes[0]!, 'exit');
  world.nodes[0]!.highestVersion = HIGHEST_VERSION;
  await world.run(world.cluster.start(world.nodes[0]!));
  await world.until('every partition has a leader', () => world.cluster.isWhole);
  await world.run(world.nodes[1]!.running!.node.upgrade.run());
  for (const outcome of await sendAll()) answered(outcome);
  assert.deepEqual(await world.values('a'), [{ n: 2 }]);
});
