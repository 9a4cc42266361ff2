import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import type { Command, Outcome, Patch, TxnOperation } from '../../../src/database/commands/command.ts';
import { CommitStep } from '../../../src/database/transactions/commit-step.ts';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import type { SchemaMode } from '../../../src/database/schemas/schema-set.ts';
import type { SchemaChange } from '../../../src/database/schemas/schemas.ts';
import type { Writer } from '../../../src/database/writes/writer.ts';
import { PARTITIONS, txnOf, TxnWorld } from '../transactions/txn-world.ts';
import { batch, putOf, putOperation, write } from '../../../sim/writing.ts';

afterEach(() => plantMutations([]));

const NUMBERS = { type: 'object', required: ['n'], properties: { n: { type: 'integer', minimum: 0 } } };

/** With this schema, this list takes more steps than the main thread allows any write. */
const SLOW = { list: { items: { allOf: Array.from({ length: 450 }, () => ({ type: 'integer' })) } } };
const LIST = Array.from({ length: 500 }, (_, i) => i);

class SchemaWorld extends TxnWorld {
  set(host: Host, schema: unknown, prefix = 'k', mode: SchemaMode = 'enforce'): Promise<SchemaChange> {
    const text = JSON.stringify(schema);
    return this.run(host.running!.node.schemas.set({ prefix, mode, schema: text }));
  }

  write(host: Host, key: string, value: unknown): Promise<Outcome> {
    return this.run(write(this.serviceOf(host), putOf(PARTITIONS, key, JSON.stringify(value))));
  }
}

async function started(seed: number, nodes: 1 | 3 = 3): Promise<{ readonly world: SchemaWorld; readonly node: Host }> {
  const world = new SchemaWorld(seed, nodes);
  await world.start();
  return { world, node: world.nodes[0]! };
}

function codeOf(outcome: Outcome): string {
  return outcome instanceof CairnError ? outcome.code : 'ok';
}

test('Rule no-value-escapes-its-schema: once a schema is set, every partition refuses what does not fit, through any node', async () => {
  const { world, node } = await started(1);
  const keys = world.keysApart(PARTITIONS);
  assert.equal(codeOf(await world.write(node, keys[0]!, 'before')), 'ok');
  const { revision, pending } = await world.set(node, NUMBERS);
  assert.deepEqual(pending, []);
  for (const host of world.nodes) {
    for (const key of keys) {
      assert.equal(codeOf(await world.write(host, key, { n: -1 })), 'schema_violation');
      const written = await world.write(host, key, { n: 1 });
      assert.ok(!(written instanceof CairnError) && written.revision > revision);
    }
  }
  assert.equal(codeOf(await world.write(node, 'other', 'anything')), 'ok', 'another prefix');
  world.cluster.stopAll();
});

test('patches, batches, increments and transactions are checked by what they leave', async () => {
  const { world, node } = await started(2);
  const [a, b, c] = world.keysApart(3) as [string, string, string];
  await world.set(node, NUMBERS);
  await world.write(node, a, { n: 0 });
  const run = (...success: TxnOperation[]): Promise<Outcome> =>
    world.run(write(world.serviceOf(node), { ...txnOf({}), success }));
  const { key } = putOf(PARTITIONS, a, '');
  const patch = (text: string): Promise<Outcome> =>
    world.run(
      write(world.serviceOf(node), {
        kind: 'patch',
        format: 'merge',
        key,
        patch: Buffer.from(text),
        expiry: null,
        condition: null,
      }),
    );
  assert.equal(codeOf(await patch('{"n":null}')), 'schema_violation');
  assert.equal(codeOf(await patch('{"m":5}')), 'ok');
  assert.equal(codeOf(await run({ kind: 'increment', key, path: '/n', by: -1 })), 'schema_violation');
  assert.equal(codeOf(await run({ kind: 'increment', key, path: '/n', by: 1 })), 'ok');
  const results = await world.run(
    batch(world.serviceOf(node), [putOperation(PARTITIONS, b, '{"n":1}'), putOperation(PARTITIONS, c, '7')]),
  );
  assert.deepEqual(
    results.map(({ code }) => code),
    ['ok', 'schema_violation'],
  );
  const wide = await world.run(world.txn(node, { put: { [a]: { n: 9 }, [b]: { n: 'x' } } }));
  assert.equal(codeOf(wide), 'schema_violation');
  assert.match((wide as CairnError).message, /^success\[1\]: schema of "k": \/n: expected an integer, found "x"$/);
  assert.deepEqual(
    await world.run(world.read(node, [a, b, c])),
    [{ n: 1, m: 5 }, { n: 1 }, null],
    'nothing of it was stored',
  );
  world.cluster.stopAll();
});

test('a value that does not fit keeps its right to a longer life', async () => {
  const { world, node } = await started(3, 1);
  await world.write(node, 'k1', 'old');
  await world.set(node, NUMBERS);
  const { key } = putOf(PARTITIONS, 'k1', '');
  const touch = {
    kind: 'patch',
    format: 'merge',
    key,
    patch: Buffer.from('{}'),
    expiry: { ttlSeconds: 60, expiresAtMs: 0 },
    condition: null,
  } as const;
  assert.equal(codeOf(await world.run(write(world.serviceOf(node), touch))), 'ok');
  world.cluster.stopAll();
});

test('the longest prefix counts, a schema that warns refuses nothing, and a removed one no longer counts', async () => {
  const { world, node } = await started(4);
  const { schemas } = node.running!.node;
  await world.set(node, { type: 'string' }, 'k');
  await world.set(node, { type: 'number' }, 'k1');
  await world.set(node, { type: 'null' }, 'k2', 'warn');
  assert.equal(codeOf(await world.write(node, 'k', 1)), 'schema_violation');
  assert.equal(codeOf(await world.write(node, 'k1', 1)), 'ok');
  assert.equal(codeOf(await world.write(node, 'k12', 'text')), 'schema_violation');
  assert.equal(codeOf(await world.write(node, 'k2', 1)), 'ok');
  assert.ok((await world.run(schemas.remove('k1'))).removed);
  assert.equal(codeOf(await world.write(node, 'k12', 'text')), 'ok');
  assert.deepEqual(
    (await world.run(schemas.list())).map(({ prefix, version, mode }) => [prefix, version, mode]),
    [
      ['k', 1, 'enforce'],
      ['k2', 3, 'warn'],
    ],
  );
  world.cluster.stopAll();
});

test('a check of many steps goes to a worker, which has a limit too', async () => {
  const { world, node } = await started(5, 1);
  await world.set(node, {
    properties: { list: { items: { allOf: Array.from({ length: 50 }, () => ({ type: 'integer' })) } } },
  });
  const list = Array.from({ length: 500 }, (_, i) => i);
  assert.equal(codeOf(await world.write(node, 'k1', { list })), 'ok');
  const refused = await world.write(node, 'k1', { list: [...list, 'x'] });
  assert.match((refused as CairnError).message, /\/list\/500: expected an integer, found "x"/);
  // Each definition doubles the time: the value would take years.
  const each = (i: number): unknown => ({ allOf: [{ $ref: `#/$defs/d${i}` }, { $ref: `#/$defs/d${i}` }] });
  const $defs = Object.fromEntries(Array.from({ length: 60 }, (_, i) => [`d${i}`, i === 59 ? true : each(i + 1)]));
  await world.set(node, { $defs, ...(each(0) as object) });
  assert.match(
    ((await world.write(node, 'k1', 1)) as CairnError).message,
    /too complex to check against the schema: the limit is \d+ steps/,
  );
  world.cluster.stopAll();
});

test('patches and increments of a value that a worker checks all succeed at once, alone and in transactions', async () => {
  const { world, node } = await started(12, 1);
  const [before, key, behind] = world.keysApart(3) as [string, string, string];
  await world.set(node, { properties: { n: { maximum: 1000 }, ...SLOW } }, key);
  assert.equal(codeOf(await world.write(node, key, { list: LIST, n: 0 })), 'ok');
  const placed = putOf(PARTITIONS, key, '').key;
  const patchOf = (members: object): Patch & TxnOperation => {
    const patch = Buffer.from(JSON.stringify(members));
    return { kind: 'patch', format: 'merge', key: placed, patch, expiry: null, condition: null };
  };
  const increment: TxnOperation = { kind: 'increment', key: placed, path: '/n', by: 1 };
  const txn = (...success: TxnOperation[]): Command => ({ kind: 'txn', compares: [], success, failure: [] });
  const commands = Array.from({ length: 5 }, (_, i) => [
    patchOf({ [`p${i}`]: i }),
    txn(increment),
    // The key is locked in the first one, and in the home in the second.
    txn(putOperation(PARTITIONS, before, '1'), patchOf({ [`t${i}`]: i })),
    txn(increment, putOperation(PARTITIONS, behind, '1')),
  ]).flat();
  const sending = [patchOf({ n: 1001 }), ...commands].map((command) => write(world.serviceOf(node), command));
  const [refused, ...codes] = (await world.run(Promise.all(sending))).map(codeOf);
  assert.deepEqual([refused, new Set(codes)], ['schema_violation', new Set(['ok'])]);
  const [value] = (await world.run(world.read(node, [key]))) as [{ n: number }];
  assert.deepEqual([value.n, Object.keys(value).length], [10, 12]);
  world.cluster.stopAll();
});

test('a patch that a worker checks is stored while small puts of its key never stop', async () => {
  const { world, node } = await started(13, 1);
  await world.set(node, { properties: SLOW });
  const service = world.serviceOf(node);
  const patch = Buffer.from(JSON.stringify({ list: LIST }));
  const { key } = putOf(PARTITIONS, 'k1', '');
  let isPatched = false;
  const putting = Array.from({ length: 8 }, async (_, loop) => {
    for (let n = 0; !isPatched; n++) {
      assert.equal(codeOf(await write(service, putOf(PARTITIONS, 'k1', `{"n${loop}":${n}}`))), 'ok');
    }
  });
  const patched = write(service, { kind: 'patch', format: 'merge', key, patch, expiry: null, condition: null });
  assert.equal(codeOf(await world.run(patched)), 'ok');
  isPatched = true;
  await world.run(Promise.all(putting));
  world.cluster.stopAll();
});

test('a partition without a leader is told, and has the schema when it is back', async () => {
  const { world, node } = await started(6);
  const others = world.nodes.slice(1);
  const groups = (): number => world.groupsOf(node).filter(({ isServing }) => isServing).length;
  await world.set(node, { type: 'string' });
  for (const other of others) world.cutOff(other);
  await world.until('no partition is led', () => groups() === 0);
  await assert.rejects(world.set(node, NUMBERS), CairnError, 'the meta group has no majority either');
  world.cluster.network.healAll();
  await world.until('all are led again', () => world.cluster.isWhole);
  assert.deepEqual((await world.set(node, NUMBERS)).pending, []);
  assert.equal(codeOf(await world.write(node, 'k1', 'text')), 'schema_violation');
  world.cluster.stopAll();
});

test('Rule settings-compare-and-swap: a change that comes late does not undo a later one', async () => {
  const { world, node } = await started(7);
  const { schemas } = node.running!.node;
  await world.set(node, { type: 'string' });
  const late = { kind: 'set', prefix: 'k', mode: 'enforce', schema: '{"type":"number"}', epoch: 0 } as const;
  const leader = world.nodes.find(({ running }) => running!.node.host.meta.isServing)!;
  await assert.rejects(world.run(leader.running!.node.schemas.handle(late)), { code: 'not_ready' });
  assert.equal((await world.run(schemas.list()))[0]!.schema, '{"type":"string"}');
  plantMutations(['setting-epoch-unchecked']);
  await world.run(leader.running!.node.schemas.handle(late));
  assert.equal((await world.run(schemas.list()))[0]!.schema, late.schema, 'otherwise it does');
  world.cluster.stopAll();
});

test('Rule returned-call-changes-nothing: a fence rejects a schema only if that schema may have changed since', async () => {
  const { world, node } = await started(11);
  const { schemas, indexes } = node.running!.node;
  const set = (prefix: string, schema: string, epoch: number, isRepeated = false): Promise<SchemaChange> =>
    world.run(schemas.set({ prefix, mode: 'enforce', schema }, { epoch, isRepeated }));
  // All of these began at epoch 0.
  await world.run(indexes.create('i', { prefix: 'k', fields: ['n'] }, { epoch: 0, isRepeated: false }));
  for (const prefix of ['a', 'b', 'b']) await set(prefix, 'true', 0);
  await set('b', 'false', 3);
  await assert.rejects(set('b', 'true', 0), { code: 'precondition_failed' });
  await assert.rejects(set('b', 'true', 0, true), { code: 'deadline_exceeded', extra: { wasAnswered: true } });
  await world.run(schemas.remove('a'));
  await assert.rejects(set('a', 'true', 0), { code: 'precondition_failed' });
  assert.deepEqual(
    (await world.run(schemas.list())).map(({ prefix, schema }) => prefix + schema),
    ['bfalse'],
  );
  world.cluster.stopAll();
});

test('an idempotency key gets the same refusal again, with every path', async () => {
  const { world, node } = await started(8);
  await world.set(node, NUMBERS);
  const once = withRetry(putOf(PARTITIONS, 'k1', '{"n":-1}'), 'key');
  const first = await world.run(write(world.serviceOf(node), once));
  const again = await world.run(write(world.serviceOf(node), once));
  assert.equal(codeOf(again), 'schema_violation');
  assert.deepEqual((again as CairnError).extra, (first as CairnError).extra);
  world.cluster.stopAll();
});

test('bytes do not fit a schema, also if the same text fits as JSON', async () => {
  const { world, node } = await started(9, 1);
  const schema = { items: { allOf: Array.from({ length: 50 }, () => ({ type: 'integer' })) } };
  await world.set(node, schema);
  const text = JSON.stringify(Array.from({ length: 500 }, (_, i) => i));
  const operations = [
    putOperation(PARTITIONS, 'k{b}1', text),
    { ...putOf(PARTITIONS, 'k{b}2', text, { contentType: 'text/plain' }), condition: null },
  ];
  const results = await world.run(batch(world.serviceOf(node), operations));
  assert.deepEqual(
    results.map(({ code }) => code),
    ['ok', 'schema_violation'],
  );
  world.cluster.stopAll();
});

test('the answer to a batch lists 100 violations, then one for each value', async () => {
  const { world, node } = await started(10, 1);
  await world.set(node, { items: { type: 'string' } });
  const operations = Array.from({ length: 20 }, (_, i) =>
    putOperation(PARTITIONS, `k{b}${i}`, `[${'1,'.repeat(49)}1]`),
  );
  const results = await world.run(batch(world.serviceOf(node), operations));
  const counts = results.map(({ error }) => (error!.extra!['violations'] as unknown[]).length);
  assert.deepEqual(counts, [50, 50, ...Array.from({ length: 18 }, () => 1)]);
  assert.match(results[19]!.error!.message, /and 49 more$/);
  world.cluster.stopAll();
});

test('Rule no-value-escapes-its-schema: a partition has adopted schemas when that is committed, not before', async () => {
  const { world, node } = await started(11);
  const { cluster, scheduler } = world;
  await world.set(node, { type: 'string' });
  const leader = cluster.leaderOf(0)!;
  const others = cluster.hosts.filter((host) => host !== leader);
  const meta = cluster.hosts.find(({ running }) => running!.node.host.meta.isServing)!;
  const change = { kind: 'set', prefix: 'k', mode: 'enforce', schema: '{"type":"number"}', epoch: 1 } as const;
  await world.run(meta.running!.node.schemas.handle(change));
  await world.until('the leader knows the change', () => leader.running!.node.schemas.known.epoch === 2);
  // An ordinary write brings the new schemas. It is not committed, as the disks of the others are slow.
  for (const other of others) other.logWriteMs = 1_000;
  void write(world.serviceOf(leader), putOf(PARTITIONS, world.keysOf(0, 1)[0]!, '5'));
  await scheduler.runFor(5);
  const { revision } = await world.run(leader.running!.node.schemas.handle({ kind: 'adopt', partition: 0, epoch: 2 }));
  assert.ok(world.group(leader, 0).appliedRevision >= revision!, 'the answer waits for the majority');
  cluster.stopAll();
});

/**
 * Partition 0 adopts a schema, of which one node has not heard. Then this node leads the partition, and a client
 * writes a value there that does not fit. Resolves with what is stored afterwards.
 */
async function storedByLeaderBehind(seed: number): Promise<unknown> {
  const { world } = await started(seed);
  const { behind, between } = await world.leaveOneBehind();
  const { membership, schemas } = between.running!.node;
  const { known } = behind.running!.node.schemas;
  const [key] = world.keysOf(0, 1) as [string];
  await world.run(membership.lead(0, between.name));
  const change = { kind: 'set', prefix: 'k', mode: 'enforce', schema: '{"type":"number"}', epoch: 0 } as const;
  await world.run(world.metaLeader()!.running!.node.schemas.handle(change));
  await world.until('the leader knows the schema', () => schemas.known.epoch === 1);
  await world.run(schemas.handle({ kind: 'adopt', partition: 0, epoch: 1 }));
  await world.run(membership.lead(0, behind.name));
  assert.equal(known.epoch, 0, 'the next leader does not know it');
  await world.write(behind, key, 'text');
  world.cluster.network.healAll();
  await world.until('it knows the schema', () => known.epoch === 1);
  const stored = await world.run(world.get(behind, key));
  world.cluster.stopAll();
  return stored;
}

test('Rule schemas-never-go-back: a leader that has not heard of a schema yet stores no value that does not fit it', async () => {
  assert.equal(await storedByLeaderBehind(12), null);
});

test('the answer to a change names the partitions that may still take what it refuses', async () => {
  const { world } = await started(13);
  const { behind, between } = await world.leaveOneBehind();
  // The first leader may be the one that `behind` does not hear.
  for (const next of [between, behind]) await world.run(between.running!.node.membership.lead(0, next.name));
  const { pending } = await world.set(between, NUMBERS);
  assert.ok(pending.includes(0));
  assert.equal(codeOf(await world.write(behind, world.keysOf(0, 1)[0]!, 'text')), 'ok');
  world.cluster.stopAll();
});

test('a transaction is checked again if a schema is set between its prepare and its commit', async (t) => {
  const { world, node } = await started(14, 1);
  const [primary, other] = world.keysApart(2) as [string, string];
  const { writer } = node.running!.node;
  const writeNow = writer.write.bind(writer);
  const commits: Parameters<Writer['write']>[] = [];
  const delayed = t.mock.method(writer, 'write', (...call: Parameters<Writer['write']>) => {
    if (!(call[1] instanceof CommitStep)) return writeNow(...call);
    commits.push(call);
    return null;
  });
  const outcome = world.txn(node, { put: { [primary]: { n: 1 }, [other]: 'text' } });
  await world.until('the transaction is prepared', () => commits.length > 0);
  await world.set(node, NUMBERS);
  delayed.mock.restore();
  assert.equal(writeNow(...commits[0]!), null);
  assert.equal(codeOf(await world.run(outcome)), 'schema_violation');
  world.cluster.stopAll();
});

test('the highest schema version wins among concurrent calls through all nodes', async () => {
  const { world, node } = await started(21);
  const calls = [2, 6, 1, 5, 3, 4].map((schemaVersion, i) => {
    const { schemas } = world.nodes[i % 3]!.running!.node;
    return schemas.set({ prefix: 'k', mode: 'enforce', schema: `{"const":${schemaVersion}}`, schemaVersion });
  });
  await world.run(Promise.all(calls));
  const [stored] = await world.run(node.running!.node.schemas.list());
  assert.deepEqual([stored!.schemaVersion, stored!.schema], [6, '{"const":6}']);
  world.cluster.stopAll();
});
