import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { parseJsonText } from '../../src/base/parse-json.ts';
import { parseJson } from '../../src/client/json-value.ts';

const escapeAsPython = (text: string): string =>
  text.replaceAll(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

test('a member keeps its name after a document with a similar name was parsed', () => {
  const first = parseJson(Buffer.from(String.raw`{"visits":0,"C:\\":1}`));
  const second = parseJson(Buffer.from(String.raw`{"visits":0,"C:\u00e9":2}`));
  assert.equal(JSON.stringify([first, second]), String.raw`[{"visits":0,"C:\\":1},{"visits":0,"C:é":2}]`);
});

test('random documents with escapes in their names are parsed exactly, one after the other', async () => {
  const text = fc.string({ unit: fc.constantFrom('\\', '"', '\n', 'n', 'é', 'u', ':', '}', ' '), maxLength: 3 });
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(text, fc.double({ noNaN: true, noDefaultInfinity: true }), fc.constantFrom(null, true, false)),
      fc.array(tie('value'), { maxLength: 3 }),
      fc.dictionary(text, tie('value'), { maxKeys: 3 }),
    ),
  }));
  const kept: unknown[] = [];
  const property = fc.property(
    fc.dictionary(text, value, { maxKeys: 2 }),
    fc.nat(40),
    fc.nat(1),
    (members, id, indent) => {
      // V8 confuses names only among objects that have few different names at a position.
      const document = { [`first${id}-${kept.length >> 6}`]: 0, ...members };
      kept.push(parseJsonText(escapeAsPython(JSON.stringify(document, null, indent))));
      assert.equal(JSON.stringify(kept.at(-1)), JSON.stringify(document));
    },
  );
  await fc.assert(property, { seed: 1, numRuns: 3000 });
});

test('a text with a backslash in a name follows the rules of JSON.parse', () => {
  const text = String.raw`{"\\":-0,"b":1,"__proto__":{"x":1e400},"2":[],"b":{}}`;
  const value = parseJsonText(text) as object;
  const entries = [
    ['2', []],
    ['\\', -0],
    ['b', {}],
    ['__proto__', { x: Infinity }],
  ];
  assert.deepEqual(Object.entries(value), entries);
  assert.throws(() => parseJsonText(String.raw`{"\\":1,}`), SyntaxError);
  assert.ok(Array.isArray(parseJsonText(`${'['.repeat(50_000)}{"\\\\":1}${']'.repeat(50_000)}`)));
});
