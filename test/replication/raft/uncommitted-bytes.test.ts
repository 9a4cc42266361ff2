import assert from 'node:assert/strict';
import { test } from 'node:test';
import { UncommittedBytes } from '../../../src/replication/raft/uncommitted-bytes.ts';

/** Groups whose entries never commit append until they are refused. */
function fill(uncommitted: UncommittedBytes, groups: number): number[] {
  const own = Array.from({ length: groups }, () => 0);
  for (let isRefused = false; !isRefused;) {
    isRefused = true;
    for (let i = 0; i < groups; i++) {
      if (!uncommitted.hasRoom(own[i]!, 1)) continue;
      uncommitted.add(1);
      own[i]!++;
      isRefused = false;
    }
  }
  return own;
}

test('groups that are stuck leave room to the others', () => {
  for (const stuck of [1, 3, 63]) {
    const uncommitted = new UncommittedBytes(6400);
    fill(uncommitted, stuck);
    assert.ok(uncommitted.total <= 6400);
    const free = 6400 - uncommitted.total;
    assert.ok(free >= Math.floor(6400 / (stuck + 1)), `${stuck} stuck groups leave ${free}`);
    assert.ok(uncommitted.hasRoom(0, free));
  }
});

test('a single partition may have as much as 64 together, and leaves room for the meta group', () => {
  const [ofOne, ofMany] = [new UncommittedBytes(6500, 1 / 64), new UncommittedBytes(6500)];
  fill(ofOne, 1);
  fill(ofMany, 64);
  assert.ok(ofOne.total >= ofMany.total, `${ofOne.total} and ${ofMany.total} bytes`);
  assert.ok(ofOne.hasRoom(0, 100));
});

test('an entry of any size is taken when nothing else is uncommitted', () => {
  const uncommitted = new UncommittedBytes(100);
  assert.ok(uncommitted.hasRoom(0, 1000));
  uncommitted.add(1);
  assert.ok(!uncommitted.hasRoom(1, 1000));
});
