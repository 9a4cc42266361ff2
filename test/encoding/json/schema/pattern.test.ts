import assert from 'node:assert/strict';
import test from 'node:test';
import { Pattern } from '../../../../src/encoding/json/schema/pattern.ts';
import { SimRandom } from '../../../../sim/ports/sim-random.ts';
import { irregularText } from '../costly-pattern.ts';

/** The string lies between other text that would match. */
function search(pattern: Pattern, json: string, maxSteps: number) {
  const bytes = Buffer.from(`ab${json}ab`);
  return pattern.search(bytes, 2, bytes.length - 2, maxSteps);
}

test('random patterns match what they match in JavaScript, before and after their DFA is built', () => {
  const random = new SimRandom(1);
  const some = (items: readonly string[], most: number): string =>
    Array.from({ length: random.below(most + 1) }, () => items[random.below(items.length)]).join('');
  const escape = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  const spelled = (text: string): string => {
    const json = JSON.stringify(text);
    return [json, json.replaceAll('/', '\\/'), `"${text.split('').map(escape).join('')}"`][random.below(3)]!;
  };
  const parts = String.raw`^ $ \b / " \\ (ab|é/) a B é 😀 . .* \s \w+ [^a] [] (a|b)* (^a|b$) a{2} b? | \p{Lu} \n`.split(
    ' ',
  );
  for (let round = 0; round < 300; round++) {
    const [source, ignoresCase] = [some(parts, 4), round % 3 === 0];
    const [pattern, model] = [new Pattern(source, ignoresCase), new RegExp(source, ignoresCase ? 'iu' : 'u')];
    for (let i = 0; i < 60; i++) {
      const text = some(
        ['a', 'a', 'b', 'B', '/', '"', '\\', ' ', '\n', 'É', 'é', '😀', '\ud800'],
        i % 2 === 0 ? 6 : 40,
      );
      assert.equal(search(pattern, spelled(text), Infinity).isMatch, model.test(text), JSON.stringify([source, text]));
    }
  }
});

test('a pattern whose DFA is too large is matched in another way, if the steps suffice for that', () => {
  const text = `${irregularText(5000)}a${'b'.repeat(30)}c`;
  assert.equal(search(new Pattern('a[ab]{30}c'), JSON.stringify(text), 70_000).isMatch, true);
  const { isMatch, steps } = search(new Pattern('a[ab]{30}c'), JSON.stringify(text), 10_000);
  assert.ok(isMatch === null && steps > 10_000 && steps < 11_000, `${steps} steps`);
});

test('a search goes on when the states of all patterns are dropped in its middle', () => {
  const text = `x${irregularText(80_000)}${'b'.repeat(1_500_000)}c`;
  const { isMatch, steps } = search(new Pattern('^x[ab]*(?:a[ab]{20}d|c)$'), JSON.stringify(text), 15_000_000);
  assert.ok(isMatch === true && steps > 5_000_000, `${steps} steps`);
});
