import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyLatches, type LatchRequest } from '../../src/base/key-latches.ts';
import { Prng } from '../../sim/prng.ts';

function meet(a: LatchRequest, b: LatchRequest): boolean {
  return [...a.keys].some(([name, isExclusive]) => b.keys.has(name) && (isExclusive || b.keys.get(name)!));
}

test('a request is granted exactly when it conflicts with no earlier one, in any order of releases', () => {
  const prng = new Prng(1);
  const latches = new KeyLatches();
  const present: LatchRequest[] = [];
  const granted = new Set<LatchRequest>();
  for (let step = 0; step < 5000 || present.length > 0; step++) {
    if (step < 5000 && present.length < 12 && prng.chance(0.55)) {
      const names = ['a', 'b', 'c', 'd'].filter(() => prng.chance(0.4));
      const request: LatchRequest = latches.acquire(new Map(names.map((name) => [name, prng.chance(0.5)])), () =>
        granted.add(request),
      );
      if (request.missingKeys === 0) granted.add(request);
      present.push(request);
    } else if (present.length > 0) {
      const request = prng.pick(present);
      present.splice(present.indexOf(request), 1);
      latches.release(request);
      latches.release(request);
    }
    for (const [i, request] of present.entries()) {
      assert.equal(
        granted.has(request),
        !present.slice(0, i).some((earlier) => meet(earlier, request)),
        `step ${step}`,
      );
    }
  }
  assert.ok(latches.isEmpty);
});
