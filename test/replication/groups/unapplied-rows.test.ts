import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { Fifo } from '../../../src/base/fifo.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import { systemKey } from '../../../src/database/commands/key.ts';
import { RowWriter } from '../../../src/replication/groups/rows.ts';
import { UnappliedRows } from '../../../src/replication/groups/unapplied-rows.ts';
import type { Entry } from '../../../src/replication/raft/entry.ts';
import { EXPIRIES, RETRIES, USER_DATA } from '../../../src/storage/lsm/row-key.ts';

test('Rule evaluate-and-append-at-once: the index finds the newest row of a key while it grows and empties', () => {
  const prng = new Prng(1);
  const entries = new Fifo<{ entry: Entry; keyHash: number; names: readonly string[] }>();
  const index = new UnappliedRows(entries, (namespace) => namespace !== EXPIRIES);
  const anyRow = (): [number, string] => [
    prng.pick([USER_DATA, RETRIES, EXPIRIES]),
    `k${prng.below(prng.pick([3, 3000]))}`,
  ];
  let foundCount = 0;
  for (let step = 1; step <= 6000; step++) {
    // Phases of appends alternate with phases in which all entries are applied.
    if (prng.chance(step % 2000 < 800 ? 0.9 : 0.1)) {
      const rows = new RowWriter().open(new PayloadSlabs(0));
      const written = Array.from({ length: prng.pick([0, 1, 1, 40]) }, anyRow);
      for (const [namespace, key] of written) rows.put(namespace, systemKey(Buffer.from(key)), Uint8Array.of(1), 0, '');
      const entry = { index: step, term: 1, revision: step, kind: 'normal', data: rows.payload } as const;
      entries.push({ entry, keyHash: rows.keyHash, names: written.map(String) });
    } else if (entries.length > 0) index.removed(entries.shift()!.entry);
    if (prng.chance(0.5)) continue;
    const [namespace, key] = anyRow();
    const all = Array.from({ length: entries.length }, (_, i) => entries.at(i)!);
    const newest =
      namespace === EXPIRIES ? undefined : all.findLast(({ names }) => names.includes(`${namespace},${key}`));
    assert.equal(index.find(namespace, systemKey(Buffer.from(key)))?.entry, newest?.entry);
    if (newest !== undefined) foundCount++;
  }
  assert.ok(foundCount > 500);
});
