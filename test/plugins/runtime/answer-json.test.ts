import assert from 'node:assert/strict';
import { test } from 'node:test';
import { answerJson } from '../../../src/plugins/runtime/answer-json.ts';
import { checkedRouteError } from '../../../src/plugins/runtime/route-error.ts';

test('a result is encoded as JSON.stringify does it', () => {
  const value = { a: null, b: {}, c: [undefined], d: undefined, e: new Date(0), f: 'null', g: { 0: 1 } };
  assert.equal(answerJson(value, 'the result'), JSON.stringify(value));
  assert.equal(answerJson(undefined, 'the result'), 'null');
});

test('typed arrays and Buffers become arrays of numbers', () => {
  assert.equal(answerJson(new Float32Array([0.5, 2]), ''), '[0.5,2]');
  for (const bytes of [Buffer.from([1, 2]), new Uint8Array([1, 2]), new Int32Array(0)]) {
    assert.equal(answerJson({ bytes }, ''), `{"bytes":[${bytes.join(',')}]}`);
  }
});

test('a bigint becomes its digits', () => {
  assert.equal(
    answerJson({ id: 12345678901234567891n, ids: BigInt64Array.of(1n) }, ''),
    '{"id":12345678901234567891,"ids":[1]}',
  );
});

test('what JSON would lose is refused, with its member', () => {
  const losses: readonly (readonly [unknown, string])[] = [
    [NaN, 'NaN'],
    [-Infinity, '-Infinity'],
    [new Map([[1, 2]]), 'a Map'],
    [new Set([1]), 'a Set'],
    [Promise.resolve(1), 'a Promise'],
    [new ArrayBuffer(1), 'an ArrayBuffer'],
    [(async function* () {})(), 'an AsyncGenerator'],
  ];
  for (const [total, found] of losses) {
    const message = `the result: expected a JSON-serializable value, found ${found} in the member "total"`;
    assert.throws(() => answerJson([{ total }], 'the result'), { name: 'TypeError', message });
  }
  assert.throws(() => answerJson(new Float64Array([1, NaN]), ''), /NaN in the member "1"/);
  assert.throws(() => answerJson(() => 1, ''), /found a function$/);
  const cycle: Record<string, unknown> = {};
  cycle['self'] = cycle;
  assert.throws(() => answerJson(cycle, ''), /circular/);
});

test('plugin.error checks each of its arguments', () => {
  const refusals: readonly (readonly [Parameters<typeof checkedRouteError>, RegExp])[] = [
    [[500, 'a', 'b'], /a status from 400 to 499, found 500/],
    [['404', 'a', 'b'], /a status .* found "404"/],
    [[400, 'Not found', 'b'], /a code .* found "Not found"/],
    [[400, 'a', undefined], /a message, found undefined/],
    [[400, 'a', 'b', [1]], /an object .* found an array/],
    [[400, 'a', 'b', { status: 200 }], /other than .* found "status"/],
    [[400, 'a', 'b', { balance: 2n ** 60n }], /a string for an integer beyond 2\^53/],
  ];
  for (const [given, message] of refusals) {
    assert.throws(() => checkedRouteError(...given), { name: 'TypeError', message });
  }
});
