import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { differences, type PresentKey } from '../../../src/streams/backup/restore/differences.ts';
import type { PastItem } from '../../../src/streams/backup/format/file-reader.ts';
import { PastState } from '../../../src/streams/backup/restore/past-state.ts';
import { planRestore } from '../../../src/streams/backup/restore/restore-plan.ts';
import { successorOfPrefix, type KeyRange } from '../../../src/base/key-ranges.ts';
import { compressor, deletion, MemoryBackup, put } from './backup-fixture.ts';

const ALL: KeyRange = { startKey: Buffer.alloc(0), endKey: null };

function spanOf(prefix: string): KeyRange {
  return { startKey: Buffer.from(prefix), endKey: successorOfPrefix(Buffer.from(prefix)) };
}

async function open(target: MemoryBackup, when: number | 'newest' = 'newest', span = ALL): Promise<PastState> {
  return PastState.open(await planRestore(target, when), { target, compressor }, span);
}

function shown({ key, revision, value }: PastItem): string {
  const text = value === null ? 'deleted' : Buffer.from(value.bytes).toString();
  return `${key.toString()}=${text}@${revision}`;
}

async function collected<T>(pages: AsyncIterable<readonly T[]>): Promise<T[]> {
  const list: T[] = [];
  for await (const page of pages) list.push(...page);
  return list;
}

/** The state as text: what has not changed since the full backup, then the last changes. */
async function stateAt(...where: Parameters<typeof open>): Promise<[string[], string[]]> {
  const state = await open(...where);
  return [(await collected(state.unchanged())).map(shown), (await collected(state.lastChanges())).map(shown)];
}

test('the state is the full backup without the changed keys, and the last change of each of these', async () => {
  const target = new MemoryBackup()
    .base(10, [put('a', '1', 5), put('b', '1', 6)], [put('c', '1', 7), put('d', '1', 8)])
    .changes(10, 20, put('b', '2', 11), deletion('c', 12), put('b', '3', 13), put('e', '1', 14))
    .changes(20, 30, put('c', '4', 21), deletion('e', 22));
  assert.deepEqual(await stateAt(target, 10), [['a=1@5', 'b=1@6', 'c=1@7', 'd=1@8'], []]);
  assert.deepEqual(await stateAt(target, 12), [
    ['a=1@5', 'd=1@8'],
    ['b=2@11', 'c=deleted@12'],
  ]);
  assert.deepEqual(await stateAt(target), [
    ['a=1@5', 'd=1@8'],
    ['b=3@13', 'c=4@21', 'e=deleted@22'],
  ]);
});

test('when too many keys have changed for the memory, the state comes in several spans', async () => {
  const names = Array.from({ length: 50 }, (_, i) => `k${String((i * 7) % 50).padStart(2, '0')}`);
  const target = new MemoryBackup()
    .base(10, [...names.toSorted().map((name) => put(name, '1', 5)), put('z', '1', 6)])
    .changes(10, 100, ...names.map((name, i) => put(name, '2', 11 + i)), deletion('k03', 70), put('a', '2', 80))
    .changes(100, 200, put('k00', '3', 101), put('k49', '3', 102));
  const plan = await planRestore(target, 'newest');
  for (const span of [ALL, spanOf('k')]) {
    const whole = await open(target, 'newest', span);
    const expected = [...(await collected(whole.unchanged())), ...(await collected(whole.lastChanges()))].map(shown);
    for (const maxChanged of [1, 2, 7, 40, 51]) {
      const found: string[] = [];
      let spans = 0;
      const first = await PastState.open(plan, { target, compressor, maxChanged }, span);
      for (let state: PastState | null = first; state !== null; state = await state.rest()) {
        assert.ok(state.changed.size <= maxChanged);
        found.push(
          ...(await collected(state.unchanged())).map(shown),
          ...(await collected(state.lastChanges())).map(shown),
        );
        spans++;
      }
      assert.deepEqual(found.toSorted(), expected.toSorted());
      assert.ok(spans >= 50 / maxChanged, `${spans} spans`);
    }
  }
});

test('a change that two writers have written is told once', async () => {
  const target = new MemoryBackup()
    .base(10, [put('a', '1', 5)])
    .changes(8, 15, put('a', '1', 9), put('a', '2', 11), put('b', '1', 13))
    .changes(12, 20, put('b', '1', 13), put('c', '1', 16))
    .changes(15, 25, put('c', '1', 16), deletion('a', 22));
  assert.deepEqual(await stateAt(target), [[], ['b=1@13', 'c=1@16', 'a=deleted@22']]);
});

test('every digit, raw bytes, expiry and keys that are no UTF-8 are as they were', async () => {
  const target = new MemoryBackup().base(10, [
    '{"key":"\\u0000\\"","value":{"n": 12345678901234567890.10},"revision":5}',
    '{"key":"image","valueBase64":"/9j/AAE=","contentType":"image/jpeg","revision":6,"expiresAt":"2090-01-31T12:00:00.123Z"}',
    '{"keyBase64":"//4A","value":null,"revision":7}',
  ]);
  target.changes(10, 20, '{"deleteBase64":"//4A","revision":11}');
  const state = await open(target, 10);
  assert.deepEqual(await collected(state.unchanged()), [
    {
      key: Buffer.from('\0"'),
      revision: 5,
      value: { bytes: Buffer.from('{"n": 12345678901234567890.10}'), contentType: 'application/json' },
    },
    {
      key: Buffer.from('image'),
      revision: 6,
      value: {
        bytes: Buffer.from([0xff, 0xd8, 0xff, 0, 1]),
        contentType: 'image/jpeg',
        expiresAt: new Date('2090-01-31T12:00:00.123Z'),
      },
    },
    {
      key: Buffer.from([0xff, 0xfe, 0]),
      revision: 7,
      value: { bytes: Buffer.from('null'), contentType: 'application/json' },
    },
  ]);
  const later = await open(target);
  assert.deepEqual(await collected(later.lastChanges()), [
    { key: Buffer.from([0xff, 0xfe, 0]), revision: 11, value: null },
  ]);
  assert.equal((await collected(later.unchanged())).length, 2);
});

test('for a prefix only the parts are read that can have it', async () => {
  const names = Array.from({ length: 64 }, (_, i) => `k${String(i).padStart(2, '0')}`);
  const target = new MemoryBackup().base(
    10,
    ...names.map((name) => [put(`${name}:a`, '1', 5), put(`${name}:b`, '1', 6)]),
  );
  target.changes(10, 20, put('k40:b', '2', 11), put('k41:b', '2', 12));
  for (const name of names) {
    target.reads.length = 0;
    const [same, changed] = await stateAt(target, 'newest', spanOf(`${name}:`));
    assert.deepEqual(same, name === 'k40' || name === 'k41' ? [`${name}:a=1@5`] : [`${name}:a=1@5`, `${name}:b=1@6`]);
    assert.equal(changed.length, name === 'k40' || name === 'k41' ? 1 : 0);
    const parts = new Set(target.reads.filter((file) => /^base\/.*gz$/.test(file)));
    assert.ok(parts.size <= 10, `${parts.size} of 64 parts were read`);
  }
  assert.deepEqual(await stateAt(target, 'newest', spanOf('a')), [[], []]);
  assert.deepEqual((await stateAt(target, 'newest', spanOf('k')))[0].length, 126);
});

test('damaged, cut off and missing files are named', async () => {
  const whole = (): MemoryBackup =>
    new MemoryBackup().base(10, [put('a', '1', 5)], [put('b', '1', 6)]).changes(10, 20, put('a', '2', 11));
  const part = 'base/0000000000000010/000002.ndjson.gz';
  const changes = 'changes/0000000000000010-0000000000000020.ndjson.gz';
  const cases: readonly (readonly [(target: MemoryBackup) => unknown, RegExp])[] = [
    [
      (target) => target.files.set(part, target.files.get(part)!.subarray(0, 30)),
      /000002\.ndjson\.gz: .*unexpected end/,
    ],
    [(target) => target.files.set(part, gzipSync(put('b', '1', 6))), /000002.*: expected a line feed after line 1/],
    [(target) => target.lines(part, ['{"key":"b","value":1']), /000002.*, line 1: not a JSON object/],
    [(target) => target.lines(part, ['{"key":"b","value":1}']), /000002.*, line 1: expected a put or delete with its/],
    [
      (target) => target.lines(part, [deletion('b', 6)]),
      /000002.*: expected no delete in a full backup, found a delete of "b"/,
    ],
    [(target) => target.lines(part, [put('a', '1', 6)]), /000002.*: expected a key above "a", found "a"/],
    [(target) => target.lines(part, []), /000002.*: expected 2 keys in all parts, found 1/],
    [
      (target) => target.lines(changes, [put('a', '2', 21)]),
      /changes.*: expected revisions above 10 up to 20, found 21/,
    ],
    [(target) => target.files.set(changes, Buffer.from('<html>')), /changes.*incorrect header check/],
  ];
  for (const [damage, expected] of cases) {
    const target = whole();
    damage(target);
    await assert.rejects(stateAt(target), (error: Error & { code?: string }) => {
      assert.match(error.message, expected);
      return error.code === 'corruption';
    });
  }
  const target = whole();
  const plan = await planRestore(target, 'newest');
  await target.remove(changes);
  await assert.rejects(PastState.open(plan, { target, compressor }, ALL), /changes.*: expected a file, found none/);
});

test('differences tell each key of then and now once, with the revision that it has now', async () => {
  const expired = '{"key":"f","value":1,"revision":5,"expiresAt":"2025-01-01T00:00:01.000Z"}';
  const target = new MemoryBackup()
    .base(10, [put('b', '1', 5), put('c', '1', 5), put('d', '1', 5), expired, expired.replace('"f"', '"g"')])
    .changes(10, 20, put('c', '2', 11), deletion('d', 12), put('e', '1', 13), deletion('y', 14));
  const now = async function* (): AsyncGenerator<PresentKey> {
    const keys = { a: 100, b: 5, c: 101, d: 102, g: 103, z: 104 };
    for (const [key, revision] of Object.entries(keys)) yield { keyBytes: Buffer.from(key), revision };
  };
  const found = await collected(differences(await open(target), now(), Date.parse('2025-01-01T00:00:01Z')));
  assert.deepEqual(
    found.map(({ past, nowRevision }) => `${shown(past)} ${nowRevision}`),
    [
      ...['a=deleted@0 100', 'b=1@5 5', 'g=deleted@5 103', 'z=deleted@0 104'],
      ...['c=2@11 101', 'd=deleted@12 102', 'e=1@13 0'],
    ],
  );
});

test('long files and long runs of new keys are compared in pages of a limited size', async () => {
  const keys = (prefix: string): string[] => Array.from({ length: 2500 }, (_, i) => `${prefix}${1000 + i}`);
  const target = new MemoryBackup()
    .base(
      10,
      keys('b').map((key) => put(key, '1', 5)),
    )
    .changes(10, 20, ...keys('d').map((key) => put(key, '2', 11)));
  const all = ['a', 'b', 'c', 'd'].flatMap(keys);
  const now = async function* (): AsyncGenerator<PresentKey> {
    for (const [i, key] of all.entries()) yield { keyBytes: Buffer.from(key), revision: 100 + i };
  };
  const found: string[] = [];
  for await (const page of differences(await open(target), now(), 0)) {
    assert.ok(page.length <= 2000);
    found.push(...page.map(({ past, nowRevision }) => `${shown(past)} ${nowRevision}`));
  }
  const pastOf = (key: string): string => ({ b: '1@5', d: '2@11' })[key[0]!] ?? 'deleted@0';
  assert.deepEqual(
    found,
    all.map((key, i) => `${key}=${pastOf(key)} ${100 + i}`),
  );
});
