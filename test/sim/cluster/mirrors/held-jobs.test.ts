// Rule former-sources-hold-their-jobs, and what else a replaced source keeps and claims.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SinkError, type Sinks } from '../../../../src/ports/sink.ts';
import { INLINE_COMPRESSOR } from '../../../../sim/ports/inline-compressor.ts';
import { MemoryTarget } from '../../../../sim/ports/memory-target.ts';
import { staged, type MirrorWorld, type Story, type WorldShape } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { DAY_MS, PAIR, stateOf } from './promotion-stories.ts';

const STALE = { consistency: 'stale' } as const;

/** The sink of a feed and the target of a backup. */
class Outside {
  readonly files = new Map<string, Uint8Array>();
  delivered = '';
  isReachable = true;
  readonly sinks: Sinks = {
    allowed: [],
    compressor: INLINE_COMPRESSOR,
    check: () => Promise.resolve(),
    open: () => ({ send: async (body) => this.#receive(body), close: () => undefined }),
    openFolder: () => assert.fail('no feed has a folder'),
  };

  get content(): string[] {
    return [this.delivered, ...this.files.keys()];
  }

  #receive(body: Uint8Array): void {
    if (!this.isReachable) throw new SinkError('the receiver is out of reach');
    this.delivered += Buffer.from(body).toString();
  }
}

/** The source has a feed, a backup, and a lease that expires in 10 seconds. */
function withJobs(shape: WorldShape, story: (world: MirrorWorld, outside: Outside) => Promise<void>): Promise<void> {
  const prepared: Story = async (world) => {
    const { a } = world;
    const outside = new Outside();
    const backups = { openTarget: () => new MemoryTarget({ files: outside.files }), compressor: INLINE_COMPRESSOR };
    a.moreOptions = { backups, feeds: { sinks: outside.sinks } };
    await world.restart(a);
    assert.equal(a.node.settings.role.jobHold.isPossible, false);
    await world.startMirror();
    const sink = { type: 'webhook', url: 'https://receiver.invalid/' };
    await world.run(a.node.backups!.set({ address: '/backup', settings: {}, keep: '1h', baseEveryMs: 3_600_000 }));
    await world.run(a.node.feeds!.put(null, 'f', { prefix: 'a/', sink }));
    await world.until('the backup runs', () => a.node.backups!.progress?.state === 'following');
    await world.put('a/lease', 1, { ttlSeconds: 10 });
    await world.until('the feed runs', () => outside.delivered.includes('a/lease'));
    await world.pass(3000);
    await story(world, outside);
  };
  return staged({ ...PAIR, ...shape }, prepared, { startsMirror: false, catchesUp: false });
}

async function replaceSource(world: MirrorWorld): Promise<void> {
  await world.promote({ force: true });
  await world.put('a/lease', 2);
  await world.pass(12_000);
}

function fenced(world: MirrorWorld): Promise<void> {
  return world.until('the old source is fenced', () => stateOf(world.a).mark !== null);
}

for (const sourceNodes of [1, 3]) {
  test(`a replaced source of ${sourceNodes} nodes without --mirror-from sends nothing after a start, and is not ready`, () =>
    withJobs({ sourceNodes }, async (world, outside) => {
      const { a } = world;
      a.kill('power-loss');
      const before = outside.content;
      await replaceSource(world);
      a.following = null;
      world.cutLink();
      await world.restart(a);
      await world.pass(2000);
      world.healLink();
      await fenced(world);
      await world.pass(10_000);
      assert.deepEqual(outside.content, before);
      assert.equal(a.node.service.readiness().ready, false);
      assert.match(a.status().warnings!.join(), /"b" was promoted by force/);
    }));
}

test('a replaced source that no fence reaches sends nothing after a pause, until its standby is forgotten', () =>
  withJobs({}, async (world, outside) => {
    const { a, b } = world;
    const { events } = a.metaLeader!.running!.machine;
    events.pause();
    const before = outside.content;
    b.following = null;
    await world.restart(b);
    await replaceSource(world);
    events.resume(false);
    await world.pass(20_000);
    assert.deepEqual(outside.content, before);
    assert.match(a.status().warnings!.join(), /b1:9090 was promoted.*cairn mirror forget/);
    assert.match((await world.run(a.node.feeds!.get('f'))).error!, /was promoted/);
    assert.match((await world.run(a.node.backups!.status()))!.progress!.trouble!, /was promoted/);
    await world.run(a.node.mirror.forgetStandby('b'));
    await world.until('the feed goes on', () => outside.delivered.includes('"expire"'));
    await world.until('the backup goes on', () => a.node.backups!.progress?.state === 'following');
  }));

test('Rule former-sources-hold-their-jobs: the standby is asked before a feed retries after an isolation', () =>
  withJobs({}, async (world, outside) => {
    world.cutLink();
    outside.isReachable = false;
    world.b.following = null;
    await world.restart(world.b);
    await replaceSource(world);
    const { jobHold } = world.a.node.settings.role;
    assert.equal(jobHold.reason, null);
    world.healLink();
    outside.isReachable = true;
    await assert.rejects(world.run(jobHold.pass(true)), /was promoted/);
    await world.pass(30_000);
    assert.doesNotMatch(outside.delivered, /"expire"/);
  }));

test('a start holds the jobs until the standby follows, and only once for a dead standby', () =>
  withJobs({}, async (world, outside) => {
    const delivers = async (key: string, limitMs: number): Promise<void> => {
      const writing = world.insist('a write', () => world.writers.write(world.a, 'single', [{ key, value: '1' }]));
      await world.until(`the feed delivers ${key}`, () => outside.delivered.includes(key), limitMs);
      await world.run(writing);
    };
    await world.restart(world.a);
    await delivers('a/alive', 6000);
    world.cutLink();
    await world.restart(world.a);
    await delivers('a/dead', 10_000);
    await world.pass(10_000);
    await delivers('a/later', 1000);
  }));

test('a source that returns after the limit of its hold keeps its lost writes, and reports how stale it is', () => {
  const story: Story = async (world) => {
    const { a } = world;
    await world.pass(3000);
    world.cutLink();
    const lost = await world.put('a/lost', 1);
    await world.remove('a/lost');
    a.kill('power-loss');
    const { revision } = await world.promote({ force: true });
    await world.pass(30_000);
    await world.restart(a);
    await world.pass(12_000);
    await world.run(a.compact());
    world.healLink();
    await world.until('the old source has diverged', () => a.hasDiverged);
    assert.ok(a.status().stalenessMs! >= 42_000);
    await world.pass(30_000);
    await world.run(a.compact());
    assert.ok(a.node.engine.history.floor <= revision);
    assert.ok(await world.run(world.clients.get(a, 'a/lost', { ...STALE, at: lost })));
  };
  const shape = { ...PAIR, historyWindowMs: 1000, skewMs: DAY_MS, tuning: { feeds: { historyMs: 20_000 } } };
  return staged(shape, story, { catchesUp: false });
});

test('a source does not list the old mark of a standby that was emptied', () =>
  staged(PAIR, async (world) => {
    await world.pass(3000);
    world.cutLink();
    await world.pass(2000);
    const caller = { identity: null, prefixes: [''], standby: 'b', historyId: '' };
    await world.run(world.a.node.mirror.source.beat(caller, { mark: 0 }));
    await world.until('no mark is listed', () => world.a.status().standbys![0]!.revision === 0, 1000);
  }));
