import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { SimRandom } from '../../../sim/ports/sim-random.ts';
import { ALL_KEYS } from '../../../src/base/key-ranges.ts';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { keyOf, type ChangeList } from '../../../src/database/watch/change.ts';
import { StoredChanges } from '../../../src/database/watch/stored-changes.ts';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import { leadingGroup } from '../../replication/groups/leading-group.ts';
import { bytesOf, DIRECTORY, HastyClock, openHarness, putRecord, write } from '../../storage/engine/engine-harness.ts';

/** The key of each revision from 1 on. A key has many versions, so a pass also pauses between them. */
const KEYS = Array.from({ length: 1000 }, (_, i) => `key${i % 97}`);
const REQUEST = { ranges: [ALL_KEYS], after: 0, within: null, upTo: KEYS.length, maxBytes: 1 << 20 };

/** Every time slice ends at the first check, and `betweenSlices` runs before the next slice. */
class BusyClock extends HastyClock {
  betweenSlices = (): Promise<void> => Promise.resolve();

  override monotonicMs(): number {
    return (this.nowMs += 10);
  }

  override defer(callback: () => void): void {
    void this.betweenSlices().then(() => super.defer(callback));
  }
}

async function openHistory(
  t: TestContext,
  clock = new BusyClock(),
): Promise<{ engine: Engine; stored: StoredChanges }> {
  const { engine, disk } = await openHarness();
  t.after(() => engine.close());
  assert.deepEqual(await engine.replicas.createAll([1]), [1]);
  for (const [i, key] of KEYS.entries()) write(engine, 1, bytesOf(key), i + 1, putRecord('1'));
  const ports = { clock, disk, dataDir: DIRECTORY, random: new SimRandom(1), logger: SILENT_LOGGER };
  return { engine, stored: new StoredChanges({ ...ports, engine, groups: [leadingGroup(0, 1)] }) };
}

function keysOf({ changes }: ChangeList): string[] {
  return changes.map((change) => Buffer.from(keyOf(change)).toString());
}

test('Rule watches-miss-nothing: a long pass releases flushed memtables, and finds each version once', async (t) => {
  const clock = new BusyClock();
  const { engine, stored } = await openHistory(t, clock);
  const cursors = t.mock.method(engine, 'cursor');
  let revision = KEYS.length;
  clock.betweenSlices = () => {
    write(engine, 1, bytesOf('key50'), ++revision, putRecord('2'));
    return engine.compact();
  };
  assert.deepEqual(keysOf(await stored.versions([0], REQUEST)), KEYS);
  assert.ok(cursors.mock.callCount() > 10);
  assert.ok(cursors.mock.calls.every(({ result }) => !result!.valid));
});

test('a pass stops when its only reader has left', async (t) => {
  const { stored } = await openHistory(t);
  const isAbandoned = (): boolean => stored.rowsRead > 0;
  await assert.rejects(stored.versions([0], { ...REQUEST, isAbandoned }), { code: 'unavailable' });
  assert.ok(stored.rowsRead < KEYS.length / 2, `${stored.rowsRead} rows`);
  assert.deepEqual(keysOf(await stored.versions([0], REQUEST)), KEYS);
});

test('a pass continues for a second reader when its first reader has left', async (t) => {
  const { stored } = await openHistory(t);
  const first = stored.versions([0], { ...REQUEST, isAbandoned: () => stored.rowsRead > 0 });
  const [, second] = await Promise.all([first, stored.versions([0], REQUEST)]);
  assert.deepEqual(keysOf(second), KEYS);
  assert.equal(stored.rowsRead, KEYS.length);
});

test('a crowd of readers at different revisions has few cursors open at a time', async (t) => {
  const clock = new BusyClock();
  const { engine, stored } = await openHistory(t, clock);
  const cursors = t.mock.method(engine, 'cursor');
  let mostOpen = 0;
  clock.betweenSlices = () => {
    mostOpen = Math.max(mostOpen, cursors.mock.calls.filter(({ result }) => result!.valid).length);
    return Promise.resolve();
  };
  const lists = await Promise.all(
    Array.from({ length: 20 }, (_, after) => stored.versions([0], { ...REQUEST, after })),
  );
  for (const [after, list] of lists.entries()) assert.deepEqual(keysOf(list), KEYS.slice(after));
  assert.equal(mostOpen, 8);
});

test('a period without expiries is scanned once, and a longer period is scanned again', async (t) => {
  const { engine, stored } = await openHistory(t);
  const scans = t.mock.method(engine, 'scan');
  const counts: number[] = [];
  for (const period of [
    { after: 10, upTo: 20 },
    { after: 11, upTo: 20 },
    { after: 9, upTo: 20 },
    { after: 9, upTo: 21 },
  ]) {
    await stored.expiries([0], { ...REQUEST, ...period });
    counts.push(scans.mock.callCount());
  }
  assert.deepEqual(counts, [1, 1, 1, 2]);
});

for (const [size, valueBytes, isExpected] of [
  ['small', 10, (most: number) => most === 32],
  ['large', 100_000, (most: number) => most <= 6],
] as const) {
  test(`${size} previous values are read from the disk in batches of limited bytes`, async (t) => {
    const { engine, stored } = await openHistory(t);
    const values = Array.from({ length: 40 }, (_, i) => String(i).padEnd(valueBytes));
    for (const [i, value] of values.entries()) {
      write(engine, 1, bytesOf(`new${i}`), 2000 + i, putRecord(value));
      if (i % 5 === 4) await engine.compact();
    }
    for (const i of values.keys()) write(engine, 1, bytesOf(`new${i}`), 3000 + i, putRecord('2'));
    const list = await stored.versions([0], { ...REQUEST, after: 2999, upTo: 4000 });
    const read = engine.read.bind(engine);
    let [running, most] = [0, 0];
    engine.read = (...args) => {
      most = Math.max(most, ++running);
      return read(...args).finally(() => running--);
    };
    const { changes } = await stored.withPrevious(list, Infinity, true);
    assert.deepEqual(
      changes.map(({ previous }) => previous?.revision),
      values.map((_, i) => 2000 + i),
    );
    assert.ok(isExpected(most), `${most} reads at once`);
  });
}
