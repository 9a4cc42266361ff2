import assert from 'node:assert/strict';
import type { BinaryClient } from '../../../src/client/client.ts';

/** More writes than a node reads from one connection at a time. */
const BURST_WRITES = 1200;
const OLD_RANGE_KEYS = 12;

/** The calls that an `Application` does not make, on keys below `prefix`. Each checks its own result. */
export const OTHER_CALLS: Readonly<Record<string, (client: BinaryClient, prefix: string) => Promise<unknown>>> = {
  async batch(client, prefix) {
    const keys = await fill(client, prefix, 4);
    assert.deepEqual(
      (await client.getMany(keys)).map((entry) => entry?.value),
      keys.map((_, n) => ({ n })),
    );
  },
  async 'conditional write'(client, prefix) {
    const { revision } = await client.put(prefix, { n: 0 }, { ifAbsent: true });
    await client.patch(prefix, { n: 1 }, { ifRevision: revision });
    assert.equal((await client.delete(prefix)).deleted, true);
  },
  async txn(client, prefix) {
    const keys = ['a', 'b', 'c'].map((name) => prefix + name);
    const compare = keys.map((key) => ({ key, exists: false }));
    const success = keys.map((key) => ({ put: key, value: 1 }));
    assert.equal((await client.txn({ compare, success })).succeeded, true);
  },
  async query(client, prefix) {
    await fill(client, prefix, 3);
    assert.equal((await client.queryPage({ prefix, filter: { n: 1 } })).items.length, 1);
    assert.equal((await client.count({ prefix })).count, 3);
    await client.aggregate({ prefix });
  },
  async 'change of many keys'(client, prefix) {
    await fill(client, prefix, 3);
    await client.patchMany({ prefix, filter: { n: 1 }, patch: { n: 5 } });
    assert.deepEqual((await client.updateOne({ prefix, filter: { n: 5 }, update: { $inc: { n: 1 } } }))?.value, {
      n: 6,
    });
    await client.deleteMany({ prefix, filter: { n: 6 } });
    assert.equal((await client.count({ prefix })).count, 2);
    await client.deleteRange({ prefix });
    assert.equal((await client.count({ prefix })).count, 0);
  },
};

export function burst(client: BinaryClient, prefix: string): Promise<unknown> {
  return Promise.all(Array.from({ length: BURST_WRITES }, (_, i) => client.put(`${prefix}${i}`, i)));
}

/** Reads the first key of a range. Returns the function that reads the other keys from the same snapshot. */
export async function beginRange(client: BinaryClient, prefix: string): Promise<() => Promise<void>> {
  await fill(client, prefix, OLD_RANGE_KEYS);
  const items = client.range({ prefix, pageItems: 1 });
  await items.next();
  return async () => {
    let count = 1;
    for await (const _ of items) count++;
    assert.equal(count, OLD_RANGE_KEYS);
  };
}

/** Writes `{ n }` to the nth key, in one batch. */
async function fill(client: BinaryClient, prefix: string, count: number): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, n) => `${prefix}${n}`);
  await client.batch(keys.map((put, n) => ({ put, value: { n } })));
  return keys;
}
