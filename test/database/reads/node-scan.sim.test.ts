import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { History } from '../../../src/storage/engine/tree/history.ts';
import type { Cursor } from '../../../src/storage/lsm/cursor.ts';
import { UserKeyMerge } from '../../../src/storage/lsm/cursors/user-key-merge.ts';
import { VisibleCursor } from '../../../src/storage/lsm/cursors/visible-cursor.ts';
import { TOMBSTONE_RECORD } from '../../../src/storage/lsm/record.ts';
import { makeRowKey } from '../../../src/storage/lsm/row-key.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import { leadingGroup } from '../../replication/groups/leading-group.ts';
import { NodeScan } from '../../../src/database/reads/node-scan.ts';
import { collectItems } from '../../../src/database/reads/scan-items.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import { nextTurn } from '../../../src/ports/slice.ts';
import { SliceScheduler } from '../../../src/ports/slice-scheduler.ts';
import { bytesOf, HastyClock, newDisk, openHarness, putRecord, write } from '../../storage/engine/engine-harness.ts';

const KEYS = Array.from({ length: 60 }, (_, i) => `key${String(i).padStart(3, '0')}`);

for (const reverse of [false, true]) {
  const order = reverse ? 'backward' : 'forward';
  test(`Rule bad-input-costs-one-connection: a scan whose reader is slow keeps neither memtables nor tables, and goes on as if it had (${order})`, async () => {
    const { engine, disk } = await openHarness(newDisk(), { automaticCompaction: false });
    const replicaIds = await engine.replicas.createAll([1, 2]);
    const fill = (revision: number): void => {
      for (const [i, key] of KEYS.entries()) {
        write(engine, replicaIds[i % 2]!, bytesOf(key), revision, putRecord(`"${revision}"`));
      }
    };
    const tables = (): number => disk.paths().filter((path) => path.endsWith('.sst')).length;
    fill(10);
    await engine.flush();
    const pin = engine.history.pin(10);
    const groups = replicaIds.map((replicaId, partition) => {
      return leadingGroup(partition, replicaId);
    });
    const scan = new NodeScan({
      engine,
      clock: new HastyClock(),
      groups,
      indexes: [0, 0],
      scan: { startKey: new Uint8Array(0), endKey: null, reverse, keysOnly: false },
      revision: 10,
    });
    const found: string[] = [];
    for (let page = 0; !scan.done; page++) {
      for (const { key, revision } of await collectItems(scan, 7, 1 << 20))
        found.push(`${Buffer.from(key).toString()}@${revision}`);
      // The reader is slow. The hasty clock's timers fire at the end of the turn.
      await new Promise((resolve) => setImmediate(resolve));
      fill(20 + page);
      await engine.compact();
      await engine.settled();
      const live = engine.stats().levels.reduce((sum, level) => sum + level.files, 0);
      assert.equal(tables(), live, 'the scan keeps no table that a compaction replaced');
    }
    const expected = KEYS.map((key) => `${key}@10`);
    assert.deepEqual(found, reverse ? expected.reverse() : expected);
    scan.close();
    pin.release();
    await engine.close();
  });
}

for (const reverse of [false, true]) {
  test(`a scan with groups seeks over each of them, also from within one, and shows no value of it (${reverse ? 'backward' : 'forward'})`, async () => {
    const { engine } = await openHarness(newDisk());
    const replicaIds = await engine.replicas.createAll([1, 2]);
    const keys = ['a', ...Array.from({ length: 900 }, (_, i) => `b/${1000 + i}`), 'b0', 'c/1', 'd', 'e/1', 'e/2'];
    for (const [i, key] of keys.entries()) write(engine, replicaIds[i % 2]!, bytesOf(key), 10, putRecord('"v"'));
    const names = (from: string, end: string | null): Promise<string[]> => {
      const scan = new NodeScan({
        engine,
        clock: new HastyClock(),
        groups: replicaIds.map((replicaId, partition) => leadingGroup(partition, replicaId)),
        indexes: [0, 0],
        scan: {
          startKey: bytesOf(from),
          endKey: end === null ? null : bytesOf(end),
          reverse,
          keysOnly: false,
          groups: { from: 0, delimiter: bytesOf('/') },
        },
        revision: 10,
      });
      return allNames(scan);
    };
    const all = reverse
      ? ['e/2', 'd=v', 'c/1', 'b0=v', 'b/1899', 'a=v']
      : ['a=v', 'b/1000', 'b0=v', 'c/1', 'd=v', 'e/1'];
    assert.deepEqual(await names('', null), all);
    assert.deepEqual(await names('b/1500', 'b/1600'), [reverse ? 'b/1599' : 'b/1500']);
    assert.deepEqual(
      await names('b/1500', 'e/2'),
      reverse ? ['e/1', 'd=v', 'c/1', 'b0=v', 'b/1899'] : ['b/1500', 'b0=v', 'c/1', 'd=v', 'e/1'],
    );
    await engine.close();
  });
}

/** In pages of two items. The reader is slow, so the scan closes its cursor in between. */
async function allNames(scan: NodeScan): Promise<string[]> {
  const found: string[] = [];
  while (!scan.done) {
    for (const { key, value } of await collectItems(scan, 2, 1 << 20)) {
      found.push(`${Buffer.from(key).toString()}${value.length === 0 ? '' : '=v'}`);
    }
    await new Promise((resolve) => setImmediate(resolve));
  }
  scan.close();
  return found;
}

test('Rule reads-are-linearizable: a scan whose data have left, or were replaced by a replica that is behind, says so instead of showing less', async () => {
  const { engine } = await openHarness(newDisk());
  const [replicaId] = await engine.replicas.createAll([1]);
  for (const key of KEYS) write(engine, replicaId!, bytesOf(key), 10, putRecord('1'));
  for (const appliedIndex of [0, 4]) {
    const group = { replicaId: replicaId!, appliedIndex: 5 };
    const scan = new NodeScan({
      engine,
      clock: new HastyClock(),
      groups: [group as Group],
      indexes: [5],
      scan: { startKey: new Uint8Array(0), endKey: null, reverse: false, keysOnly: false },
      revision: 10,
    });
    assert.equal((await collectItems(scan, 7, 1 << 20)).length, 7);
    // The hasty clock's timers fire, so the scan closes its cursor.
    await new Promise((resolve) => setImmediate(resolve));
    group.appliedIndex = appliedIndex;
    await assert.rejects(collectItems(scan, 7, 1 << 20), { code: 'not_leader' });
    scan.close();
  }
  await engine.close();
});

const STEP_MS = 0.002;

/** Time passes only with the steps of a cursor. */
class StepClock extends HastyClock implements Clock {
  longestTurnMs = 0;
  turns = 0;
  #turnStartedMs = 0;

  override defer(callback: () => void): void {
    this.longestTurnMs = Math.max(this.longestTurnMs, this.nowMs - this.#turnStartedMs);
    this.turns++;
    super.defer(() => {
      this.#turnStartedMs = this.nowMs;
      callback();
    });
  }
}

/** The rows of a replica. All but the last are tombstones. */
class Graves implements Cursor {
  valid = false;
  readonly key: Uint8Array;
  readonly keyStart = 0;
  readonly keyLength: number;
  readonly revision = 5;
  value: Uint8Array = TOMBSTONE_RECORD;
  readonly valueStart = 0;
  valueLength = TOMBSTONE_RECORD.length;
  readonly #clock: StepClock;
  readonly #count: number;
  #at = 0;

  constructor(replicaId: number, count: number, clock: StepClock) {
    this.key = makeRowKey(replicaId, Uint8Array.of(0, 0, 0, 0, replicaId));
    this.keyLength = this.key.length;
    this.#count = count;
    this.#clock = clock;
  }

  seek(): boolean {
    return this.#show(0);
  }
  seekBefore(): boolean {
    return this.#show(this.#count - 1);
  }
  seekToFirst(): boolean {
    return this.#show(0);
  }
  seekToLast(): boolean {
    return this.#show(this.#count - 1);
  }
  next(): boolean {
    return this.#show(this.#at + 1);
  }
  previous(): boolean {
    return this.#show(this.#at - 1);
  }
  load(): Promise<void> {
    return Promise.resolve();
  }
  close(): void {}

  #show(at: number): boolean {
    this.#clock.nowMs += STEP_MS;
    this.#at = at;
    this.valid = at >= 0 && at < this.#count;
    this.key.set([at >> 24, at >> 16, at >> 8, at], 4);
    this.value = at === this.#count - 1 ? putRecord('"alive"') : TOMBSTONE_RECORD;
    this.valueLength = this.value.length;
    return true;
  }
}

/** `children` are the rows of replicas 1, 2, ... */
function visible(children: readonly Cursor[]): Cursor {
  const replicaIds = children.map((_, i) => i + 1);
  const merge = new UserKeyMerge(children, replicaIds, new Uint8Array(0), null);
  return new VisibleCursor(merge, { atRevision: 10, stepsPerTurn: 512 });
}

for (const reverse of [false, true]) {
  test(`Rule bad-input-costs-one-connection: a scan over a million tombstones gives the loop back every few ms (${reverse ? 'backward' : 'forward'})`, async () => {
    const clock = new StepClock();
    const children = Array.from({ length: 64 }, (_, i) => new Graves(i + 1, 1_000_000 / 64, clock));
    const scan = new NodeScan({
      engine: { history: { keptFrom: 0 } as History, scan: () => visible(children) },
      clock,
      groups: [],
      indexes: [],
      scan: { startKey: new Uint8Array(0), endKey: null, reverse, keysOnly: false },
      revision: 10,
    });
    let items = 0;
    while (!scan.done) items += (await collectItems(scan, 10, 1 << 20)).length;
    assert.equal(items, 64);
    assert.ok(clock.longestTurnMs < 6, `${clock.longestTurnMs} ms without giving the loop back`);
    assert.ok(clock.turns > 250, `${clock.turns} turns`);
    scan.close();
  });
}

test('a scan that is closed while it passes tombstones ends at once, without an error', async () => {
  const clock = new StepClock();
  const scan = new NodeScan({
    engine: { history: { keptFrom: 0 } as History, scan: () => visible([new Graves(1, 1_000_000, clock)]) },
    clock,
    groups: [],
    indexes: [],
    scan: { startKey: new Uint8Array(0), endKey: null, reverse: false, keysOnly: false },
    revision: 10,
  });
  const items = collectItems(scan, 10, 1 << 20);
  await new Promise((resolve) => setImmediate(resolve));
  scan.close();
  assert.deepEqual(await items, []);
  assert.ok(clock.nowMs < 100, `it went on for ${clock.nowMs} ms`);
});

for (const reverse of [false, true]) {
  test(`a single slow read replaces its cursor, and returns each key once (${reverse ? 'backward' : 'forward'})`, async (t) => {
    const { engine } = await openHarness(newDisk());
    const replicaIds = await engine.replicas.createAll([1, 2]);
    const keys = Array.from({ length: 500 }, (_, i) => `key${1000 + i}`);
    for (const [i, key] of keys.entries()) write(engine, replicaIds[i % 2]!, bytesOf(key), 10, putRecord('"v"'));
    const found: string[] = [];
    const clock = new HastyClock();
    t.mock.method(clock, 'monotonicMs', () => 50 * found.length);
    const { mock: opened } = t.mock.method(engine, 'scan');
    const scan = new NodeScan({
      engine,
      clock,
      groups: replicaIds.map((replicaId, partition) => leadingGroup(partition, replicaId)),
      indexes: [0, 0],
      scan: { startKey: new Uint8Array(0), endKey: null, reverse, keysOnly: false },
      revision: 10,
    });
    await scan.read(Infinity, Infinity, ({ key, keyStart, keyLength }) => {
      found.push(Buffer.from(key.subarray(keyStart, keyStart + keyLength)).toString());
    });
    assert.deepEqual(found, reverse ? keys.toReversed() : keys);
    assert.equal(opened.callCount(), 4);
    scan.close();
    await engine.close();
  });
}

for (const [length, rows] of Object.entries({ short: 1 / STEP_MS, long: 10 / STEP_MS })) {
  test(`Rule busy-nodes-starve-nobody: 200 ${length} scans together give the loop back as often as a few`, async () => {
    const clock = new StepClock();
    const scheduler = new SliceScheduler(clock, { budgetMs: 20, accounting: 'elapsed' });
    const reads = Array.from({ length: 200 }, async () => {
      const scan = new NodeScan({
        engine: { history: { keptFrom: 0 } as History, scan: () => visible([new Graves(1, Math.round(rows), clock)]) },
        clock,
        scheduler,
        groups: [],
        indexes: [],
        scan: { startKey: new Uint8Array(0), endKey: null, reverse: false, keysOnly: false },
        revision: 10,
      });
      return (await collectItems(scan, 10, 1 << 20)).length;
    });
    let isReading = true;
    void Promise.all(reads).then(() => (isReading = false));
    const turnsMs = [];
    for (let startedMs = 0; isReading as boolean; startedMs = clock.nowMs) {
      await nextTurn(clock);
      turnsMs.push(clock.nowMs - startedMs);
    }
    assert.deepEqual(new Set(await Promise.all(reads)), new Set([1]));
    assert.ok(Math.max(...turnsMs) < 100, `turns of ${turnsMs.slice(0, 5).join()} ms`);
  });
}
