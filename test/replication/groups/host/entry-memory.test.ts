import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EntryMemory } from '../../../../src/replication/groups/host/entry-memory.ts';
import { initialConfiguration } from '../../../../src/replication/raft/configuration.ts';
import type { Entry } from '../../../../src/replication/raft/entry.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';

const FIRST = groupOf(1, 3);
const SECOND = groupOf(2, 3);

function groupOf(groupId: number, members: number): Group {
  const configuration = initialConfiguration(Array.from({ length: members }, (_, i) => `n${i + 1}`));
  return { groupId, raft: { configuration } } as Partial<Group> as Group;
}

function entriesOf(...payloads: readonly Uint8Array[]): Entry[] {
  return payloads.map((data, i) => ({ term: 1, index: i + 1, kind: 'normal', revision: i + 1, data }));
}

test('received entries keep their bytes when the chunk that they came in is gone', () => {
  const memory = new EntryMemory(256);
  const chunk = new Uint8Array(4000).map((_, i) => i % 251);
  const parts = [chunk.subarray(7, 107), chunk.subarray(107, 107), chunk.subarray(200, 3900), chunk.subarray(110, 130)];
  const expected = parts.map((part) => [...part]);
  const entries = memory.own(FIRST, entriesOf(...parts));
  chunk.fill(0);
  memory.own(FIRST, entriesOf(chunk.subarray(0, 100)));
  assert.deepEqual(
    entries.map(({ data }) => [...data]),
    expected,
  );
});

test('in a cluster the entries of a quiet group keep no memory of others, and little of their own', () => {
  const memory = new EntryMemory(256);
  const quiet = memory.own(FIRST, entriesOf(new Uint8Array(100)))[0]!;
  const busy = memory.own(SECOND, entriesOf(new Uint8Array(100)))[0]!;
  assert.notEqual(quiet.data.buffer, busy.data.buffer);
  assert.ok(quiet.data.buffer.byteLength <= 8192);
  const large = memory.own(FIRST, entriesOf(new Uint8Array(5000)))[0]!;
  assert.equal(large.data.buffer.byteLength, 5000);
});

test('groups with one member share memory, as their entries live shortly', () => {
  const memory = new EntryMemory(256);
  assert.equal(memory.of(groupOf(3, 1)), memory.of(groupOf(4, 1)));
  assert.notEqual(memory.of(FIRST), memory.of(SECOND));
});

test('the memory of a group does not keep its last large entry', () => {
  const memory = new EntryMemory(256);
  const slabs = memory.of(FIRST);
  memory.own(FIRST, entriesOf(new Uint8Array(1 << 20)));
  memory.of(SECOND);
  assert.ok(slabs.bytes.length <= 8192);
});

test('with one partition, entries of kilobytes share their memory', () => {
  const [first, second] = new EntryMemory(1).own(FIRST, entriesOf(new Uint8Array(2000), new Uint8Array(20_000)));
  assert.equal(first!.data.buffer, second!.data.buffer);
});
