import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { LATEST } from '../../../src/storage/lsm/row-key.ts';
import type { ChangesRequest } from '../../../src/database/watch/change-reader.ts';
import type { ChangeList } from '../../../src/database/watch/change.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { EVERYTHING, StagedWatch } from '../../sim/cluster/staged-watch.ts';
import { put } from '../../../sim/writing.ts';

/** One node that keeps no history unless somebody needs it. */
async function lonelyNode(): Promise<{ readonly world: StagedCluster; readonly host: Host }> {
  const world = new StagedCluster(1, { nodes: 1, groups: 1, limits: { ...ROOMY, historyWindowMs: 0 } });
  await world.start();
  return { world, host: world.cluster.hosts[0]! };
}

/** Merges tables, which drops all history that nobody keeps. */
async function compact(world: StagedCluster, host: Host): Promise<void> {
  const { engine } = host.running!.node;
  for (const value of ['a', 'b']) {
    assert.equal(await world.run(world.put(host, 'other', value)), 'ok');
    await world.run(engine.flush());
  }
  await world.run(engine.compact());
}

function read({ running }: Host, request: Partial<ChangesRequest>): Promise<ChangeList> {
  const { watches } = running!.node;
  const all = { partitions: [0], ranges: EVERYTHING, after: 0, within: null, upTo: LATEST, withPrevious: false };
  return watches.reader.read({ ...all, maxBytes: 1 << 20, ...request }, () => 0);
}

test('a watch that began with the state keeps the history only until it has caught up', async () => {
  const { world, host } = await lonelyNode();
  assert.equal(await world.run(world.put(host, 'key', 'value')), 'ok');
  const watch = await world.run(StagedWatch.open(host, { withState: true }));
  await world.scheduler.runFor(2_000);
  await compact(world, host);
  const historyFloor = host.running!.node.engine.history.floor;
  assert.ok(historyFloor > watch.from, `the history begins at ${historyFloor}, the watch at ${watch.from}`);
  world.cluster.stopAll();
});

test('Rule watches-miss-nothing: a watch that goes on behind an expiry of which nothing is left says that the history is gone', async () => {
  const { world, host } = await lonelyNode();
  const first = await world.run(StagedWatch.open(host));
  assert.equal(await world.run(world.put(host, 'key', 'short', 1)), 'ok');
  await world.scheduler.runFor(500);
  assert.deepEqual(first.story, ['key=short']);
  first.close();
  await world.scheduler.runFor(6_000);
  await compact(world, host);
  const second = await world.run(StagedWatch.open(host, { since: first.told }));
  await world.scheduler.runFor(2_000);
  assert.equal(second.error, 'history_gone', `told ${second.story.join(' ')}`);
  world.cluster.stopAll();
});

test('keys that expire at the same revision come in several lists, or not at all when the history begins there', async () => {
  const { world, host } = await lonelyNode();
  const { engine, host: groups, service } = host.running!.node;
  const watch = await world.run(StagedWatch.open(host));
  const expiresAtMs = host.machine.clock.wallMs() + 1_000;
  for (let i = 0; i < 20; i++) {
    await world.run(put(service, `key:${i}`, `"${'x'.repeat(2_800)}"`, { expiresAtMs }));
  }
  await world.scheduler.runFor(1_500);
  const expired = watch.events.filter(({ kind }) => kind === 'expire');
  assert.equal(expired.length, 20);
  const at = expired[0]!.revision;
  const pin = engine.history.pin(at);
  const upTo = groups.now();
  // Also when each has a large value before, which the client wants.
  const some = await world.run(read(host, { after: at - 1, upTo, withPrevious: true, maxBytes: 10_000 }));
  assert.ok(some.changes.length < 6, `${some.changes.length} values at once`);
  const rest = { after: some.to, within: some.within, upTo };
  assert.equal((await world.run(read(host, rest))).changes.length, 20 - some.changes.length);
  watch.close();
  await world.scheduler.runFor(5_000);
  await compact(world, host);
  assert.equal(engine.history.floor, at);
  await assert.rejects(world.run(read(host, rest)), { code: 'history_gone' });
  pin.release();
  world.cluster.stopAll();
});

test('a change keeps little memory on a node without others', async () => {
  const { world, host } = await lonelyNode();
  const { from } = await world.run(StagedWatch.open(host));
  assert.equal(await world.run(world.put(host, 'key', 'value')), 'ok');
  await world.scheduler.runFor(100);
  const { changes } = await world.run(read(host, { after: from, upTo: host.running!.node.host.now() }));
  assert.equal(changes.length, 1);
  assert.ok(changes[0]!.bytes.buffer.byteLength <= 16_384, `${changes[0]!.bytes.buffer.byteLength} bytes`);
  world.cluster.stopAll();
});

test('a watch of a range without keys is refused', async () => {
  const { world, host } = await lonelyNode();
  const ranges = [{ startKey: Buffer.from('b'), endKey: Buffer.from('a') }];
  await assert.rejects(world.run(StagedWatch.open(host, { ranges })), { code: 'invalid_request' });
  world.cluster.stopAll();
});

test('the watch of a backup gets all changes in few rounds', async () => {
  const roundsOf = async (consumer: string): Promise<number> => {
    const { world, host } = await lonelyNode();
    const watch = await world.run(StagedWatch.open(host, { consumer }));
    for (let i = 0; i < 100; i++) {
      assert.equal(await world.run(world.put(host, `key${i}`, 'value')), 'ok');
      await world.scheduler.runFor(10);
    }
    await world.scheduler.runFor(600);
    assert.equal(watch.story.length, 100);
    const { rounds } = host.running!.node.watches.feed;
    world.cluster.stopAll();
    return rounds;
  };
  const [usual, bulk] = [await roundsOf(''), await roundsOf('backup')];
  assert.ok(usual >= 100 && bulk <= 20, `${usual} and ${bulk} rounds`);
});

test('what only a backup needs is dropped when it has read it, and what a client may need is kept', async () => {
  const keptBytes = async (hasClient: boolean): Promise<number> => {
    const { world, host } = await lonelyNode();
    const watch = await world.run(StagedWatch.open(host, { consumer: 'backup' }));
    if (hasClient) await world.run(StagedWatch.open(host, {}));
    for (const count of [500, 1]) {
      await world.run(Promise.all(Array.from({ length: count }, (_, i) => world.put(host, `key${i}`, 'value'))));
      await world.scheduler.runFor(1500);
    }
    assert.equal(watch.story.length, 501);
    const { bytes } = host.running!.node.watches.recent;
    world.cluster.stopAll();
    return bytes;
  };
  const [alone, withClient] = [await keptBytes(false), await keptBytes(true)];
  assert.ok(alone < 200 && withClient > 500 * 50, `${alone} and ${withClient} bytes`);
});
