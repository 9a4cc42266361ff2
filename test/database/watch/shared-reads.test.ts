import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import type { Change, ChangeList } from '../../../src/database/watch/change.ts';
import type { ChangesRequest, IndexOf } from '../../../src/database/watch/change-reader.ts';
import { SharedReads, type ReadKeys } from '../../../src/database/watch/shared-reads.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import { keyRanges } from '../../sim/cluster/staged-watch.ts';

/** A loop turn ends when the test says so. */
class World {
  readonly requests: ChangesRequest[] = [];
  readonly reads: SharedReads;
  #deferred: (() => void)[] = [];

  constructor(listOf: (request: ChangesRequest, indexOf: IndexOf) => ChangeList, indexOf: IndexOf = () => 1) {
    const clock = { monotonicMs: () => 0, defer: (callback: () => void) => void this.#deferred.push(callback) };
    const read = async (request: ChangesRequest, indexes: IndexOf): Promise<ChangeList> => {
      this.requests.push({ ...request });
      return listOf(request, indexes);
    };
    this.reads = new SharedReads({ clock: clock as Clock, indexOf, read });
  }

  /** False if nothing waits for the next one. */
  async turn(): Promise<boolean> {
    for (const callback of this.#deferred.splice(0)) callback();
    await new Promise(setImmediate);
    return this.#deferred.length > 0;
  }

  async all<T>(promises: readonly Promise<T>[]): Promise<PromiseSettledResult<T>[]> {
    const settled = Promise.allSettled(promises);
    while (await this.turn());
    return settled;
  }
}

function keysOf(key: string, partition = 0): ReadKeys {
  return { ranges: keyRanges(key), partitions: [partition], withPrevious: false };
}

function changeOf(key: string, revision: number, recordLength = 0): Change {
  const where = { bytes: Buffer.from(key), keyStart: 0, keyLength: key.length, recordStart: key.length, recordLength };
  return { kind: 'put', revision, partition: 0, ...where, position: null };
}

test('2,000 topics share one read, and get their answers in several loop turns', async () => {
  const keys = Array.from({ length: 2000 }, (_, i) => `key${i}`);
  const changes = keys.map((key) => changeOf(key, 2));
  const world = new World(() => ({ changes, to: 2, within: null }));
  let answered = 0;
  const lists = keys.map((key) => world.reads.read(keysOf(key), 1, null, 2).finally(() => answered++));
  for (let before = 0; await world.turn(); before = answered) assert.ok(answered - before <= 256);
  assert.equal(world.requests.length, 1);
  (await Promise.all(lists)).forEach((list, i) => assert.deepEqual(list.changes, [changes[i]]));
});

test('Rule honest-progress: a shared read goes no further than each of its partitions is complete', async () => {
  const world = new World(({ upTo }) => ({ changes: [], to: upTo, within: null }));
  await world.all([world.reads.read(keysOf('a', 0), 1, null, 9), world.reads.read(keysOf('b', 1), 1, null, 5)]);
  assert.deepEqual(
    world.requests.map(({ partitions, upTo }) => ({ partitions, upTo })),
    [{ partitions: [0, 1], upTo: 5 }],
  );
});

test('a history that is gone in one partition ends no read of another', async () => {
  const world = new World(({ partitions, upTo }) => {
    if (partitions.includes(1)) throw new CairnError('history_gone', 'too old');
    return { changes: [], to: upTo, within: null };
  });
  const results = await world.all([0, 1, 2].map((each) => world.reads.read(keysOf(`${each}`, each), 1, null, 9)));
  assert.deepEqual(
    results.map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled'],
  );
});

test('a read goes on when the feed has forgotten the partitions of watches that ended meanwhile', async () => {
  for (const partitions of [[0], [0, 1]]) {
    const followed = new Map(partitions.map((partition) => [partition, { index: 7 }]));
    const listOf = ({ partitions: asked, upTo }: ChangesRequest, indexOf: IndexOf): ChangeList => {
      followed.clear();
      if (asked.length > 1) throw new CairnError('history_gone', 'too old');
      assert.equal(indexOf(asked[0]!), 7);
      return { changes: [], to: upTo, within: null };
    };
    const world = new World(listOf, (partition) => followed.get(partition)!.index);
    const results = await world.all(partitions.map((each) => world.reads.read(keysOf(`${each}`, each), 1, null, 9)));
    assert.deepEqual(
      results.filter(({ status }) => status === 'rejected'),
      [],
    );
  }
});

test('a shared read ends when one topic has a full list, or all together have too much', async () => {
  const keys = Array.from({ length: 100 }, (_, i) => `key${i}`);
  const endOf = async (keyAt: (revision: number) => string): Promise<number> => {
    const world = new World(({ after }) => {
      return { changes: [changeOf(keyAt(after), after + 1, 1 << 19)], to: after + 1, within: null };
    });
    await world.all(keys.map((key) => world.reads.read(keysOf(key), 0, null, 100)));
    return world.requests.length;
  };
  assert.equal(await endOf(() => 'key0'), 2);
  assert.equal(await endOf((revision) => keys[revision]!), 16);
});
