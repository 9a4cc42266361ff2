import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../src/base/prng.js';
import type { Cursor } from '../../src/lsm/cursor.js';
import { makeRowKey } from '../../src/lsm/row-key.js';
import { keyOf } from '../../src/watch/change.js';
import { VersionIndex, type VersionScope } from '../../src/watch/version-index.js';
import { VersionIndexes } from '../../src/watch/version-indexes.js';
import { EVERYTHING } from '../sim/cluster/staged-watch.js';
import { Scheduler } from '../sim/ports/scheduler.js';
import { SimClock } from '../sim/ports/sim-clock.js';

const PARTITIONS = [0, 1, 2, 3];
const COUNT = 4000;
/** Four versions have each revision, one in each partition. */
const NEWEST = COUNT / 4;
const VALUE = new Uint8Array(1000);

class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly indexes: VersionIndexes;
  passes = 0;
  mostBytes = 0;

  constructor(maxBytes?: number) {
    this.indexes = new VersionIndexes(new SimClock(this.scheduler), maxBytes);
  }

  covering(scope: Partial<VersionScope> = {}): Promise<VersionIndex> {
    const all = { replicas: new Map(PARTITIONS.map((each) => [each, 1])), ranges: EVERYTHING, after: 0, upTo: NEWEST };
    return this.indexes.covering({ ...all, ...scope }, 0, (index) => this.#pass(index));
  }

  async #pass(index: VersionIndex): Promise<void> {
    this.passes++;
    for (const partition of PARTITIONS) {
      for (let i = 0; i < NEWEST; i++) {
        const key = makeRowKey(1, Buffer.from(`${partition}:${i}`));
        const revision = 1 + ((i * 7919) % NEWEST);
        const row = { key, keyStart: 0, keyLength: key.length, value: VALUE, valueStart: 0, valueLength: VALUE.length };
        if (revision > index.scope.after && revision <= index.to) index.add({ ...row, revision } as unknown as Cursor);
      }
      index.endRun(partition);
      this.indexes.fit();
      this.mostBytes = Math.max(this.mostBytes, this.indexes.bytes);
      await Promise.resolve();
    }
  }
}

test('Rule watches-miss-nothing: versions that do not fit the memory of the indexes come with later passes', async () => {
  const world = new World(40_000);
  const revisions: number[] = [];
  for (let after = 0; after < NEWEST;) {
    const request = { ranges: EVERYTHING, after, upTo: NEWEST, maxChanges: 10, maxBytes: 1 << 20 };
    const { versions, to } = (await world.covering({ after })).read(PARTITIONS, request);
    revisions.push(...versions.map(({ revision }) => revision));
    after = to;
  }
  assert.deepEqual(
    revisions,
    Array.from({ length: COUNT }, (_, i) => 1 + (i >> 2)),
  );
  assert.ok(world.mostBytes <= 40_000, `${world.mostBytes} bytes`);
  assert.ok(world.passes > 2 && world.passes < 10, `${world.passes} passes`);
});

test('those who ask while a pass runs wait for it, but a new replica needs a pass of its own', async () => {
  const world = new World();
  const [first, second] = await Promise.all([world.covering(), world.covering()]);
  assert.equal(first, second);
  assert.equal(await world.covering({ after: 500, replicas: new Map([[2, 1]]) }), first);
  assert.notEqual(await world.covering({ after: 500, replicas: new Map([[2, 2]]) }), first);
});

test('a pass that has failed leaves no index, and one that nobody reads is dropped', async () => {
  const world = new World();
  const scope = { replicas: new Map(PARTITIONS.map((each) => [each, 1])), ranges: EVERYTHING, after: 0, upTo: NEWEST };
  const failed = world.indexes.covering(scope, 0, () => Promise.reject(new Error('damaged')));
  await Promise.all([assert.rejects(failed, /damaged/), world.covering()]);
  assert.equal(world.passes, 1);
  assert.ok(world.indexes.bytes > 0);
  await world.scheduler.runFor(21_000);
  assert.equal(world.indexes.bytes, 0);
});

test('a run is in the order of its revisions, also if they are years apart', () => {
  for (const step of [1, 2 ** 38, 2 ** 47]) {
    const scope = { replicas: new Map([[0, 1]]), ranges: EVERYTHING, after: 0, upTo: Infinity };
    const index = new VersionIndex(scope, 0);
    for (const [name, steps] of Object.entries({ a: 7, b: 0, c: 7, d: 3 })) {
      const key = makeRowKey(1, Buffer.from(name));
      const row = { key, keyStart: 0, keyLength: key.length, value: VALUE, valueStart: 0, valueLength: 1 };
      index.add({ ...row, revision: 2 ** 47 + 1 + steps * step } as unknown as Cursor);
    }
    index.endRun(0);
    const { versions } = index.read([0], { ...scope, upTo: 2 ** 52, maxChanges: 10, maxBytes: 1000 });
    assert.equal(Buffer.concat(versions.map(keyOf)).toString(), 'bdac');
  }
});
