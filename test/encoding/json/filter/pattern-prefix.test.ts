import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { prefixOfPattern } from '../../../../src/encoding/json/filter/pattern-prefix.ts';
import { compileRegex } from '../../../../src/encoding/json/filter/regex.ts';

test('the prefix of a pattern ends before the first character that may differ or be absent', () => {
  const prefixes = {
    abc: ['^abc', '^abc$', '^abc.*x', '^abc[0-9]', '^abcd?', '^abcd*', '^abcd{0,2}', '^abc+', '^abc(d|e)', '^abc[|]'],
    'a.b c-ü': ['^a\\.b\\ c\\-\\u00fc\\d', `^${RegExp.escape('a.b c-ü')}`],
    a: ['^a😀?', '^a\\ud83d\\ude00', '^a\ud83d'],
  };
  for (const [text, patterns] of Object.entries(prefixes))
    for (const pattern of patterns) assert.equal(prefixOfPattern(pattern)?.text, text, pattern);
  for (const pattern of ['abc', '^', '^a?', '^.a', '(?i)^abc', '^abc|d', '^a(b)|c', '^a[(]|b', '^a\\(|b', '^\\d'])
    assert.equal(prefixOfPattern(pattern), null, pattern);
});

test('each string that a random pattern matches has its prefix', () => {
  const prng = new Prng(1);
  const tokens = 'a a a b b ? * + {0} {1,2} | ( ) [a|] [(] [] . .* \\| \\x61 \\b $ ^'.split(' ');
  const texts = ['', 'a', 'b', 'aa', 'ab', 'ba', 'bb', 'aab', 'aba', 'a|', '|', 'a(', 'b\na'];
  for (let round = 0; round < 600; round++) {
    const pattern = `^${Array.from({ length: prng.between(1, 5) }, () => prng.pick(tokens)).join('')}`;
    const prefix = prefixOfPattern(pattern);
    if (prefix === null || !isValid(pattern)) continue;
    const regex = compileRegex(pattern, '');
    for (const text of texts) {
      const json = Buffer.from(JSON.stringify(text));
      const { isMatch } = regex.search(json, 0, json.length, 1e6);
      if (isMatch || prefix.isSufficient) assert.equal(text.startsWith(prefix.text), isMatch, `${pattern} ${text}`);
    }
  }
});

function isValid(pattern: string): boolean {
  try {
    return new RegExp(pattern, 'u').unicode;
  } catch {
    return false;
  }
}
