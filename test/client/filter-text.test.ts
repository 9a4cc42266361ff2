import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';
import { filterText, updateText } from '../../src/client/filter-text.ts';

test('a filter keeps the digits of a bigint and of JSON text, and has a Date as put stores it', () => {
  const filter = { id: { $in: [12345678901234567891n, null] }, at: { $gt: new Date(0) }, 'a"b': true };
  assert.equal(
    filterText(filter),
    '{"id":{"$in":[12345678901234567891,null]},"at":{"$gt":"1970-01-01T00:00:00.000Z"},"a\\"b":true}',
  );
  assert.equal(filterText(Buffer.from('{"a":0.10000000000000000001}')), '{"a":0.10000000000000000001}');
  assert.equal(filterText(runInNewContext('({ a: { $in: [1] } })')), '{"a":{"$in":[1]}}');
  assert.equal(filterText(Object.assign(Object.create(null), { a: 1 })), '{"a":1}');
});

test('what JSON would leave out of a filter, or change, is a TypeError that names its place', () => {
  const itself: Record<string, unknown> = {};
  itself['a'] = itself;
  const cases: [unknown, RegExp][] = [
    [{ owner: undefined }, /^options\.filter at \/owner: .* found undefined; leave the member out/],
    [{ $or: [{ 'a/b': { $gt: undefined } }] }, / at \/\$or\/0\/a~1b\/\$gt: /],
    [{ a: { $in: Object.assign([], { length: 1 }) } }, / at \/a\/\$in\/0: .* undefined/],
    [{ '$.a[0]': { $not: { $gt: 1, $lt: undefined } } }, / at \/\$\.a\[0\]\/\$not\/\$lt: /],
    [{ a: { $elemMatch: { id: undefined } } }, / at \/a\/\$elemMatch\/id: /],
    [{ a: { toJSON: () => undefined } }, / at \/a: .* undefined/],
    [{ $and: [Object.create({ owner: 'ann' })] }, / at \/\$and\/0: .*give a plain object/],
    [{ a: Number.NaN }, /found NaN/],
    [{ a: { $lt: Infinity } }, /found Infinity/],
    [{ a: new Date(Number.NaN) }, /an invalid Date/],
    [{ a: /^x/ }, /write \{ \$regex: "\^x" \}/],
    [{ a: () => true }, /a function/],
    [{ a: Symbol('x') }, /a symbol/],
    [{ a: { [Symbol('gt')]: 1 } }, /a symbol as a name/],
    [{ a: { $in: new Set([1]) } }, /a Set/],
    [{ a: Buffer.from('x') }, /a Uint8Array/],
    [{ toJSON: () => ({}) }, /a function/],
    [new Map([['a', 1]]), /a Map/],
    [Promise.resolve({ a: 1 }), /a Promise/],
    [Object.create({ owner: 'ann' }), /give a plain object/],
    [itself, /contains itself/],
  ];
  for (const [filter, message] of cases) assert.throws(() => filterText(filter), { name: 'TypeError', message });
});

test('an operand leaves out an undefined member, as a value does', () => {
  const address = { city: 'Oslo', zip: undefined };
  assert.equal(
    filterText({ a: address, b: { $in: [address] } }),
    '{"a":{"city":"Oslo"},"b":{"$in":[{"city":"Oslo"}]}}',
  );
  assert.equal(updateText({ $push: { a: address, b: undefined } }, 'u'), '{"$push":{"a":{"city":"Oslo"}}}');
});

test('what JSON would leave out of an update is a TypeError, if the rest would mean something else', () => {
  const cases: [unknown, RegExp][] = [
    [
      { $addToSet: { tags: { $each: undefined } } },
      /^u at \/\$addToSet\/tags\/\$each: expected an array, found undefined/,
    ],
    [{ $push: { tags: { $each: () => [] } } }, /expected an array, found a function/],
    [{ $pull: { tags: undefined } }, / at \/\$pull\/tags: /],
    [{ $pull: { items: { n: { $gt: undefined } } } }, / at \/\$pull\/items\/n\/\$gt: /],
    [{ $pull: { items: Object.create({ id: 1 }) } }, /give a plain object/],
    [{ $unset: { a: undefined } }, / at \/\$unset\/a: /],
    [[{ $set: {} }], /expected an object such as/],
    [Promise.resolve({}), /found a Promise/],
    [undefined, /found undefined/],
  ];
  for (const [update, message] of cases)
    assert.throws(() => updateText(update as never, 'u'), { name: 'TypeError', message });
});

test('JSON text that is more than one filter is refused, as it would add members to the request', () => {
  assert.throws(() => filterText(Buffer.from('{},"prefix":""')), { code: 'invalid_request' });
});
