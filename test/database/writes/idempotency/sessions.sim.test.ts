import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../../sim/cluster/host.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import type { WriteName } from '../../../../src/encoding/codec/client-hot-codec.ts';
import { answerFields } from '../../../../src/database/commands/command-codec.ts';
import type { Answer, Command, Outcome } from '../../../../src/database/commands/command.ts';
import { Effort, MAX_COMPARED_BYTES } from '../../../../src/database/commands/effort.ts';
import { holdsUnlike } from '../../../base/holds-unlike.ts';
import { PARTITIONS, txnOf, TxnWorld } from '../../transactions/txn-world.ts';
import { deletionOf, named, putOf, write, type PutOptions } from '../../../../sim/writing.ts';
import { withRetry } from '../../../../src/database/writes/idempotency/idempotency-keys.ts';
import { slotKeyOf } from '../../../../src/database/writes/idempotency/sessions.ts';
import { Step, type Evaluation } from '../../../../src/database/writes/step.ts';
import { RETRIES } from '../../../../src/storage/lsm/row-key.ts';

const CLIENT = new Uint8Array(16).fill(0xc3);

function name(sequence: number, repeated = false, slot = 3): WriteName {
  return { client: CLIENT, slot, sequence, repeated };
}

class SessionWorld extends TxnWorld {
  static async begun(seed: number): Promise<SessionWorld> {
    const world = new SessionWorld(seed);
    await world.start();
    return world;
  }

  send(command: Command, by: WriteName, to: Host = this.nodes[0]!): Promise<Outcome> {
    return this.run(write(named(this.serviceOf(to), by), command));
  }

  store(key: string, value: string, by: WriteName, options: PutOptions = {}, to?: Host): Promise<Outcome> {
    return this.send(putOf(PARTITIONS, key, JSON.stringify(value), options), by, to);
  }

  show(key: string): Promise<unknown> {
    return this.run(
      this.get(
        this.nodes.find(({ running }) => running !== null)!,
        key,
      ),
    );
  }

  async lead(partition: number, next: Host): Promise<void> {
    const leader = this.cluster.leaderOf(partition)!;
    if (leader === next) return;
    const { raft } = this.group(leader, partition);
    await this.until('the next leader has the log', () => {
      return raft.transferLeadership(raft.progress.find(({ nodeId }) => nodeId === next.name)!.id) === null;
    });
    await this.until('it leads', () => this.cluster.leaderOf(partition) === next && this.cluster.isWhole);
  }
}

function codeOf(outcome: Outcome): string {
  return outcome instanceof CairnError ? outcome.code : 'ok';
}

test('Rule retries-meet-their-record: a write that a client repeats takes effect once, on any node and under later leaders', () =>
  holdsUnlike('session-not-asked', async () => {
    const world = await SessionWorld.begun(1);
    const first = await world.store('a', 'first', name(1));
    assert.equal(codeOf(first), 'ok');
    await world.store('a', 'second', name(1, false, 4));
    for (const node of world.nodes) assert.deepEqual(await world.store('a', 'first', name(1, true), {}, node), first);
    const [key] = world.keysOf(0, 1);
    const leader = world.cluster.leaderOf(0)!;
    const before = await world.store(key!, 'first', name(2));
    await world.store(key!, 'second', name(2, false, 4));
    world.cluster.kill(leader, 'power-loss');
    await world.until('another node leads', () => world.cluster.isWhole);
    const other = world.nodes.find(({ running }) => running !== null)!;
    assert.deepEqual(await world.store(key!, 'first', name(2, true), {}, other), before);
    assert.deepEqual([await world.show('a'), await world.show(key!)], ['second', 'second']);
    world.cluster.stopAll();
  }));

test('a leader does not trust what it knew of sessions when it led before', () =>
  holdsUnlike('session-term-ignored', async () => {
    const world = await SessionWorld.begun(2);
    const [key] = world.keysOf(0, 1);
    const before = world.cluster.leaderOf(0)!;
    const other = world.nodes.find((node) => node !== before)!;
    await world.store(key!, 'one', name(2));
    await world.lead(0, other);
    const second = await world.store(key!, 'two', name(3));
    await world.store(key!, 'three', name(1, false, 4));
    await world.lead(0, before);
    assert.deepEqual(await world.store(key!, 'two', name(3, true)), second);
    assert.equal(await world.show(key!), 'three');
    world.cluster.stopAll();
  }));

test('a write takes no effect after its client has given it up and written again', () =>
  holdsUnlike('session-late-write-taken', async () => {
    const world = await SessionWorld.begun(3);
    await world.store('a', 'next', name(2));
    assert.equal(codeOf(await world.store('a', 'late', name(1))), 'deadline_exceeded');
    assert.equal(await world.show('a'), 'next');
    world.cluster.stopAll();
  }));

test('the first attempt takes no effect after the second was refused', () =>
  holdsUnlike('session-refusal-forgotten', async () => {
    const world = await SessionWorld.begun(4);
    const absent = { condition: { absent: true } } as const;
    await world.store('a', 'there', name(1, false, 4));
    const refused = await world.store('a', 'new', name(1, true), absent);
    assert.equal(codeOf(refused), 'precondition_failed');
    await world.send(deletionOf(PARTITIONS, 'a'), name(2, false, 4));
    assert.equal(codeOf(await world.store('a', 'new', name(1), absent)), 'precondition_failed');
    assert.equal(await world.show('a'), null);
    world.cluster.stopAll();
  }));

test('Rule retries-meet-their-record: a transaction that another partition would refuse by now gets its first answer', async (t) => {
  // The simulated disk is small, so 4 MiB of values stand for the limit.
  const compare = Reflect.get(Effort.prototype, 'compare');
  t.mock.method(Effort.prototype, 'compare', function (this: Effort, bytes: number) {
    compare.call(this, (bytes * MAX_COMPARED_BYTES) / (4 << 20));
  });
  const world = await SessionWorld.begun(6);
  const [home] = world.keysOf(0, 1);
  const keys = world.keysOf(1, 300);
  for (const [i, key] of keys.entries()) {
    // The simulated log is small, and may have no room for a moment.
    const store = (): Promise<Outcome> => world.store(key, 'x'.repeat(13_998), name(i + 1, false, 4));
    while (codeOf(await store()) === 'overloaded') await world.scheduler.runFor(10);
  }
  for (const key of [home!, keys[0]!]) await world.store(key, 'short', name(1, false, 5));
  const compares = [home!, ...keys].map((key) => {
    const { key: placed } = putOf(PARTITIONS, key, '');
    return { target: 'value', key: placed, path: '', operator: '!=', value: Buffer.from('"no"') } as const;
  });
  // It makes the last value so large that the partition has too much to look at the next time.
  const txn: Command = { ...txnOf({ put: { [home!]: 'done', [keys[0]!]: 'y'.repeat(12_000) } }), compares };
  const first = await world.send(txn, name(1));
  assert.equal((first as Answer).succeeded, true);
  assert.deepEqual(await world.send(txn, name(1, true)), first);
  assert.equal(codeOf(await world.send(txn, name(2, true))), 'too_large');
  assert.equal(codeOf(await world.send(txn, name(2))), 'too_large', 'also when the first attempt comes last');
  world.cluster.stopAll();
});

test("a first write that an earlier release has recorded in its slot's row is not repeated", async () => {
  const world = await SessionWorld.begun(1);
  const [key] = world.keysOf(0, 1);
  const client = Buffer.from(CLIENT).toString('latin1');
  const slotKey = slotKeyOf({ by: 'session', client, slot: 3, sequence: 1, isRepeated: false });
  class OldRecord extends Step {
    evaluate({ revision, rows }: Evaluation): Outcome {
      rows.put(RETRIES, slotKey, Uint8Array.of(1, 0, 0, 0, 0, 0, 0, 0), 0, '');
      return { revision };
    }
  }
  const first = await world.run(world.cluster.leaderOf(0)!.running!.node.writer.execute(0, new OldRecord()));
  const repeated = await world.store(key!, 'again', name(1, true));
  assert.deepEqual([(repeated as Answer).revision, await world.show(key!)], [(first as Answer).revision, null]);
  world.cluster.stopAll();
});

test('a client can not name itself so that its rows are taken for those of idempotency keys', async () => {
  const world = await SessionWorld.begun(7);
  const client = Buffer.from('key/aaaaaaaaaaaa');
  await world.store('a', 'first', { client, slot: 0x6161, sequence: 1, repeated: false });
  const keyed = withRetry(putOf(PARTITIONS, 'a', '"second"'), 'a'.repeat(14));
  assert.equal(codeOf(await world.run(write(world.serviceOf(world.nodes[0]!), keyed))), 'ok');
  world.cluster.stopAll();
});

test('every kind of write gives its first answer again', async () => {
  const world = await SessionWorld.begun(5);
  const keys = world.keysApart(3);
  const operations = [...keys.map((key) => putOf(PARTITIONS, key, '1') as never), deletionOf(PARTITIONS, 'absent')];
  const there = putOf(PARTITIONS, keys[0]!, '"b"');
  const commands: readonly Command[] = [
    { kind: 'batch', operations },
    { kind: 'patch', key: there.key, format: 'merge', patch: Buffer.from('2'), expiry: null, condition: null },
    txnOf({ get: keys, put: Object.fromEntries(keys.map((key) => [key, 1])) }),
    txnOf({ get: [keys[0]!], put: { [keys[0]!]: 'x' } }),
    deletionOf(PARTITIONS, keys[1]!),
    deletionOf(PARTITIONS, keys[1]!),
  ];
  for (const [i, command] of commands.entries()) {
    const first = await world.send(command, name(i + 1));
    assert.equal(codeOf(first), 'ok');
    await world.store(keys[0]!, `after ${i}`, name(i + 1, false, 4));
    const again = await world.send(command, name(i + 1, true), world.nodes[1]);
    // The second deletion wrote nothing, so it was evaluated again.
    const told = (outcome: Outcome): unknown => answerFields(command.kind, outcome as Answer);
    if (i < 5) assert.deepEqual(told(again), told(first), command.kind);
    else assert.equal((again as Answer).deleted, false);
    assert.equal(await world.show(keys[0]!), `after ${i}`);
  }
  world.cluster.stopAll();
});
