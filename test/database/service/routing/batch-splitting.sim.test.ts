import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { batch, keyed, named, put, putOperation, type WriteTarget, type Written } from '../../../../sim/writing.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import type { Batch, PlainWrite } from '../../../../src/database/commands/command.ts';
import { hashKey, systemKey } from '../../../../src/database/commands/key.ts';
import { tooLarge } from '../../../../src/database/commands/write-limits.ts';
import { ValueChecker } from '../../../../src/database/schemas/value-checker.ts';
import { Idempotency } from '../../../../src/database/writes/idempotency/idempotency.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';
import type { RowWriter } from '../../../../src/replication/groups/rows.ts';
import type { Node } from '../../../../src/server/node/node.ts';
import { CLUSTER_DATA } from '../../../../src/storage/lsm/row-key.ts';

const VALUE = JSON.stringify('x'.repeat(60));
/** About ten values fit. */
const SMALL_ENTRY_BYTES = 1200;
const FULL_ENTRY = new Uint8Array(SMALL_ENTRY_BYTES);
const SESSION = { client: Buffer.alloc(16, 7), slot: 3, sequence: 1 };

class World extends StagedCluster {
  static async started(groups: number): Promise<World> {
    const world = new World(1, { nodes: 3, groups });
    await world.start();
    world.limitEntries(SMALL_ENTRY_BYTES);
    return world;
  }

  get nodes(): Node[] {
    return this.cluster.hosts.flatMap(({ running }) => running?.node ?? []);
  }

  limitEntries(maxEntryBytes: number): void {
    for (const { writer } of this.nodes) Object.assign(writer.limits, { maxEntryBytes });
  }

  operationsOf(keys: readonly string[]): PlainWrite[] {
    return keys.map((key) => putOperation(this.cluster.groups, key, VALUE));
  }

  putAll(target: WriteTarget, keys: readonly string[]): Promise<readonly Written[]> {
    return this.run(batch(target, this.operationsOf(keys)));
  }

  async stored(key: string): Promise<string | null> {
    const { service } = this.nodes[0]!;
    const version = await this.run(service.get(hashKey(Buffer.from(key), service.partitionCount), { at: 0 }));
    return version && Buffer.from(version.value).toString();
  }
}

function keysOf(count: number, keyOf: (i: number) => string): string[] {
  return Array.from({ length: count }, (_, i) => keyOf(i));
}

for (const groups of [1, 6]) {
  test(`Rule batches-are-atomic: with ${groups} partitions, a batch above an entry is split between hash tags`, async () => {
    const world = await World.started(groups);
    for (const [n, { service }] of world.nodes.entries()) {
      const keys = keysOf(120, (i) => `{${n}-${i % 40}}${i}`);
      const results = await world.putAll(service, keys);
      assert.deepEqual(new Set(results.map(({ code }) => code)), new Set(['ok']));
      results.forEach(({ revision }, i) => assert.equal(revision, results[i % 40]!.revision));
      assert.equal(await world.stored(keys.at(-1)!), VALUE);
    }
    world.cluster.stopAll();
  });
}

test('Rule batches-are-atomic: a batch that fits is one entry, and a hash tag that does not fit is rejected whole', async () => {
  const world = await World.started(1);
  const { service } = world.nodes[0]!;
  const fitting = await world.putAll(service, keysOf(10, String));
  assert.equal(new Set(fitting.map(({ revision }) => revision)).size, 1);
  const [other, ...tagged] = await world.putAll(service, ['other', ...keysOf(30, (i) => `{tag}${i}`)]);
  assert.equal(other!.code, 'ok');
  assert.deepEqual(new Set(tagged.map(({ code }) => code)), new Set(['too_large']));
  assert.equal(await world.stored('{tag}0'), null);
  world.cluster.stopAll();
});

test('a piece of a split batch waits while the leader is overloaded', async (t) => {
  const world = await World.started(1);
  const { host, service } = world.nodes.find((node) => node.host.groups[0]!.isServing)!;
  const append = t.mock.method(host.proposing, 'append');
  append.mock.mockImplementationOnce(() => new CairnError('overloaded', 'the memtables are full'), 2);
  const results = await world.putAll(service, keysOf(40, String));
  assert.deepEqual(new Set(results.map(({ code }) => code)), new Set(['ok']));
  assert.ok(append.mock.calls.some(({ result }) => result?.code === 'overloaded'));
  world.cluster.stopAll();
});

for (const [name, retried] of [
  ['a session', (target, repeated) => named(target, { ...SESSION, repeated })],
  ['an Idempotency-Key', (target) => keyed(target, 'k'.repeat(255))],
] satisfies [string, (target: WriteTarget, repeated: boolean) => WriteTarget][]) {
  // The rows of 100 keys exceed an entry. The rows of 12 keys exceed it only together with their record.
  for (const count of [100, 12]) {
    test(`Rule retries-meet-their-record: a split batch of ${count} keys with ${name} takes effect once`, async () => {
      const world = await World.started(1);
      const keys = keysOf(count, (i) => `${i}`.padStart(10));
      if (count === 12) {
        world.limitEntries(0);
        const [{ error }] = (await world.putAll(
          world.nodes[0]!.service,
          keysOf(count, (i) => `{a}${i}`.padEnd(10)),
        )) as [Written];
        world.limitEntries(Number(/found (\d+)/.exec(error!.message)![1]));
      }
      const first = await world.putAll(retried(world.nodes[0]!.service, false), keys);
      assert.deepEqual(new Set(first.map(({ code }) => code)), new Set(['ok']));
      await world.run(put(world.nodes[0]!.service, keys[5]!, '"newer"'));
      // A batch may fit at its second attempt, because its index rows exist by then.
      world.limitEntries(12_000);
      for (const { service } of world.nodes) assert.deepEqual(await world.putAll(retried(service, true), keys), first);
      assert.equal(await world.stored(keys[5]!), '"newer"');
      world.cluster.stopAll();
    });
  }

  test(`Rule retries-meet-their-record: a batch with ${name} takes effect once if its leader crashes between pieces`, async (t) => {
    const world = await World.started(1);
    const leader = world.cluster.leaderOf(0)!;
    const keys = keysOf(40, String);
    // The leader routes the batch, so the response is lost too. Five entries include at least two committed pieces.
    const append = t.mock.method(leader.running!.node.host.proposing, 'append');
    void batch(retried(leader.running!.node.service, false), world.operationsOf(keys));
    await world.until('five entries are appended', () => append.mock.callCount() === 5);
    world.cluster.kill(leader, 'power-loss');
    await world.until('there is a new leader', () => world.cluster.leaderOf(0) !== undefined);
    const { service } = world.nodes[0]!;
    const values: unknown[] = [];
    for (const key of keys) values.push(await world.stored(key));
    const [written, unwritten] = [keys[values.indexOf(VALUE)], keys[values.indexOf(null)]];
    assert.ok(written !== undefined && unwritten !== undefined, 'the crash has come between two pieces');
    await world.run(put(service, written, '"newer"'));
    world.limitEntries(12_000);
    const results = await world.putAll(retried(service, true), keys);
    assert.deepEqual(new Set(results.map(({ code }) => code)), new Set(['ok']));
    assert.deepEqual([await world.stored(written), await world.stored(unwritten)], ['"newer"', VALUE]);
    world.cluster.stopAll();
  });

  test(`Rule retries-meet-their-record: a batch with ${name} takes effect once if only new schemas overfill its entry`, async (t) => {
    const world = await World.started(1);
    const keys = keysOf(8, String);
    const adopt = t.mock.method(ValueChecker.prototype, 'adopt', (_: Group, rows: RowWriter) => {
      if (rows.count > keys.length) rows.put(CLUSTER_DATA, systemKey(Buffer.from('x')), FULL_ENTRY, 0, '');
      return false;
    });
    const { service } = world.cluster.leaderOf(0)!.running!.node;
    const first = await world.putAll(retried(service, false), keys);
    assert.deepEqual(new Set(first.map(({ code }) => code)), new Set(['ok']));
    adopt.mock.restore();
    assert.deepEqual(await world.putAll(retried(service, true), keys), first);
    world.cluster.stopAll();
  });

  test(`a batch with ${name} is not split after a rejection that is no recorded permission`, async (t) => {
    const world = await World.started(1);
    // The reservation of an Idempotency-Key is an empty batch.
    t.mock.method(Idempotency.prototype, 'evaluate', ({ operations: { length } }: Batch) =>
      length === 0 ? { revision: 1, results: [] } : tooLarge(100 * length, SMALL_ENTRY_BYTES),
    );
    const results = await world.putAll(retried(world.nodes[0]!.service, false), keysOf(40, String));
    for (const { error } of results) assert.match(error!.message, /found 4000/);
    world.cluster.stopAll();
  });
}
