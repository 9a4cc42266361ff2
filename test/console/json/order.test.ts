import assert from 'node:assert/strict';
import test from 'node:test';
import { compareJson, survivesDoubles } from '../../../src/console/json/order.ts';

test('JSON is ordered as a query sorts it, by every digit', () => {
  const ascending = [
    ['null'],
    ['false'],
    ['true'],
    ['-2e400'],
    ['-1e400'],
    ['-9007199254740993'],
    ['-9007199254740992'],
    ['-1e-400'],
    ['0', '-0.0', '0e5'],
    ['1e-400'],
    ['0.1', '0.10', '1E-1'],
    ['0.10000000000000000001'],
    ['9007199254740992'],
    ['9007199254740993', '9.007199254740993e+15'],
    ['""'],
    ['"a"', '"\\u0061"'],
    ['"\uffff"'],
    ['"😀"'],
    ['{}', '[1]'],
  ].flatMap((equal, rank) => equal.map((text) => ({ text, rank })));
  for (const a of ascending) {
    for (const b of ascending) {
      assert.equal(Math.sign(compareJson(a.text, b.text)) || 0, Math.sign(a.rank - b.rank), `${a.text} ${b.text}`);
    }
  }
});

test('it is known which JSON a double would change', () => {
  assert.ok(survivesDoubles('{"a":[1.10,-1e21,0.1,true],"9007199254740993":"\\"9007199254740993"}'));
  for (const number of ['9007199254740993', '1e400', '1e-400']) assert.ok(!survivesDoubles(`{"a":${number}}`), number);
});
