import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { CairnError } from '../../../src/base/errors.ts';
import { xxHash32 } from '../../../src/base/hash.ts';
import { NO_DATA, type Entry } from '../../../src/replication/raft/entry.ts';
import { USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import { RowWriter } from '../../../src/replication/groups/rows.ts';
import { leadingGroup } from './leading-group.ts';

/**
 * Proposes writes to a group that this node leads. The value of each write is one byte: its number.
 */
class Writer {
  readonly group = leadingGroup();
  readonly entries: Entry[] = [];

  append(keys: readonly string[], hashOf: (key: string) => number): number {
    const number = this.entries.length + 1;
    const rows = new RowWriter().open(new PayloadSlabs(0));
    for (const key of keys)
      rows.put(USER_DATA, { bytes: Buffer.from(key), hash: hashOf(key) }, Uint8Array.of(number), 0, '');
    const entry = this.group.raft.propose(this.group.lastRevision + 1, rows.payload);
    assert.ok(typeof entry !== 'string');
    const { keyHash } = rows;
    this.group.appended({ entry, keyHash, appendedAtMs: 0, answer: null, done: null });
    this.entries.push(entry);
    return number;
  }

  apply(number: number): void {
    this.group.applied(this.entries[number - 1]!);
  }

  /** The number of the newest unapplied write of the key. */
  find(key: string, hashOf: (key: string) => number): number | null {
    const bytes = Buffer.from(key);
    if (!this.group.findUnapplied(USER_DATA, { bytes, hash: hashOf(key) })) return null;
    const { foundRevision, foundBytes, foundStart } = this.group;
    const number = this.entries.findIndex(({ revision }) => revision === foundRevision) + 1;
    assert.equal(foundBytes[foundStart + 1], number, "the record is the entry's");
    return number;
  }
}

function codeOf(outcome: unknown): string {
  return outcome instanceof CairnError ? outcome.code : 'ok';
}

function hashOf(key: string): number {
  const bytes = Buffer.from(key);
  return xxHash32(bytes, 0, bytes.length);
}

test('Rule evaluate-and-append-at-once: the newest unapplied write of a key is found, whatever was looked for before', async () => {
  const key = fc.constantFrom('a', 'b', 'c', 'dd');
  const step = fc.oneof(
    fc.record({ kind: fc.constant('append' as const), keys: fc.uniqueArray(key) }),
    fc.record({ kind: fc.constant('apply' as const) }),
    fc.record({ kind: fc.constant('find' as const), key }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const writer = new Writer();
      const unapplied: { number: number; keys: readonly string[] }[] = [];
      for (const step of steps) {
        if (step.kind === 'append') {
          unapplied.push({ number: writer.append(step.keys, hashOf), keys: step.keys });
        } else if (step.kind === 'apply') {
          const first = unapplied.shift();
          if (first !== undefined) writer.apply(first.number);
        } else {
          const expected = unapplied.findLast(({ keys }) => keys.includes(step.key))?.number ?? null;
          assert.equal(writer.find(step.key, hashOf), expected);
        }
      }
    }),
  );
});

test('keys with the same hash are told apart', () => {
  const same = (): number => 7;
  const writer = new Writer();
  writer.append(['a'], same);
  writer.append(['b'], same);
  assert.equal(writer.find('a', same), 1);
  assert.equal(writer.find('b', same), 2);
  assert.equal(writer.find('c', same), null);
  writer.apply(1);
  assert.equal(writer.find('a', same), null);
  assert.equal(writer.find('b', same), 2);
});

test('Rule evaluate-and-append-at-once: the overlay dies with its term, and what was in it and lost its place is answered', () => {
  const writer = new Writer();
  const { group } = writer;
  writer.append(['a'], hashOf);
  const answers: string[] = [];
  group.pendingAt(0).done = (outcome) => void answers.push(codeOf(outcome));
  const { index, term, revision } = writer.entries[0]!;
  // An entry of another leader replaced it.
  group.applied({ index, term: term + 1, revision: revision + 1, kind: 'noop', data: NO_DATA });
  assert.deepEqual(answers, ['not_leader']);
  assert.equal(writer.find('a', hashOf), null);
});

test('Rule evaluate-and-append-at-once: writes of an earlier term are no state once the first entry of a later one is applied, wherever they stand', () => {
  const writer = new Writer();
  const { group } = writer;
  for (const key of ['a', 'b', 'c']) writer.append([key], hashOf);
  const answers: string[] = [];
  for (let i = 0; i < 3; i++) group.pendingAt(i).done = (outcome) => void answers.push(codeOf(outcome));
  assert.equal(writer.find('c', hashOf), 3);
  const { index, term, revision } = writer.entries[0]!;
  group.applied({ index, term: term + 1, revision: revision + 1, kind: 'noop', data: NO_DATA });
  assert.deepEqual(answers, ['not_leader', 'not_leader', 'not_leader']);
  assert.equal(writer.find('c', hashOf), null);
});

test('reads do not wait for a replica that has far to go, and do for one that is nearly there', () => {
  const group = leadingGroup();
  assert.ok(group.isCurrent);
  group.heardCommit = group.appliedIndex + 1024;
  assert.ok(group.isCurrent);
  group.heardCommit++;
  assert.ok(!group.isCurrent && group.isPresent);
});

test('a group does not keep an applied entry that a look-up has found', () => {
  const writer = new Writer();
  writer.append(['a'], hashOf);
  assert.equal(writer.find('a', hashOf), 1);
  writer.apply(1);
  assert.equal(writer.group.foundBytes.length, 0);
});
