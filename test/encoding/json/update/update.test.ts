import assert from 'node:assert/strict';
import { test } from 'node:test';
import { JsonText } from '../../../../src/encoding/json/json-text.ts';
import { MAX_UPDATE_PATHS } from '../../../../src/encoding/json/update/parse-update.ts';
import { MAX_PADDING, Update } from '../../../../src/encoding/json/update/update.ts';

function updated(value: string | null, update: string, maxBytes = 1 << 20): string {
  const result = new Update(Buffer.from(update)).apply(value === null ? null : Buffer.from(value), maxBytes);
  return Buffer.from(result).toString();
}

function assertResults(cases: readonly (readonly [value: string | null, update: string, result: string])[]): void {
  for (const [value, update, result] of cases) assert.equal(updated(value, update), result, `${value} ${update}`);
}

test('the text of untouched members and elements stays as it is', () => {
  const value = '{ "a": 1.10,\n "big": 18446744073709551615, "l": [ 1e2, "\\u0061", 3 ], "n": 1 }';
  assert.equal(
    updated(value, '{"$inc":{"n":1},"$pull":{"l":3}}'),
    '{ "a": 1.10,\n "big": 18446744073709551615, "l": [ 1e2, "\\u0061" ], "n": 2 }',
  );
});

test('selectors keep the text of other elements, and exist only in dotted paths', () => {
  assertResults([
    ['{"l":[ 1.0, 2,\n3e0 ]}', '{"$arrayFilters":[{"n":2}],"$inc":{"l.$[n]":5}}', '{"l":[ 1.0, 7,\n3e0 ]}'],
    ['[{"a":1},{"a":2}]', '{"$set":{"$[x].b":0},"$arrayFilters":[{"/x/a":2}]}', '[{"a":1},{"a":2,"b":0}]'],
    ['[1,2]', '{"$inc":{"$[]":1}}', '[2,3]'],
    ['{"l":{}}', '{"$set":{"/l/$[x]":1}}', '{"l":{"$[x]":1}}'],
  ]);
});

test('$inc is exact for 64-bit integers, and adds decimals as doubles', () => {
  assertResults([
    ['{"n":9223372036854775806}', '{"$inc":{"n":1}}', '{"n":9223372036854775807}'],
    ['{"n":-9007199254740993}', '{"$inc":{"n":-9007199254740993}}', '{"n":-18014398509481986}'],
    ['{"n":0.1}', '{"$inc":{"n":0.2}}', '{"n":0.30000000000000004}'],
    ['{}', '{"$inc":{"a.n":1.50}}', '{"a":{"n":1.50}}'],
  ]);
  for (const [n, by] of [
    ['9223372036854775807', '1'],
    ['-9223372036854775808', '-1'],
    ['1'.repeat(100_000), '1'],
    ['1e308', '1e308'],
  ]) {
    assert.throws(() => updated(`{"n":${n}}`, `{"$inc":{"n":${by}}}`), { code: 'patch_failed', message: /exceeds/ });
  }
});

test('equality and order are those of filters', () => {
  assertResults([
    [
      '[[1.0,"a",{"x":1,"y":2}]]',
      '{"$addToSet":{"0":{"$each":[1,"\\u0061",{"y":2,"x":1},2,2.0]}}}',
      '[[1.0,"a",{"x":1,"y":2},2]]',
    ],
    ['[[9007199254740993]]', '{"$addToSet":{"0":9007199254740992}}', '[[9007199254740993,9007199254740992]]'],
    ['{"l":[[1,2],[1.0,2],[2,1]]}', '{"$pull":{"l":[1,2]}}', '{"l":[[2,1]]}'],
    ['{"l":[{"a":1,"b":2},{"a":1},[1],1]}', '{"$pull":{"l":{"$in":[{"b":2.0,"a":1},[1]]}}}', '{"l":[{"a":1},1]}'],
    ['{"l":[{"a":{"b":1}},{"a":{"b":1,"c":2}}]}', '{"$pull":{"l":{"a":{"b":1}}}}', '{"l":[{"a":{"b":1,"c":2}}]}'],
    [
      '{"l":["2027-01-09T10:00:00.5Z","2027-01-09T18:00:00+09:00"]}',
      '{"$pull":{"l":{"$lt":"2027-01-09T10:00:00Z"}}}',
      '{"l":["2027-01-09T10:00:00.5Z"]}',
    ],
    ['{"t":"2027-01-09T10:00:00Z"}', '{"$max":{"t":"2027-01-09T10:00:00.5Z"}}', '{"t":"2027-01-09T10:00:00.5Z"}'],
    ['{"t":"2027-01-09T10:00:00Z"}', '{"$min":{"t":"2027-01-09T18:00:00+09:00"}}', '{"t":"2027-01-09T18:00:00+09:00"}'],
    ['{"t":"2027-01-09T10:00:00Z"}', '{"$max":{"t":"2027-01-09T19:00:00+09:00"}}', '{"t":"2027-01-09T10:00:00Z"}'],
    ['{"l":[1,5,"9",{"n":7}]}', '{"$pull":{"l":{"$gt":1}}}', '{"l":[1,"9",{"n":7}]}'],
    ['{"l":[7,{"n":7,"m":1},{"n":8}]}', '{"$pull":{"l":{"n":7}}}', '{"l":[7,{"n":8}]}'],
    ['{"a":null,"b":"9","c":1.0}', '{"$max":{"a":false,"b":10,"c":1}}', '{"a":false,"b":"9","c":1.0}'],
  ]);
});

test('paths are written as in filters, and digits select an element where they meet an array', () => {
  assertResults([
    ['{"l":[1,2],"o":{}}', '{"$set":{"l.0":9,"o.0":9}}', '{"l":[9,2],"o":{"0":9}}'],
    ['{}', '{"$set":{"$.l[1].a":1,"/a.b":2,"m.0":3}}', '{"l":[null,{"a":1}],"a.b":2,"m":{"0":3}}'],
    ['{"l":[]}', '{"$inc":{"l.2":1,"l.0":1}}', '{"l":[1,null,1]}'],
    ['{"l":[1,2]}', '{"$unset":{"l.0":"","l.5":"","x.y":""}}', '{"l":[null,2]}'],
    ['{}', '{"$set":{"/a[0]":1,"__proto__.x":1}}', '{"a[0]":1,"__proto__":{"x":1}}'],
  ]);
});

test('only an upsert applies $setOnInsert', () => {
  const update = '{"$setOnInsert":{"since":1},"$inc":{"n":1}}';
  assertResults([
    [null, update, '{"since":1,"n":1}'],
    ['{}', update, '{"n":1}'],
    [null, '{"$pull":{"l":1}}', '{}'],
  ]);
});

test('a malformed update is refused with the name of its mistake', () => {
  const many = Object.fromEntries(Array.from({ length: MAX_UPDATE_PATHS + 1 }, (_, i) => [`a${i}`, 1]));
  for (const [update, message] of [
    ['{"$mul":{"n":2}}', /found "\$mul"/],
    ['{"$set":{"a":1},"b":2}', /only operators, found the member "b"/],
    ['{"$set":{"a":1},"$inc":{"a.b":1}}', /already changes this path/],
    ['{"$set":{"l.0":1,"$.l[0]":2}}', /already changes this path/],
    ['{"$set":{"l.$.a":1}}', /Write \$\[name\]/],
    ['{"$set":{"l.$[x].a":1}}', /\$\[x\] has no array filter/],
    ['{"$set":{"l.$[]":1},"$arrayFilters":[{"x":1}]}', /no path has the step \$\[x\]/],
    ['{"$set":{"l.$[x]":1},"$arrayFilters":{"x":1}}', /an array of filters/],
    ['{"$set":{"l.$[x]":1},"$arrayFilters":[{"x":1},{"x":2}]}', /two filters/],
    ['{"$set":{"l.$[x]":1},"$arrayFilters":[{"x.a":1,"b":2}]}', /begin with one name/],
    ['{"$set":{"l.$[]":1},"arrayFilters":[]}', /its name is \$arrayFilters/],
    ['{"$set":{"":1}}', /the path is empty/],
    ['{"$inc":{"n":"1"}}', /expected a number/],
    ['{"$push":{"l":{"$slice":1}}}', /\$slice needs \$each/],
    ['{"$push":{"l":{"$each":[],"$sort":1}}}', /found "\$sort"/],
    ['{"$addToSet":{"l":{"$each":[],"$slice":1}}}', /expected only \$each/],
    ['{"$max":{"at":"2027-01-01T00:00:00+0200"}}', /RFC 3339/],
    ['{"$pull":{"l":{"$type":"string"}}}', /found \$type/],
    [`{"$set":{"${'a.'.repeat(127)}a":[]}}`, /more than 128 levels/],
    [JSON.stringify({ $set: many }), /at most 1000 paths/],
  ] as const) {
    assert.throws(() => new Update(Buffer.from(update)), { code: 'invalid_request', message }, update);
  }
});

test('an update that does not fit the stored value fails with its path', () => {
  for (const [value, update, path] of [
    ['{"a":null}', '{"$set":{"a.b":1}}', '/a/b'],
    ['{"l":[{"n":1}]}', '{"$inc":{"l.n":1}}', '/l/n'],
    ['{"l":"x"}', '{"$push":{"l":1}}', '/l'],
    ['{"o":{}}', '{"$set":{"$.o[0]":1}}', '/o/0'],
    ['{"a":1,"a":2}', '{"$unset":{"a":""}}', '/a'],
    ['[]', `{"$set":{"${MAX_PADDING + 1}":1}}`, `/${MAX_PADDING + 1}`],
  ]) {
    assert.throws(() => updated(value!, update!), { code: 'patch_failed', extra: { path } }, update);
  }
  assert.throws(() => updated('{}', '{"$push":{"l":"0123456789"}}', 10), { code: 'too_large' });
});

test('$addToSet with 10,000 elements on each side reads each element once', (t) => {
  const ids = (from: number) => Array.from({ length: 10_000 }, (_, i) => ({ id: from + i }));
  const [value, update] = [JSON.stringify({ l: ids(0) }), JSON.stringify({ $addToSet: { l: { $each: ids(5000) } } })];
  const source = t.mock.method(JsonText.prototype, 'source');
  assert.equal((JSON.parse(updated(value, update)) as { l: unknown[] }).l.length, 15_000);
  assert.ok(source.mock.callCount() <= 2 * 20_000);
});

test('$addToSet and $pull make no text of elements that differ from their operand', (t) => {
  const value = JSON.stringify({ l: Array.from({ length: 1000 }, (_, i) => [i, { name: `user ${i}` }]) });
  const source = t.mock.method(JsonText.prototype, 'source');
  assert.equal(updated(value, '{"$addToSet":{"l":[999,{"name":"user 999"}]}}'), value);
  assert.equal(updated(value, '{"$pull":{"l":[999,{"name":"nobody"}]}}'), value);
  assert.ok(source.mock.callCount() < 20);
});

test('elements with the same strings and digits are not taken for equal', () => {
  assertResults([
    ['{"l":[10,-1,0.1,1.0,[1]]}', '{"$pull":{"l":1}}', '{"l":[10,-1,0.1,[1]]}'],
    [
      '[[{"x":1,"y":2},true]]',
      '{"$addToSet":{"0":{"$each":[{"x":2,"y":1},null]}}}',
      '[[{"x":1,"y":2},true,{"x":2,"y":1},null]]',
    ],
  ]);
});
