import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { isoTime, revisionToMs } from '../../../../src/base/times.ts';
import { RowList } from '../../../../src/streams/mirror/row-list.ts';
import { rangeOf } from '../../../../sim/cluster/mirrors/clients.ts';
import { staged, type MirrorWorld, type Story } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { assertRefused, PAIR, promotedByItself, promoting, stateOf, thirdSite, valuesAt } from './promotion-stories.ts';

const KEYS = ['a/changed', 'a/deleted', 'a/new'];
const DIVERGES = { catchesUp: false };

/** The standby has stored rows of a transaction, and loses its source before its mark gets there. */
async function rowsAboveMark(world: MirrorWorld): Promise<number> {
  const { a, b } = world;
  await world.put('a/changed', 1);
  await world.put('a/deleted', 1);
  await world.catchUp();
  const { partitions } = b.node.mirror;
  const apply = partitions.apply.bind(partitions);
  partitions.apply = async (...args) => ((await apply(...args)).length === 0 ? [] : new Promise(() => {}));
  const values = ['2', null, '2'];
  await world.run(
    world.writers.write(
      a,
      'txn',
      KEYS.map((key, i) => ({ key, value: values[i]! })),
    ),
  );
  await world.until(
    'rows are above the mark',
    () => b.committedRows().filter(({ revision }) => revision > b.mark).length === 3,
  );
  world.cutLink();
  await world.restart(b);
  return b.mark;
}

const forcedAtMark: Story = async (world) => {
  const { a, b } = world;
  const mark = await rowsAboveMark(world);
  const { forced, revision, time, firstRevision } = await world.promote({ force: true });
  assert.deepEqual([forced, revision, time], [true, mark, isoTime(revisionToMs(mark))]);
  assert.deepEqual(await valuesAt(world, b, ...KEYS), [1, 1, null], 'rows above the mark are shown');
  const past = await world.run(
    b.node.service.multiGet([Buffer.from('a/new')], { at: mark + 1 }).catch((error: unknown) => error),
  );
  assertRefused(past, 'history_gone', /history/);
  assert.ok((await world.put('a/new', 3)) >= firstRevision);

  world.healLink();
  await world.until('the old source has diverged', () => a.status().state === 'diverged', 15_000);
  await world.until('the new source knows that', () => b.status().unfencedSource === undefined);
  const refusal = await world.put('a/new', 4, { site: a }).catch((error: unknown) => error);
  assert.ok(refusal instanceof CairnError);
  const options = { ranges: [rangeOf('a/')], since: mark, withState: false, withPrevious: false, consumer: 'lost' };
  const watch = await world.run(a.node.service.openWatch(options));
  let event = await world.run(watch.next());
  while (event?.kind !== 'changes') event = await world.run(watch.next());
  assert.equal(event.changes.length, 3);
  watch.close();
};

test('a forced promotion shows exactly its mark, and fences the old source when that is back', async () => {
  await staged(PAIR, forcedAtMark, DIVERGES);
});

for (const stage of ['undoing', 'closing']) {
  test(`a forced promotion ends by itself when its leader dies while it is ${stage}`, () =>
    staged(
      { ...PAIR, mirrorNodes: 3 },
      async (world) => {
        const { b } = world;
        await rowsAboveMark(world);
        void promoting(b, true);
        await world.until(stage, () => stateOf(b).promotion?.stage === stage);
        b.cluster.kill(b.metaLeader!, 'power-loss');
        await promotedByItself(world, b);
        assert.deepEqual(await valuesAt(world, b, ...KEYS), [1, 1, null]);
        await world.run(b.start());
      },
      DIVERGES,
    ));
}

test('more rows above the mark than one request takes are undone, also from tables', () =>
  staged(
    PAIR,
    async (world) => {
      const { b } = world;
      await world.put('a/700', 1);
      await world.catchUp();
      world.cutLink();
      await world.pass(100);
      const rows = new RowList();
      for (let i = 0; i < 1500; i++) rows.add(Buffer.from(`a/${i}`), b.mark + 1 + i, Buffer.from('\u00002'));
      await world.run(b.node.mirror.partitions.apply(stateOf(b).generation, [rows.bytes]));
      await world.run(b.compact());
      await world.promote({ force: true });
      const read = await world.run(world.clients.read(b, {}, 'a/'));
      assert.ok(read?.kind === 'snapshot');
      assert.deepEqual(
        read.items.map(({ key, value }) => [key, value]),
        [['a/700', '1']],
      );
    },
    DIVERGES,
  ));

test('a planned promotion whose source dies after the fence can be forced', () =>
  staged(
    PAIR,
    async (world) => {
      const { a, b } = world;
      await world.put('a/1', 1);
      const planned = promoting(b);
      await world.until('the fence is stored', () => stateOf(a).fence !== undefined);
      a.kill('power-loss');
      assertRefused(await world.run(planned), 'unavailable', /--force/);
      assert.equal((await world.promote({ force: true })).forced, true);
      assert.equal(await world.get(b, 'a/1'), 1);
      await world.run(a.start());
      await world.until('the old source has ended its fence', () => a.mark > 0);
    },
    DIVERGES,
  ));

test('a fenced source whose standby has died is promoted by force, and that standby follows it again', () =>
  staged(PAIR, async (world) => {
    const { a, b } = world;
    await world.put('a/1', 1);
    void promoting(b);
    await world.until('the fence is stored', () => stateOf(a).fence !== undefined);
    b.kill('power-loss');
    assertRefused(await world.run(promoting(a)), 'mirror_refused', /--force/);
    assert.ok(!((await world.run(promoting(a, true))) instanceof CairnError));
    await world.put('a/2', 2);
    await world.run(b.start());
    await world.catchUp();
    assert.equal(stateOf(b).promotion?.stage, 'refused');
    assert.deepEqual(await valuesAt(world, b, 'a/1', 'a/2'), [1, 2]);
  }));

test('a standby that completes its promotion after that way out is fenced, and tells how to save its writes', () =>
  staged(
    PAIR,
    async (world) => {
      const { a, b } = world;
      void promoting(b);
      await world.until('the standby stops following', () => stateOf(b).promotion?.stage === 'closing');
      b.kill('power-loss');
      const promotion = await world.run(promoting(a, true));
      assert.ok(!(promotion instanceof CairnError));
      await world.run(b.start());
      await world.until('the standby has diverged', () => b.status().state === 'diverged');
      assert.match(b.status().error!, new RegExp(`two clusters were promoted.*watch --since ${promotion.revision} `));
      assert.equal(a.status().role, 'source');
    },
    DIVERGES,
  ));

test('an edge with a change that a forced promotion has lost diverges', () =>
  staged(
    PAIR,
    async (world) => {
      const edge = await thirdSite(world, '');
      world.cutLink();
      const revision = await world.put('a/lost', 1);
      await world.until('the edge has the write', () => edge.mark >= revision);
      await world.promote({ force: true });
      world.healLink();
      await world.until('the edge has diverged', () => edge.status().state === 'diverged');
      edge.cluster.stopAll();
    },
    DIVERGES,
  ));
