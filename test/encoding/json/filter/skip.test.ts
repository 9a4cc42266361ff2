import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { nameBit, skipMembers, skipValue } from '../../../../src/encoding/json/filter/skip.ts';
import { JsonText } from '../../../../src/encoding/json/json-text.ts';

/** Other values follow in a block, and a search must not mistake their bytes for those of this value. */
const NEIGHBOUR = '[["\\"]"]]';

function blockOf(json: string): { bytes: Uint8Array; words: DataView; end: number } {
  JSON.parse(json);
  const bytes = new TextEncoder().encode(`"${json}${NEIGHBOUR}`).subarray(1);
  return { bytes, words: new DataView(bytes.buffer, bytes.byteOffset), end: Buffer.byteLength(json) };
}

function assertSkipped(value: string): void {
  const alone = blockOf(value);
  assert.equal(skipValue(alone.bytes, alone.words, 0, alone.end), alone.end, value);
  const before = `{"a": ${value} ,"b":"${'x'.repeat(1000)}",`;
  const { bytes, words, end } = blockOf(`${before}"wanted":1}`);
  assert.equal(skipMembers(bytes, words, 1, end, nameBit(Buffer.from('wanted'))), Buffer.byteLength(before), value);
}

test('a value ends at its own last byte, whatever its strings and containers hold', async () => {
  const string = fc.string({ unit: fc.constantFrom(...Array.from('[]{}|\\":,1aéܜ')) });
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof({ maxDepth: 4 }, fc.constantFrom(1, -2.5, 12345, null), string, tie('array'), tie('object')),
    array: fc.array(tie('value'), { maxLength: 5 }),
    object: fc.dictionary(string, tie('value'), { maxKeys: 4 }),
  }));
  const isSkipped = fc.property(value, fc.nat(2), (each, indent) => assertSkipped(JSON.stringify(each, null, indent)));
  await fc.assert(isSkipped, { seed: 1, numRuns: 3000 });
});

test('white space may surround the colon of a skipped member', () => {
  for (const colon of [':', ' :', ': ', '\n :\t ']) {
    const before = `{"a"${colon}1,"b"${colon}"}","c"${colon}{"wanted"${colon}[]},`;
    const { bytes, words, end } = blockOf(`${before}"wanted"${colon}1}`);
    assert.equal(skipMembers(bytes, words, 1, end, nameBit(Buffer.from('wanted'))), before.length);
    assert.equal(skipMembers(bytes, words, 1, end, 0), end - 1);
  }
});

test('a long string ends at its first quote that is not escaped', () => {
  for (const middle of ['', '\\"', '\\\\', '\\\\\\"', '\\n', 'é', ']}']) {
    for (let length = 245; length < 270; length++) {
      const plain = 'x'.repeat(length);
      assertSkipped(`"${plain}${middle}"`);
      assertSkipped(`"${plain}${middle}${plain}${middle}"`);
    }
  }
});

test('a long array that begins with numbers ends at its own bracket, whatever follows the numbers', () => {
  for (const last of ['-1e5', 'null', '{}', '[]', '[[1],2]', '"]"', '"\\"]"', '{"wanted":[1]}']) {
    for (let length = 500; length < 530; length++) {
      const array = `[${' '.repeat(length % 2)}${'1,'.repeat(length >> 1)}${last}]`;
      for (const value of [array, `[${array},${array}]`, `{"[1":${array},"c":"[${'1'.repeat(length)}"}`])
        assertSkipped(value);
    }
  }
});

test('a long array of numbers and a long string are skipped without reading each word', (t) => {
  const reads = t.mock.method(DataView.prototype, 'getInt32');
  for (const value of [`[${'1.5,'.repeat(10_000)}2]`, `"${'x'.repeat(40_000)}"`]) assertSkipped(value);
  assert.ok(reads.mock.callCount() < 1000);
});

test('an outline refuses a text that ends within a skipped container', () => {
  for (const rest of ['', '"]', '[1]', '1,'.repeat(1000), `${'1,'.repeat(1000)}[1]`]) {
    assert.throws(() => new JsonText(Buffer.from(`[${rest}`), 0), { code: 'invalid_json' });
  }
});
