import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyTurns, type Turn } from '../../src/base/key-latches.js';
import { Prng } from '../../src/base/prng.js';

function meet(a: Turn, b: Turn): boolean {
  return [...a.keys].some(([name, isExclusive]) => b.keys.has(name) && (isExclusive || b.keys.get(name)!));
}

test('a turn begins exactly when no earlier one is in its way, whoever leaves', () => {
  const prng = new Prng(1);
  const turns = new KeyTurns();
  const present: Turn[] = [];
  const begun = new Set<Turn>();
  for (let step = 0; step < 5000 || present.length > 0; step++) {
    if (step < 5000 && present.length < 12 && prng.chance(0.55)) {
      const names = ['a', 'b', 'c', 'd'].filter(() => prng.chance(0.4));
      const turn: Turn = turns.enter(new Map(names.map((name) => [name, prng.chance(0.5)])), () => begun.add(turn));
      if (turn.missingKeys === 0) begun.add(turn);
      present.push(turn);
    } else if (present.length > 0) {
      const turn = prng.pick(present);
      present.splice(present.indexOf(turn), 1);
      turns.leave(turn);
      turns.leave(turn);
    }
    for (const [i, turn] of present.entries()) {
      assert.equal(begun.has(turn), !present.slice(0, i).some((earlier) => meet(earlier, turn)), `step ${step}`);
    }
  }
  assert.ok(turns.isEmpty);
});
