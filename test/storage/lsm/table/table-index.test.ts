import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LATEST } from '../../../../src/storage/lsm/row-key.ts';
import { countNotAfter, groupSeparators } from '../../../../src/storage/lsm/table/separator-groups.ts';
import { TableIndex, TableIndexBuilder } from '../../../../src/storage/lsm/table/table-index.ts';
import { SimRandom } from '../../../../sim/ports/sim-random.ts';

interface Place {
  readonly key: Buffer;
  readonly revision: number;
}

const compare = (a: Place, b: Place): number => Buffer.compare(a.key, b.key) || b.revision - a.revision;

test('the index finds the last separator that is not after the target, in any group and among tied heads', () => {
  const random = new SimRandom(1);
  const stems = ['', '\0\0\0\0\0', 'order:', 'order:\xff\xff\xff\xff\xff'];
  const place = (): Place => {
    const end = Array.from({ length: random.below(7) }, () => '\0\x01`a\xff'[random.below(5)]).join('');
    const revision = random.below(2) === 0 ? LATEST : 1 + random.below(40);
    return { key: Buffer.from(stems[random.below(stems.length)] + end, 'latin1'), revision };
  };
  for (const count of [1, 255, 256, 257, 1500, 8161, 12_000]) {
    const drawn = new Map<string, Place>();
    while (drawn.size < count) {
      const next = place();
      drawn.set(`${next.revision} ${next.key.toString('hex')}`, next);
    }
    const separators = [...drawn.values()].sort(compare);
    const builder = new TableIndexBuilder();
    for (const { key, revision } of separators) builder.add(key, revision, 100);
    const index = TableIndex.decode(builder.finish(), count, 'a test');
    assert.equal(index.arrays.groups.upper !== null, count > 8160);
    for (const [i, target] of [...separators, ...Array.from({ length: 300 }, place)].entries()) {
      const padded = Buffer.concat([Buffer.of(7), target.key, Buffer.of(7)]);
      const expected = i < count ? i : separators.findLastIndex((separator) => compare(separator, target) <= 0);
      assert.equal(index.find(padded, 1, target.key.length, target.revision), expected);
    }
  }
});

test('the heads alone place a key among separators that count up', () => {
  const names = Array.from({ length: 500 }, (_, i) => Buffer.from(`order:${1001 + 2 * i}`));
  const keyEnds = Uint32Array.from(names, (_, i) => 10 * (i + 1));
  const separators = { keys: Buffer.concat(names), keyEnds, revisions: Float64Array.from(names, () => LATEST) };
  const groups = groupSeparators(separators);
  // The last group has no upper bound, and so no common prefix.
  for (const [i, name] of names.slice(0, 480).entries())
    assert.equal(countNotAfter(null!, groups, name, 0, name.length, 5), i + 1);
});
