import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { gunzipSync } from 'node:zlib';
import type { Node } from '../../../src/server/node/node.ts';
import type { Consumer, ConsumerSpec } from '../../../src/database/watch/consumer.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { ChangeCopier } from '../../../src/streams/backup/write/change-copier.ts';
import { DEFAULT_TUNING } from '../../../src/streams/backup/write/tuning.ts';
import { changesOf } from '../../../src/streams/backup/format/names.ts';
import { INLINE_COMPRESSOR } from '../../../sim/ports/inline-compressor.ts';
import { MemoryTarget, type TargetFault } from '../../../sim/ports/memory-target.ts';

/** Copies the changes of a consumer to files in memory, as the backup does. */
class Sink {
  readonly copier: ChangeCopier;
  readonly #target: MemoryTarget;
  fault: TargetFault | null = null;
  errors = 0;

  constructor({ staged }: World, { consumer, checkpoint }: ReturnType<World['add']>) {
    const { clock } = staged.cluster.hosts[0]!.running!.machine;
    const target = (this.#target = new MemoryTarget({ clock, fault: () => this.fault }));
    const tuning = { ...DEFAULT_TUNING, fileMs: 100, quietMs: 1000, pauseMs: 50 };
    const onError = (): void => void this.errors++;
    this.copier = new ChangeCopier(
      { target, consumer, clock, tuning, onError, compressor: INLINE_COMPRESSOR },
      checkpoint,
    );
  }

  /** The values in the files. Each change must lie between the two revisions in the name of its file. */
  get stored(): unknown[] {
    return [...this.#target.files].flatMap(([name, bytes]) => {
      const { from, to } = changesOf([{ name, bytes: bytes.length }])[0]!;
      const lines = gunzipSync(bytes).toString().split('\n').filter(Boolean);
      return lines.map((line) => {
        const { value, revision } = JSON.parse(line) as { value: unknown; revision: number };
        assert.ok(from < revision && revision <= to, `${name} has a change at ${revision}`);
        return value;
      });
    });
  }
}

/** A cluster that keeps no history unless a consumer holds it. */
class World {
  readonly staged: StagedCluster;

  private constructor(nodes: number) {
    this.staged = new StagedCluster(1, { nodes, groups: 1, limits: { ...ROOMY, historyWindowMs: 0 } });
  }

  static async start(t: TestContext, nodes: number): Promise<World> {
    const world = new World(nodes);
    await world.staged.start();
    t.after(() => world.staged.cluster.stopAll());
    return world;
  }

  get nodes(): Node[] {
    return this.staged.cluster.hosts.map(({ running }) => running!.node);
  }

  /** Adds a consumer on every node, with the present as its checkpoint. */
  add(name: string, spec: Partial<ConsumerSpec> = {}): { consumer: Consumer; checkpoint: number } {
    const checkpoint = Math.max(...this.nodes.map(({ host }) => host.now()));
    const fetchCheckpoint = (): Promise<number> => Promise.resolve(checkpoint);
    const all = { name, isOn: () => true, fetchCheckpoint, historyPollMs: 100, historyMs: 3_600_000 };
    const [consumer] = this.nodes.map(({ consumers }) => consumers.add({ ...all, minReserves: 0, ...spec }));
    return { consumer: consumer!, checkpoint };
  }

  /** Overwrites one key, with a second before and after each value. */
  async write(...values: string[]): Promise<void> {
    for (const value of values) {
      await this.staged.scheduler.runFor(1000);
      assert.equal(await this.staged.run(this.staged.put(this.staged.cluster.hosts[0]!, 'key', value)), 'ok');
      await this.staged.scheduler.runFor(1000);
      for (const { engine } of this.nodes) await this.staged.run(engine.flush());
    }
  }

  /** Compacts every node, and returns their history floors. */
  async compact(): Promise<number[]> {
    for (const { engine } of this.nodes) await this.staged.run(engine.compact());
    return this.nodes.map(({ engine }) => engine.history.floor);
  }

  /** The values from the checkpoint on, up to `last`. */
  async read(added: ReturnType<World['add']>, last: string): Promise<unknown[]> {
    const sink = new Sink(this, added);
    const run = sink.copier.loop;
    const read = this.staged.scheduler.sleep(5000).then(() => run.stop());
    await this.staged.run(Promise.all([run.run(), read]));
    assert.equal(sink.stored.at(-1), last);
    return sink.stored;
  }
}

test('Rule consumers-keep-their-history: every node holds from the lowest checkpoint, and a drop frees one hold', async (t) => {
  const world = await World.start(t, 3);
  const slow = world.add('slow');
  await world.write('a', 'b');
  const fast = world.add('fast');
  await world.write('c', 'd');
  assert.deepEqual(await world.compact(), Array(3).fill(slow.checkpoint));
  assert.deepEqual(await world.read(slow, 'd'), ['a', 'b', 'c', 'd']);

  for (const { consumers } of world.nodes) consumers.drop('slow');
  await world.write('e');
  assert.deepEqual(await world.compact(), Array(3).fill(fast.checkpoint));
  assert.deepEqual(await world.read(fast, 'e'), ['c', 'd', 'e']);
  await assert.rejects(world.read(slow, 'e'), { code: 'history_gone' });

  for (const { consumers } of world.nodes) consumers.drop('fast');
  await world.write('f');
  assert.ok((await world.compact()).every((floor) => floor > fast.checkpoint));
});

for (const [why, spec] of [
  ['is too far behind', { historyMs: 500 }],
  ['needs more free space than the disk has', { minReserves: Infinity }],
  ['is off', { isOn: () => false }],
] as const) {
  test(`a consumer that ${why} loses its history, and another one keeps its own`, async (t) => {
    const world = await World.start(t, 1);
    const limited = world.add('limited', spec);
    await world.write('a', 'b');
    const other = world.add('other');
    await world.write('c', 'd');
    assert.deepEqual(await world.compact(), [other.checkpoint]);
    await assert.rejects(world.read(limited, 'd'), { code: 'history_gone' });
    assert.deepEqual(await world.read(other, 'd'), ['c', 'd']);
  });
}

test('a consumer whose sink is down delays no other, keeps its recent changes, and misses nothing', async (t) => {
  const world = await World.start(t, 1);
  const { staged } = world;
  const [down, up] = [new Sink(world, world.add('down')), new Sink(world, world.add('up'))];
  down.fault = 'fails';
  const runs = [down.copier, up.copier];
  for (const { loop } of runs) void loop.run();
  await world.write('a', 'b', 'c');
  await staged.until('one consumer has everything', () => up.stored.length === 3);
  assert.ok(down.errors > 0 && runs[0]!.checkpoint < runs[1]!.checkpoint);
  assert.ok(world.nodes[0]!.watches.recent.hasAllAfter(0, runs[0]!.seenUpTo));
  down.fault = null;
  await staged.until('both have everything', () => down.stored.length === 3);
  assert.deepEqual([down.stored, up.stored], Array(2).fill(['a', 'b', 'c']));
  for (const { loop } of runs) loop.stop();
});

test('the checkpoint of a consumer that catches up never passes a change that the sink lacks', async (t) => {
  const world = await World.start(t, 1);
  const { staged } = world;
  const sink = new Sink(world, world.add('slow'));
  sink.fault = { slowMs: 300 };
  const run = sink.copier.loop;
  const write = async (): Promise<void> => {
    await staged.scheduler.sleep(10);
    for (let i = 0; i < 200; i++) {
      await staged.put(staged.cluster.hosts[0]!, 'key', String(i));
      await staged.scheduler.sleep(10);
    }
    await staged.scheduler.sleep(3000);
    run.stop();
  };
  await staged.run(Promise.all([run.run(), write()]));
  assert.equal(sink.stored.length, 200);
});

test('two consumers cannot have one name', async (t) => {
  const world = await World.start(t, 1);
  world.add('twin');
  assert.throws(() => world.add('twin'), /twin exists already/);
});
