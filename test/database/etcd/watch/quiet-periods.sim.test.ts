import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { nodeOf, put, remove, span, WatchWorld } from './watch-world.ts';

const WINDOW = { historyWindowMs: 4000 };

/** Other keys change until everything before this call has left the history. */
async function outlastHistory(world: WatchWorld): Promise<void> {
  const before = await world.write(put('other'));
  for (let i = 0; i < 6; i++) {
    await world.cluster.sleep(1000);
    await world.write(i % 2 === 0 ? remove('other') : put('other'));
  }
  await world.compactTables();
  assert.ok(nodeOf(world.leader).engine.history.floor > before);
  // The copies in memory can outlast the history.
  for (const host of world.cluster.hosts) {
    const { recent } = nodeOf(host).watches;
    if (recent.bytes > 0) recent.dropUpTo(0, before);
  }
}

for (const role of ['follower', 'withoutReplica'] as const) {
  test(`Rule etcd-quiet-watches-resume: a quiet watcher gets no response, and resumes on any node (${role})`, () =>
    WatchWorld.play(4, WINDOW, async (world) => {
      const first = world.connect(world[role]);
      await first.create(span('a', 'c'));
      const startRevision = (await world.write(put('a'))) + 1;
      await outlastHistory(world);
      assert.equal(first.responses.length, 2);
      first.end(null);
      await world.write(remove('a'));
      for (const host of world.cluster.hosts) {
        const client = world.connect(host);
        await client.create({ ...span('a', 'c'), startRevision });
        await client.progress();
        assert.deepEqual(client.story(), ['-a']);
      }
    }));
}

test('a watcher resumes at the revision of its creation, as in Go, and gets the events of that revision', () =>
  WatchWorld.play(1, WINDOW, async (world) => {
    await world.write(put('b'));
    const startRevision = await world.write(remove('b'), put('a'));
    const [first, second] = [world.connect(), world.connect()];
    const requests = [{ ...span('a', 'c'), prevKv: true }, span('z')];
    for (const request of requests) assert.equal((await first.create(request)).header.revision, startRevision);
    await outlastHistory(world);
    for (const request of requests) await second.create({ ...request, startRevision });
    await world.write(put('a', '2'), put('z'));
    await second.progress();
    assert.deepEqual([second.story(0), second.story(1)], [['-b', 'a=1', 'a=2'], ['z=1']]);
    assert.equal(second.events()[0]!.prevKv!.version, 1);
  }));

test('a watcher resumes at the revision of its creation although the first read of that revision has failed', (t) =>
  WatchWorld.play(1, WINDOW, async (world) => {
    const startRevision = await world.write(put('a'));
    const [first, second] = [world.connect(), world.connect()];
    await first.create(span('a'));
    await first.progress();
    const fail = (): Promise<never> => Promise.reject(new CairnError('unavailable', 'no replica responds'));
    const read = t.mock.method(nodeOf(world.leader).watches.etcd, 'read', fail, { times: 1 });
    await outlastHistory(world);
    assert.equal(read.mock.callCount(), 1);
    await second.create({ ...span('a'), startRevision });
    await second.progress();
    assert.deepEqual(second.story(), ['a=1']);
  }));

test('a watcher whose event has left the history is cancelled, also beside watchers that resume', () =>
  WatchWorld.play(1, WINDOW, async (world) => {
    const startRevision = (await world.write(put('a'), put('b'), put('c'))) + 1;
    const [connected, stalled, client] = [world.connect(), world.connect(), world.connect()];
    const withoutDeletes = { ...span('b'), filters: [1] };
    for (const request of [span('quiet'), span('a'), withoutDeletes]) await connected.create(request);
    for (const key of ['other', 'c']) await stalled.create(span(key));
    stalled.pause();
    await outlastHistory(world);
    await world.write(remove('a', 'd'));
    await outlastHistory(world);
    await world.write(put('quiet'), put('a'), put('b'), put('c'));
    const requests = [span('quiet'), span('a'), span('b'), span('c'), withoutDeletes];
    await Promise.all(requests.map((request) => client.create({ ...request, startRevision })));
    await client.progress();
    assert.deepEqual(
      requests.map((_, id) => (client.of(id)[0]!.compactRevision > 0 ? 'compacted' : client.story(id).join())),
      ['quiet=1', 'compacted', 'compacted', 'compacted', 'b=1'],
    );
  }));
