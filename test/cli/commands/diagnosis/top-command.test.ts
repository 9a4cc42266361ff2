import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { LoadEntry, LoadJson } from '../../../../src/base/diagnosis-json.ts';
import { screenOf } from '../../../../src/cli/commands/diagnosis/top-command.ts';

/** Each measure has five leaders of its own, such as `key-bytes-0`. */
function entriesOf(list: string): LoadEntry[] {
  return ['requests', 'bytes', 'conflicts'].flatMap((measure) =>
    [0, 1, 2, 3, 4].map((i) => ({
      name: `${list}-${measure}-${i}`,
      requests: 1,
      bytes: 1,
      conflicts: 0,
      [measure]: 100 - i,
    })),
  );
}

const TOTAL = { requests: 500, bytes: 500, conflicts: 500 };
const LOAD: LoadJson = {
  seconds: 2,
  total: TOTAL,
  nodes: [{ nodeId: 'n1', ...TOTAL }],
  users: entriesOf('user'),
  addresses: entriesOf('address'),
  calls: entriesOf('call'),
  prefixes: entriesOf('prefix'),
  keys: entriesOf('key'),
  unreachable: [{ id: 'n3', reason: 'the connection was refused, and that takes many words to say' }],
};

test('a screen of 80 by 24 has the missing node, and the first name of each list by each measure', () => {
  const lines = screenOf(LOAD, { rows: 24, columns: 80 }).split('\n');
  assert.ok(lines.length <= 24 && lines.every(({ length }) => length <= 80));
  assert.match(lines[0]!, /^node n3 is missing from this report: .*\u2026$/);
  const lists = [LOAD.users, LOAD.addresses, LOAD.calls, LOAD.prefixes, LOAD.keys];
  const first = lists.flat().flatMap(({ name }) => (name!.endsWith('-0') ? name : []));
  assert.deepEqual(lines.join('\n').match(/\w+-\w+-\d/g), first);
});

test('a larger screen has more names', () => {
  const countAt = (rows: number): number => screenOf(LOAD, { rows }).match(/ key-/g)!.length;
  assert.deepEqual([countAt(40), countAt(100)], [6, 15]);
});

test('the last row says how many lines do not fit', () => {
  const small = screenOf(LOAD, { rows: 10 }).split('\n');
  assert.deepEqual([small.length, small.at(-1)], [10, '14 more lines: enlarge the terminal, or use --once']);
  assert.match(screenOf(LOAD, { rows: 24 }, 5), /\n60 more lines: [^\n]*$/);
});

test('the bytes of watches are shown without any request', () => {
  const total = { requests: 0, bytes: 4096, conflicts: 0 };
  const idle = { users: [], addresses: [], prefixes: [], keys: [], nodes: [], unreachable: [] };
  const screen = screenOf({ ...idle, seconds: 2, total, calls: [{ name: 'tcp watch', ...total }] }, {});
  assert.match(screen, /^0 +0% +2\.0 KiB +0 +tcp watch$/m);
});
