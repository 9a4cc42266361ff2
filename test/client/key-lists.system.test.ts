import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WatchedNode } from '../server/node/watched-node.ts';

const node = await WatchedNode.shared();

test('getMany takes any iterable of keys, also in a transaction', async (t) => {
  const cairn = node.client(t);
  await cairn.batch(['a', 'b'].map((put) => ({ put, value: put })));
  const keys = ['b', 'absent', 'a'];
  for (const list of [() => new Set(keys), () => new Map(keys.map((key) => [key, 1])).keys(), () => keys.values()]) {
    for (const entries of [await cairn.getMany(list()), await cairn.transaction((tx) => tx.getMany(list()))]) {
      assert.deepEqual(
        entries.map((entry) => entry?.value),
        ['b', undefined, 'a'],
      );
    }
    assert.equal((await cairn.getManyRaw(list())).length, 3);
  }
});

test('one key is not taken for a list of its characters', async (t) => {
  const cairn = node.client(t);
  const refusal = { name: 'TypeError', message: /^keys: expected an array or another iterable of keys/ };
  // @ts-expect-error A string is iterable, but no list of keys.
  await assert.rejects(cairn.getMany('ab'), refusal);
  await assert.rejects(cairn.getMany(new Uint8Array(0) as never), refusal);
});
