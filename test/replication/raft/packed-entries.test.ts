import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { entryBytes, type Entry, type EntryKind } from '../../../src/replication/raft/entry.ts';
import { PackedEntries } from '../../../src/replication/raft/packed-entries.ts';

const SLABS = [0, 1, 2].map((slab) => Uint8Array.from({ length: 8 }, (_, i) => 10 * slab + i));
const PUSH = fc.record({
  slab: fc.constantFrom(...SLABS),
  start: fc.nat(8),
  kind: fc.constantFrom<EntryKind>('normal', 'noop', 'config'),
});

test('packed entries come back as they were, whichever of them share a buffer', async () => {
  const steps = fc.array(fc.oneof(PUSH, PUSH, fc.constant('shift' as const)), { size: 'medium' });
  await fc.assert(
    fc.property(steps, (all) => {
      const packed = new PackedEntries();
      const expected: Entry[] = [];
      for (const [index, step] of all.entries()) {
        if (step !== 'shift') {
          const entry = { term: 1, index, kind: step.kind, revision: index + 1, data: step.slab.subarray(step.start) };
          packed.push(entry);
          expected.push(entry);
        } else if (expected.length > 0) assert.equal(packed.shift(), entryBytes(expected.shift()!));
      }
      assert.equal(packed.length, expected.length);
      for (const [position, entry] of expected.entries()) assert.deepEqual(packed.at(position, 1, entry.index), entry);
    }),
    { numRuns: 50 },
  );
});
