import assert from 'node:assert/strict';
import test from 'node:test';
import { Matcher } from '../../../../src/encoding/json/filter/matcher.ts';
import {
  invert,
  isCut,
  MAX_ORDERED_LENGTH,
  uncutKey,
  MAX_ORDER_KEY_BYTES,
  NUMBER_KEYS,
  orderKeyEnd,
  sortValueOf,
  STRING_KEYS,
  writeOrderKey,
  writeSortKey,
} from '../../../../src/encoding/json/filter/order-key.ts';
import { parseFilter } from '../../../../src/encoding/json/filter/parse-filter.ts';
import { PathReader } from '../../../../src/encoding/json/filter/path-reader.ts';
import { parsePath } from '../../../../src/encoding/json/filter/path.ts';
import { compareValues, kindAt, textAt } from '../../../../src/encoding/json/filter/values.ts';
import { JsonText } from '../../../../src/encoding/json/json-text.ts';
import { SimRandom } from '../../../../sim/ports/sim-random.ts';
import {
  modelCompare,
  modelMatches,
  modelSortValue,
  modelValues,
} from '../../../../sim/checkers/queries/filter-model.ts';
import { ALL_VALUES, PATHS, RandomJson } from './random-json.ts';

const RUNS = Number(process.env['CAIRN_TEST_RUNS'] ?? 900);

/** The text in shared memory, between bytes that would change its meaning if they were read. */
function stored(text: string): [bytes: Uint8Array, start: number, end: number] {
  const padded = Buffer.from(`\\"1${text}1"}`);
  const bytes = new Uint8Array(new SharedArrayBuffer(padded.length));
  bytes.set(padded);
  return [bytes, 3, bytes.length - 3];
}

function keyOf(text: string): Buffer {
  const key = Buffer.alloc(MAX_ORDER_KEY_BYTES);
  return key.subarray(0, writeOrderKey(...stored(text), key, 0, true));
}

test('a filter matches the values that the model matches', () => {
  const random = new RandomJson(new SimRandom(1));
  const values = Array.from({ length: 500 }, () => ` ${random.value()}\n`).map((text) => ({
    text,
    span: stored(text),
  }));
  let matches = 0;
  for (let run = 0; run < RUNS; run++) {
    const filter = random.filter();
    const matcher = new Matcher(structuredClone(parseFilter(new JsonText(Buffer.from(filter)), 0, '')));
    for (let i = 0; i < 10; i++) {
      const { text, span } = random.pick(values);
      const expected = modelMatches(filter, text);
      assert.equal(matcher.matches(...span), expected, `${filter} on ${text}`);
      if (expected) matches++;
    }
  }
  assert.ok(matches > RUNS && matches < 9 * RUNS, `${matches} matches`);
});

test('one reader finds the values and sort keys of all its paths', () => {
  const random = new RandomJson(new SimRandom(2));
  const reader = new PathReader();
  const paths = [...new Set(PATHS)].map((path) => ({ path, found: reader.add(parsePath(path, '')) }));
  const key = Buffer.alloc(MAX_ORDER_KEY_BYTES);
  for (let run = 0; run < RUNS / 3; run++) {
    const text = random.value();
    reader.read(...stored(text));
    for (const { path, found } of paths) {
      const values = Array.from({ length: found.count }, (_, i) => textAt(found.bytes, found.start(i), found.end(i)));
      const { isMissing, hasArray } = found;
      assert.deepEqual({ values, isMissing, hasArray }, modelValues(text, path), `${path} in ${text}`);
      const isDescending = run % 2 === 0;
      const ascending = keyOf(modelSortValue(text, path, isDescending));
      const end = writeSortKey(found, sortValueOf(found, isDescending), key, 0, true);
      assert.deepEqual(key.subarray(0, end), ascending, `${path} in ${text}`);
      const descending = key.subarray(0, ascending.length);
      invert(descending, 0, descending.length);
      assert.ok(descending.equals(ascending.map((byte) => 255 - byte)));
    }
  }
});

test('order keys and comparisons agree with the model for each pair of values', () => {
  const all = ALL_VALUES.map((text) => ({ text, span: stored(text), key: keyOf(text) }));
  for (const [i, a] of all.entries()) {
    for (const b of all.slice(i)) {
      const pair = `${a.text} and ${b.text}`;
      const exact = modelCompare(a.text, b.text);
      const order = Buffer.compare(a.key, b.key);
      assert.ok(order === modelCompare(a.text, b.text, MAX_ORDERED_LENGTH), pair);
      assert.ok(Math.sign(compareValues(...a.span, ...b.span)) === exact, pair);
      assert.ok(Math.sign(compareValues(...b.span, ...a.span)) === -exact, pair);
      if (order === 0 && exact !== 0) assert.ok(isCut(a.key), pair);
      if (order === 0 && isCut(a.key))
        assert.equal(Buffer.compare(uncutKey(...a.span), uncutKey(...b.span)), exact, pair);
      const common = Math.min(a.key.length, b.key.length);
      if (order !== 0) assert.ok(!a.key.subarray(0, common).equals(b.key.subarray(0, common)), pair);
    }
  }
});

test('an order key tells its end and its type', () => {
  for (const text of ALL_VALUES) {
    const key = keyOf(text);
    assert.equal(orderKeyEnd(Buffer.concat([Buffer.of(0), key, key]), 1), 1 + key.length, text);
    if (text.length < 250) assert.equal(isCut(key), false, text);
    const kind = kindAt(Buffer.from(text), 0);
    assert.equal(key.compare(NUMBER_KEYS.start) >= 0 && key.compare(NUMBER_KEYS.end) < 0, kind === 'number', text);
    assert.equal(key.compare(STRING_KEYS.start) >= 0 && key.compare(STRING_KEYS.end) < 0, kind === 'string', text);
  }
});
