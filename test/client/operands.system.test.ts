import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CairnClient, Filter } from '../../src/client/index.ts';
import type { Instant, Textual } from '../../src/client/options.ts';
import { WatchedNode } from '../server/node/watched-node.ts';

/** The project compiles without Temporal's types. package.system.test.ts checks the client's types against them. */
declare const Temporal: Record<'PlainDate' | 'ZonedDateTime' | 'Duration', { from(text: string): Textual }> & {
  Instant: { from(text: string): Instant & Textual };
};

const node = await WatchedNode.shared();

/** Stores the value, and checks that each call with a condition finds it by the same object. */
async function checkFinds(cairn: CairnClient, key: string, member: object | bigint): Promise<void> {
  await cairn.put(key, { member, list: [member, 'other'] });
  const filters: Filter[] = [{ member }, { member: { $in: [member] } }, { list: { $all: [member] } }];
  for (const filter of filters) {
    assert.equal((await cairn.count({ prefix: key, filter })).count, 1, key);
    assert.ok((await cairn.txn({ compare: [{ key, filter }] })).succeeded, key);
  }
  assert.ok((await cairn.txn({ compare: [{ key, path: '/member', value: member }] })).succeeded, key);
  await cairn.update(key, { $addToSet: { list: member } });
  assert.equal((await cairn.get<{ list: unknown[] }>(key))!.value.list.length, 2, key);
  await cairn.update(key, { $pull: { list: { $eq: member } } });
  assert.deepEqual((await cairn.get<{ list: unknown[] }>(key))!.value.list, ['other'], key);
}

test('a filter, a comparison and an update find what a put has stored as text', async (t) => {
  const cairn = node.client(t);
  const members = [
    Temporal.Instant.from('2027-01-09T10:00:00.5Z'),
    Temporal.PlainDate.from('2027-01-09'),
    Temporal.ZonedDateTime.from('2027-01-09T10:00+01:00[Europe/Oslo]'),
    Temporal.Duration.from('PT1H'),
    new Date(0),
    new URL('https://example.com/a'),
  ];
  for (const [i, member] of members.entries()) {
    await checkFinds(cairn, `text:${i}`, member);
    await cairn.put('pulled', { list: [member] });
    await cairn.update('pulled', { $pull: { list: member } });
    assert.deepEqual((await cairn.get('pulled'))!.value, { list: [] });
  }
});

test('they also find an object, an instance of a class and an array', async (t) => {
  class Address {
    readonly city = 'Oslo';
    readonly zip = undefined;
  }
  const members = [{ id: 2n ** 60n, at: new Date(0), note: undefined }, new Address(), [new Address(), 1], {}];
  const cairn = node.client(t);
  for (const [i, member] of members.entries()) await checkFinds(cairn, `whole:${i}`, member);
});

test('they find a bigint, also if the program defines its toJSON', async (t) => {
  const cairn = node.client(t);
  await checkFinds(cairn, 'bigint:number', 1234567890123456789n);
  function toJSON(this: bigint): string {
    return String(this);
  }
  Object.assign(BigInt.prototype, { toJSON });
  t.after(() => Reflect.deleteProperty(BigInt.prototype, 'toJSON'));
  await checkFinds(cairn, 'bigint:text', 1234567890123456789n);
});

test('expiresAt takes an instant in every call that has it, and no other time of Temporal', async (t) => {
  const cairn = node.client(t);
  const expiresAt = Temporal.Instant.from('2040-01-01T00:00:00.0019Z');
  const expected = new Date('2040-01-01T00:00:00.001Z');
  await cairn.put('end:1', 1, { expiresAt });
  await cairn.putRaw('end:2', Uint8Array.of(1), { expiresAt });
  await cairn.batch([{ put: 'end:3', value: 1, expiresAt }]);
  await cairn.txn({ success: [{ put: 'end:4', value: 1, expiresAt }] });
  await cairn.append('end:{5}', 1, { counter: '{5}', expiresAt });
  await cairn.transaction(async (tx) => {
    tx.put('end:6', 1, { expiresAt });
    assert.deepEqual((await tx.get('end:6'))!.expiresAt, expected);
  });
  const ends = await Array.fromAsync(cairn.range({ prefix: 'end:' }), (item) => item.expiresAt);
  assert.deepEqual(ends, Array(6).fill(expected));
  const day = Temporal.PlainDate.from('2040-01-01') as never;
  await assert.rejects(
    cairn.put('end:7', 1, { expiresAt: day }),
    /Date or a Temporal.Instant, found a Temporal.PlainDate/,
  );
});
