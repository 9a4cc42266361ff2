import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { compareBytes } from '../../../../src/base/bytes.ts';
import type { Revision } from '../../../../src/base/times.ts';
import type { Cursor } from '../../../../src/storage/lsm/cursor.ts';
import { LevelCursor } from '../../../../src/storage/lsm/cursors/level-cursor.ts';
import { MergingCursor } from '../../../../src/storage/lsm/cursors/merging-cursor.ts';
import { OverlayCursor } from '../../../../src/storage/lsm/cursors/overlay-cursor.ts';
import { TableCursor } from '../../../../src/storage/lsm/cursors/table-cursor.ts';
import { UserKeyMerge } from '../../../../src/storage/lsm/cursors/user-key-merge.ts';
import { VisibleCursor } from '../../../../src/storage/lsm/cursors/visible-cursor.ts';
import { isAbsentAt } from '../../../../src/storage/lsm/record.ts';
import { LATEST, makeRowKey } from '../../../../src/storage/lsm/row-key.ts';
import type { TableOptions } from '../../../../src/storage/lsm/table/table-builder.ts';
import { checkCursor } from '../cursor-check.ts';
import {
  buildTable,
  calls,
  coins,
  entries,
  FlakySource,
  readTable,
  records,
  revisions,
  RUNS,
  smallBlocks,
  sortEntries,
  type Call,
  type Entry,
} from '../table-fixtures.ts';
import { userKeys } from '../user-key-fixtures.ts';

const odds = fc.constantFrom(0, 0.3, 0.7, 1);
const abandonOdds = fc.constantFrom(0, 0, 0.4);

function tableCursor(sorted: readonly Entry[], options: Partial<TableOptions>, coin: () => boolean): Cursor {
  if (sorted.length === 0) return new LevelCursor([]);
  const { bytes } = buildTable(sorted, options);
  return new TableCursor(readTable(bytes, 7, new FlakySource(bytes, coin)));
}

/** Cuts where no row spans two tables, or anywhere. */
function levelCursor(
  sorted: readonly Entry[],
  pieces: number,
  options: Partial<TableOptions>,
  coin: () => boolean,
): Cursor {
  const size = Math.max(1, Math.ceil(sorted.length / pieces));
  const tables = [];
  for (let at = 0; at < sorted.length; at += size) {
    const { bytes } = buildTable(sorted.slice(at, at + size), options);
    tables.push(readTable(bytes, 7, new FlakySource(bytes, coin)));
  }
  return new LevelCursor(tables);
}

test('a table cursor walks like an array, also when blocks are missing at any time', async () => {
  await fc.assert(
    fc.property(
      entries,
      smallBlocks,
      calls(),
      fc.nat(),
      odds,
      abandonOdds,
      async (sorted, options, script, seed, p, q) => {
        await checkCursor(tableCursor(sorted, options, coins(seed, p)), sorted, script, coins(seed + 1, q));
      },
    ),
    { numRuns: RUNS * 4 },
  );
});

test('a level cursor walks tables one behind the other like one array', async () => {
  await fc.assert(
    fc.property(
      fc.oneof(entries, fc.constant([])),
      fc.integer({ min: 1, max: 6 }),
      smallBlocks,
      calls(),
      fc.nat(),
      odds,
      abandonOdds,
      async (sorted, pieces, options, script, seed, p, q) => {
        const cursor = levelCursor(sorted, pieces, options, coins(seed, p));
        await checkCursor(cursor, sorted, script, coins(seed + 1, q));
      },
    ),
    { numRuns: RUNS * 4 },
  );
});

/** Entries spread over sources; some stand in several, as after a replay. */
const spread = fc
  .tuple(entries, fc.integer({ min: 1, max: 5 }), fc.iterator(fc.nat(), { minLength: Infinity }))
  .map(([sorted, sourceCount, stream]) => {
    const sources: Entry[][] = Array.from({ length: sourceCount }, () => []);
    for (const entry of sorted) {
      const pick = stream.next().value as number;
      sources[pick % sourceCount]!.push(entry);
      if (pick % 3 === 0) {
        const other = sources[(pick >>> 3) % sourceCount]!;
        if (other.at(-1) !== entry) other.push(entry);
      }
    }
    return { sorted, sources };
  });

test('Rule newest-table-first: a merging cursor gives each entry once, in order, forward and back, whichever children are blocked', async () => {
  await fc.assert(
    fc.property(
      spread,
      smallBlocks,
      calls(),
      fc.nat(),
      odds,
      abandonOdds,
      async (input, options, script, seed, p, q) => {
        const children = input.sources.map((source, i) =>
          i % 2 === 0
            ? tableCursor(source, options, coins(seed + i, p))
            : levelCursor(source, 3, options, coins(seed + i, p)),
        );
        await checkCursor(new MergingCursor(children), input.sorted, script, coins(seed + 9, q));
      },
    ),
    { numRuns: RUNS * 5 },
  );
});

test('Rule newest-table-first: of an entry that two sources hold, the newest source gives the record', () => {
  const key = makeRowKey(1, Uint8Array.of(5));
  const sources = [[9], [8], [7]].map(([payload]) => [{ key, revision: 4, record: Uint8Array.of(0, payload!) }]);
  const cursor = new MergingCursor(sources.map((source) => tableCursor(source, {}, () => true)));
  for (const start of ['seekToFirst', 'seekToLast'] as const) {
    assert.equal(cursor[start](), true);
    assert.equal(cursor.value[cursor.valueStart + 1], 9);
    assert.equal(start === 'seekToFirst' ? cursor.next() : cursor.previous(), true);
    assert.equal(cursor.valid, false);
  }
});

function visible(sorted: readonly Entry[], at: Revision, expiryAt: Revision): Entry[] {
  const seen: Entry[] = [];
  let last: Uint8Array | undefined;
  for (const entry of sorted) {
    if (entry.revision > at) continue;
    if (last !== undefined && compareBytes(last, entry.key) === 0) continue;
    last = entry.key;
    if (isAbsentAt(entry.record, 0, Math.max(expiryAt, entry.revision))) continue;
    seen.push(entry);
  }
  return seen;
}

/** None, or one that is used up all the time. */
function budgetOf(seed: number): { stepsPerTurn?: number } {
  return seed % 3 === 0 ? {} : { stepsPerTurn: seed % 4 };
}

test('Rule old-versions-stay-covered: a visible cursor shows of each row the newest version at its revision and never uncovers an older one', async () => {
  await fc.assert(
    fc.property(
      entries,
      smallBlocks,
      calls(),
      fc.tuple(fc.oneof(fc.constant(LATEST), revisions), fc.option(revisions, { nil: undefined })),
      fc.tuple(fc.nat(), odds, abandonOdds),
      async (sorted, options, script, [atRevision, expiryAt], [seed, p, q]) => {
        const child = tableCursor(sorted, options, coins(seed, p));
        const cursor = new VisibleCursor(child, {
          atRevision,
          ...budgetOf(seed),
          ...(expiryAt === undefined ? {} : { expiryAt }),
        });
        const expected = visible(sorted, atRevision, expiryAt ?? atRevision);
        await checkCursor(cursor, expected, script, coins(seed + 1, q));
      },
    ),
    { numRuns: RUNS * 10 },
  );
});

test('a visible cursor over a merge of many sources keeps its position while any of them is blocked', async () => {
  await fc.assert(
    fc.property(
      spread,
      smallBlocks,
      calls(),
      revisions,
      fc.nat(),
      odds,
      abandonOdds,
      async (input, options, script, at, seed, p, q) => {
        const children = input.sources.map((source, i) => tableCursor(source, options, coins(seed + i, p)));
        const cursor = new VisibleCursor(new MergingCursor(children), { atRevision: at, ...budgetOf(seed) });
        await checkCursor(cursor, visible(input.sorted, at, at), script, coins(seed + 9, q));
      },
    ),
    { numRuns: RUNS * 4 },
  );
});

test('an overlay shows a reader the same as a merge, whichever tables of its base are blocked', async () => {
  await fc.assert(
    fc.property(
      spread,
      smallBlocks,
      calls(),
      fc.option(revisions),
      fc.nat(),
      odds,
      abandonOdds,
      async ({ sorted, sources: [newest, ...older] }, options, script, at, seed, p, q) => {
        const top = tableCursor(newest!, options, () => true);
        const base = new MergingCursor(older.map((source, i) => tableCursor(source, options, coins(seed + i, p))));
        const abandons = coins(seed + 9, q);
        // Nothing is hidden from a reader below all revisions.
        if (at === null) await checkCursor(new OverlayCursor(top, base, -1), sorted, script, abandons);
        else {
          const cursor = new VisibleCursor(new OverlayCursor(top, base, at), { atRevision: at, ...budgetOf(seed) });
          await checkCursor(cursor, visible(sorted, at, at), script, abandons);
        }
      },
    ),
    { numRuns: RUNS * 4 },
  );
});

/**
 * Versions of user keys, each in one of some replicas, and one to three runs, newest first, over
 * which each replica's are spread.
 */
const replicated = fc
  .record({
    versions: fc.array(fc.record({ key: userKeys, revision: revisions, record: records }), { maxLength: 100 }),
    replicaIds: fc.uniqueArray(fc.integer({ min: 1, max: 9 }), { minLength: 1, maxLength: 8 }),
    startKey: fc.oneof(fc.constant(new Uint8Array(0)), userKeys),
    endKey: fc.option(userKeys),
    runCount: fc.integer({ min: 1, max: 3 }),
    picks: fc.iterator(fc.nat(), { minLength: Infinity }),
  })
  .map(({ versions, replicaIds, startKey, endKey, runCount, picks }) => {
    const sorted = sortEntries(versions);
    const runs: Entry[][] = Array.from({ length: runCount }, () => []);
    for (const { key, revision, record } of sorted) {
      const row = makeRowKey(replicaIds[(key[0]! + key.length) % replicaIds.length]!, key);
      const pick = picks.next().value as number;
      for (const [i, run] of runs.entries()) {
        if (pick % runCount === i || pick % 5 === i) run.push({ key: row, revision, record });
      }
    }
    const within = sorted.filter(({ key }) => {
      return compareBytes(key, startKey) >= 0 && (endKey === null || compareBytes(key, endKey) < 0);
    });
    return { within, replicaIds, startKey, endKey, runs: runs.map(sortEntries) };
  });

test('a merge by user key gives the versions of all replicas within the bounds, in byte order without replicaId', async () => {
  await fc.assert(
    fc.property(
      replicated,
      smallBlocks,
      calls(userKeys),
      fc.option(revisions),
      fc.nat(),
      odds,
      abandonOdds,
      async ({ within, replicaIds, startKey, endKey, runs }, options, script, at, seed, p, q) => {
        // All replicas lie in the same runs, as they do in one engine.
        const owners = replicaIds.flatMap((replicaId) => runs.map(() => replicaId));
        const children = owners.map((_, i) => tableCursor(runs[i % runs.length]!, options, coins(seed + i, p)));
        const merge = new UserKeyMerge(children, owners, startKey, endKey);
        const abandons = coins(seed + 99, q);
        if (at === null) await checkCursor(merge, within, script, abandons);
        else {
          const cursor = new VisibleCursor(merge, { atRevision: at, ...budgetOf(seed) });
          await checkCursor(cursor, visible(within, at, at), script, abandons);
        }
      },
    ),
    { numRuns: RUNS * 10 },
  );
});

test('a merge that seeks ahead leaves alone the sources that are there already', () => {
  const record = Uint8Array.of(0);
  let seeks = 0;
  const replicaIds = [1, 2, 3, 4, 5, 6, 7, 8];
  const children = replicaIds.map((replicaId, i) => {
    const keys = [i, 8 + i, 16 + i].map((byte) => makeRowKey(replicaId, Uint8Array.of(byte)));
    const rows = keys.map((key) => ({ key, revision: 1, record }));
    const cursor = tableCursor(rows, {}, () => true);
    const { seek } = cursor;
    cursor.seek = (...target) => {
      seeks++;
      return seek.apply(cursor, target);
    };
    return cursor;
  });
  const merge = new UserKeyMerge(children, replicaIds, new Uint8Array(0), null);
  merge.seekToFirst();
  assert.equal(seeks, 8);
  merge.seek(Uint8Array.of(2), LATEST);
  assert.equal(merge.key[merge.keyStart], 2);
  assert.equal(seeks, 10);
});

test('a merge that seeks within its row does not look at the sources without that row', () => {
  const record = Uint8Array.of(0);
  const looks = new Set<number>();
  const replicaIds = Array.from({ length: 8 }, (_, i) => i + 1);
  const children = replicaIds.map((replicaId) => {
    const rows = [3, 2, 1].map((revision) => ({
      key: makeRowKey(replicaId, Uint8Array.of(replicaId)),
      revision,
      record,
    }));
    return new Proxy(
      tableCursor(rows, {}, () => true),
      {
        get(target, name) {
          if (name === 'valid' || name === 'seek') looks.add(replicaId);
          const member: unknown = Reflect.get(target, name, target);
          return typeof member === 'function' ? (member.bind(target) as unknown) : member;
        },
      },
    );
  });
  const merge = new UserKeyMerge(children, replicaIds, new Uint8Array(0), null);
  merge.seekToFirst();
  looks.clear();
  merge.seek(Uint8Array.of(1), 0);
  assert.deepEqual([merge.key[merge.keyStart], merge.revision, [...looks]], [2, 3, [1]]);
});

test('a visible cursor passes rows of many versions at every revision, in both directions', async () => {
  const record = Uint8Array.of(0, 1);
  const versions = Array.from({ length: 60 }, (_, i) => {
    const byte = 1 + Math.floor(i / 20);
    // Row 2 begins at 21, rows 1 and 3 at 1.
    return { key: makeRowKey(1, Uint8Array.of(byte)), revision: (byte === 2 ? 21 : 1) + (i % 20), record };
  });
  const sorted = sortEntries(versions);
  const steps = (first: 'seekToFirst' | 'seekToLast', step: 'next' | 'previous'): Call[] => [
    { call: first },
    ...Array.from({ length: 4 }, (): Call => ({ call: step })),
  ];
  for (let at = 0; at <= 42; at++) {
    for (const script of [steps('seekToFirst', 'next'), steps('seekToLast', 'previous')]) {
      const cursor = new VisibleCursor(tableCursor(sorted, { blockSizeBytes: 64 }, coins(at, 0.5)), { atRevision: at });
      await checkCursor(cursor, visible(sorted, at, at), script);
    }
  }
});

test('Rule bad-input-costs-one-connection: a call on a visible cursor passes a bounded number of invisible entries, in both directions', async () => {
  const tombstone = Uint8Array.of(1);
  const value = Uint8Array.of(0, 7);
  const count = 5000;
  const row = (i: number): Uint8Array => makeRowKey(1, Uint8Array.of(i >> 8, i & 0xff));
  const entries = Array.from({ length: count }, (_, i) => ({ key: row(i), revision: 1, record: tombstone }));
  entries[0]!.record = value;
  entries[count - 1]!.record = value;
  for (const [start, step] of [
    ['seekToFirst', 'next'],
    ['seekToLast', 'previous'],
  ] as const) {
    let steps = 0;
    const child = tableCursor(entries, {}, () => true);
    const counting = new Proxy(child, {
      get(target, name) {
        const member: unknown = Reflect.get(target, name, target);
        if (typeof member !== 'function') return member;
        if (name === 'next' || name === 'previous') steps++;
        return member.bind(target) as unknown;
      },
    });
    const cursor = new VisibleCursor(counting, { atRevision: LATEST, stepsPerTurn: 100 });
    while (!cursor[start]()) await cursor.load();
    const first = cursor.revision;
    let calls = 0;
    for (let isDone = false; !isDone; calls++) {
      steps = 0;
      isDone = cursor[step]();
      assert.ok(steps <= 101, `${steps} steps in one call`);
      if (!isDone) await cursor.load();
    }
    assert.equal(cursor.valid, true);
    assert.equal(cursor.revision, first);
    assert.ok(calls >= count / 101, `only ${calls} calls`);
    while (!cursor[step]()) await cursor.load();
    assert.equal(cursor.valid, false);
  }
});
