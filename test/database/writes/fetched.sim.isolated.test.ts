import assert from 'node:assert/strict';
import { afterEach, mock, test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { plantMutations, type Mutation } from '../../../src/base/mutations.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import type { Command, TxnOperation } from '../../../src/database/commands/command.ts';
import { IndexSet } from '../../../src/database/commands/index-set.ts';
import { BLOCKED } from '../../../src/storage/engine/engine.ts';
import { RowWriter } from '../../../src/replication/groups/rows.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { ApplyStep } from '../../../src/streams/mirror/apply-step.ts';
import { leadingGroup } from '../../replication/groups/leading-group.ts';
import { IndexWorld, keyOf, PARTITIONS, reset } from '../indexes/index-world.ts';
import { deletionOf, put, putOperation, write } from '../../../sim/writing.ts';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { MemoryBudget } from '../../../src/ports/memory-budget.ts';
import { SimNode } from '../../server/node/sim-node.ts';
import { StandingClock } from '../../storage/engine/engine-harness.ts';
import { answered } from '../transactions/txn-world.ts';

afterEach(() => {
  reset();
  plantMutations([]);
});

/** The scenario must pass, and must fail with the bug. */
async function proves(scenario: () => Promise<void>, bug: Mutation): Promise<void> {
  await scenario();
  reset();
  plantMutations([bug]);
  await assert.rejects(scenario(), `expected that ${bug} is found`);
}

const txnOf = (...success: TxnOperation[]): Command => ({ kind: 'txn', compares: [], success, failure: [] });
const increment = (key: string): TxnOperation => ({ kind: 'increment', key: keyOf(key), path: '/n', by: 1 });

/** Users' keys in `onDisk` are never cached, and each read of one ends only after `meanwhile`. */
function slowDisk({ node }: IndexWorld, onDisk: readonly string[], meanwhile: () => Promise<unknown>): void {
  const { engine, host } = node;
  const [lookup, read] = [engine.lookup.bind(engine), engine.read.bind(engine)];
  const isOnDisk = (space: number, key: Uint8Array): boolean =>
    host.groups.some(({ replicaId }) => spaceOf(replicaId, USER_DATA) === space) &&
    onDisk.includes(Buffer.from(key).toString());
  let isReading = false;
  mock.method(engine, 'lookupRecent', () => false);
  mock.method(engine, 'lookup', (...given: Parameters<typeof lookup>) =>
    !isReading && isOnDisk(given[0], given[1]) ? BLOCKED : lookup(...given),
  );
  mock.method(engine, 'read', async (...given: Parameters<typeof read>) => {
    isReading = true;
    const reading = read(...given);
    isReading = false;
    const found = await reading;
    if (isOnDisk(given[0], given[1])) await meanwhile();
    return found;
  });
}

test('a transaction that names gigabytes on disk is rejected before all its values are read', async () => {
  const world = await IndexWorld.started(1);
  const [written, ...keys] = world.keysOf(0, 200);
  const { engine } = world.node;
  const record = new Uint8Array(16 << 20);
  let reads = 0;
  slowDisk(world, keys, () => (++reads < 100 ? Promise.resolve() : new Promise(() => {})));
  const read = engine.read.bind(engine);
  mock.method(engine, 'read', async (...given: Parameters<typeof read>) => {
    const found = await read(...given);
    return keys.includes(Buffer.from(given[1]).toString()) ? { record, revision: 1 } : found;
  });
  const gets = keys.map((key): TxnOperation => ({ kind: 'get', key: keyOf(key) }));
  const outcome = await world.write(txnOf(...gets, putOperation(PARTITIONS, written!, '1')));
  assert.equal((outcome as CairnError).code, 'too_large');
});

test('Rule memory-is-budgeted: a writing transaction waits for memory before it keeps large values from disk', async () => {
  const memory = new MemoryBudget(1 << 20, new StandingClock());
  const sim = await SimNode.start(SimMachine.first(new Prng(1)), { memory });
  const names = Array.from({ length: 40 }, (_, i) => `{a}${i}`);
  for (const name of names) await sim.run(sim.put(name, '1'.repeat(4000)));
  await sim.run(sim.node.engine.flush());
  const { partitionCount } = sim.service;
  const gets = names.map((name): TxnOperation => ({ kind: 'get', key: hashKey(Buffer.from(name), partitionCount) }));
  const others = [memory.share('response'), memory.share('response')] as const;
  others[0].resize(1 << 20);
  assert.ok(others[1].tryGrow(1 << 20));
  const outcome = write(sim.node.service, txnOf(...gets, putOperation(partitionCount, '{a}new', '1')));
  await sim.machine.scheduler.runFor(500);
  assert.equal(await sim.run(sim.get('{a}new')), null);
  for (const share of others) share.release();
  assert.equal(answered(await sim.run(outcome)).results!.length, 41);
  assert.equal(memory.usedBytes, 0);
});

test('every kind of write that reads from disk gets through beside other writes and flushes', async () => {
  const world = await IndexWorld.started(1);
  const [key, other] = world.keysOf(0, 2) as [string, string];
  const [far, farOther] = world.keysOf(1, 2) as [string, string];
  const { service, engine } = world.node;
  slowDisk(world, [key, far], async () => {
    await Promise.all([put(service, other, '1'), put(service, farOther, '1')]);
    await engine.flush();
  });
  const commands: Command[] = [
    deletionOf(PARTITIONS, key),
    { kind: 'deleteUnchanged', keys: [keyOf(key)], upTo: LATEST },
    { kind: 'batch', operations: [deletionOf(PARTITIONS, key), putOperation(PARTITIONS, far, '{"n":5}')] },
    { kind: 'patch', format: 'merge', key: keyOf(key), patch: Buffer.from('{"n":7}'), expiry: null, condition: null },
    txnOf(increment(key)),
    txnOf(increment(key), increment(far)),
  ];
  for (const isIndexed of [false, true]) {
    if (isIndexed) await world.build('n', 'n');
    for (const command of commands) {
      answered(await world.write(putOperation(PARTITIONS, key, '{"n":1}')));
      answered(await world.write(command)).results?.forEach(answered);
    }
    await world.settle();
  }
  await world.check();
  assert.ok(world.node.host.groups.every(({ trackedReads }) => trackedReads.isEmpty));
  world.cluster.stopAll();
});

test("a mirror's step finds what it has read, although it decodes its keys anew", async () => {
  const world = await IndexWorld.started(2);
  const [key] = (await world.fill(1)) as [string];
  const rows = new RowWriter().open(new PayloadSlabs(1024));
  rows.reserve(100);
  rows.put(USER_DATA, keyOf(key), Buffer.from('1'), 0, '', 5);
  const application = {
    changes: rows.payload,
    partitionCount: PARTITIONS,
    generation: 1,
    above: 0,
    highest: 10,
    term: world.node.host.groups[0]!.raft.term,
    doneUpTo: () => 0,
    indexSet: () => new IndexSet(),
  };
  let reads = 0;
  slowDisk(world, [key], () => Promise.resolve(reads++));
  // The first step has no change. It raises the highest revision, so the second must look at the stored version.
  for (const first of [application.changes.length, 0])
    answered(await world.run(world.node.writer.execute(0, new ApplyStep(application, first, () => {}))));
  assert.equal(reads, 1);
  world.cluster.stopAll();
});

test('a write gets through if each of its reads evicts another of its keys from the cache', async () => {
  const world = await IndexWorld.started(3);
  const keys = (await world.fill(40)).sort();
  const onDisk = keys.slice(0, 1);
  slowDisk(world, onDisk, () => Promise.resolve(onDisk.push(keys[onDisk.length] ?? '')));
  const outcome = await world.write({ kind: 'deleteUnchanged', keys: keys.map(keyOf), upTo: LATEST });
  assert.equal(answered(outcome).deletedCount, 40);
  world.cluster.stopAll();
});

test('a row that changes while it is read is read again (rule fetched-rows-are-current)', () =>
  proves(async () => {
    const world = await IndexWorld.started(4);
    const [key] = (await world.fill(1)) as [string];
    let writesLeft = 1;
    slowDisk(world, [key], async () => {
      if (writesLeft-- > 0) await put(world.node.service, key, '{"n":100}');
    });
    const { results } = answered(await world.write(txnOf(increment(key))));
    writesLeft = Infinity;
    const starved = await world.write(txnOf(increment(key)));
    world.cluster.stopAll();
    assert.equal(Buffer.from(answered(results![0]!).found!.value).toString(), '101');
    assert.ok(starved instanceof CairnError && starved.code === 'overloaded');
  }, 'store-fetched-outlives-write'));

test('no row that was read is current after a snapshot (rule fetched-rows-are-current)', () => {
  const group = leadingGroup();
  const read = group.trackedReads.begin(USER_DATA, keyOf('a'));
  group.installed(group.replicaId + 1, 10, 1, 100);
  assert.equal(read.isCurrent, false);
});
