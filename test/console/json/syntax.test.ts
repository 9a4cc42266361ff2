import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { syntaxProblem } from '../../../src/console/json/syntax.ts';

const WRONG: readonly (readonly [text: string, at: number, message: string])[] = [
  ['', 0, 'expected a value, found the end of the text'],
  ['{"a": }', 6, 'expected a value, found }'],
  ['{"a": 1,}', 8, 'expected a name in quotes, found }'],
  ['{"a" 1}', 5, 'expected :, found 1'],
  ['{a: 1}', 1, 'expected a name in quotes or }, found a'],
  ['[1 2]', 3, 'expected , or ], found 2'],
  ['[1, 2', 5, 'expected , or ], found the end of the text'],
  ['[1}', 2, 'expected , or ], found }'],
  ['{} x', 3, 'expected the end, found x'],
  ['[012]', 1, 'expected a value or ], found 012'],
  ['{"a": tru}', 6, 'expected a value, found tru'],
  ['{"a": "x\ny"}', 8, 'expected an escape such as \\n, found a line break or another control character'],
  ['["\\x"]', 1, 'expected a string without errors, found "'],
];

for (const [text, at, message] of WRONG) {
  test(`the first error in ${JSON.stringify(text)} is found`, () => {
    assert.deepEqual(syntaxProblem(text), { at, message });
  });
}

test('a text has a problem exactly when JSON.parse refuses it, and its position is in the text', async () => {
  const broken = fc
    .tuple(fc.json(), fc.nat(), fc.constantFrom('', ',', '}', ']', '"', 'x', ':', '0'))
    .map(([text, place, character]) => {
      const at = place % (text.length + 1);
      return text.slice(0, at) + character + text.slice(at + 1);
    });
  await fc.assert(
    fc.property(broken, (text) => {
      let isRight = true;
      try {
        JSON.parse(text);
      } catch {
        isRight = false;
      }
      const problem = syntaxProblem(text);
      assert.equal(problem === null, isRight, text);
      if (problem !== null) assert.ok(problem.at >= 0 && problem.at <= text.length);
    }),
  );
});
