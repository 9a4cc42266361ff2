import assert from 'node:assert/strict';
import test from 'node:test';
import { MATCH_ALL } from '../../../../src/encoding/json/filter/filter.ts';
import { Accumulator } from '../../../../src/encoding/json/query/accumulator.ts';
import { parseAggregate, parseQuery } from '../../../../src/encoding/json/query/parse-request.ts';
import { MAX_PREFIX_BYTES } from '../../../../src/encoding/json/query/request-object.ts';
import { MAX_USER_KEY_BYTES } from '../../../../src/storage/lsm/row-key.ts';
import { groupsJson } from './aggregating.ts';
import { invalidQueryAt } from '../invalid-query.ts';

const body = (members: string): Buffer => Buffer.from(`{"prefix":"a:",${members}}`);
const DEFAULTS = { prefix: '', filter: MATCH_ALL, at: null, index: null, explain: false, timeoutMs: 10_000 };

function assertRefused(parse: (bytes: Buffer) => unknown, cases: readonly (readonly [string, string, RegExp])[]): void {
  for (const [members, path, message] of cases) {
    assert.throws(() => parse(body(members)), invalidQueryAt(path, message), members);
  }
}

test('a request needs only a prefix', () => {
  const least = Buffer.from(' {"prefix":""} ');
  assert.deepEqual(parseQuery(least), {
    kind: 'query',
    ...DEFAULTS,
    sort: [],
    limit: 100,
    keysOnly: false,
    cursor: null,
  });
  assert.deepEqual(parseAggregate(least), { kind: 'aggregate', ...DEFAULTS, groupBy: [], compute: [] });
  assert.equal(parseQuery(body('"cursor":null')).cursor, null);
});

test('all members are read, and the result survives JSON and a structured clone', () => {
  const common = '"filter":{"a":9007199254740993},"at":5,"index":"by-a","explain":true,"timeout":0.25';
  const query = parseQuery(body(`${common},"sort":["-a.b","/-c"],"limit":1e4,"keysOnly":true,"cursor":"x"`));
  const { at, index, explain, timeoutMs, limit, keysOnly, cursor } = query;
  assert.deepEqual([at, index, explain, timeoutMs, limit, keysOnly, cursor], [5, 'by-a', true, 250, 10_000, true, 'x']);
  assert.deepEqual(
    query.sort.map(({ path, isDescending }) => `${path.canonical} ${isDescending}`),
    ['/a/b true', '/-c false'],
  );
  const groups = '"groupBy":["a",{"path":"b","step":0.10000000000000000001}],"compute":{"p":{"q":-0,"$quantile":"c"}}';
  const aggregate = parseAggregate(body(`${common},${groups}`));
  assert.equal(aggregate.groupBy[1]!.step, '0.10000000000000000001');
  for (const request of [query, aggregate]) {
    assert.deepEqual(structuredClone(request), request);
    assert.deepEqual(JSON.parse(JSON.stringify(request)), request);
  }
});

test('any text is the name of a result, in the order of the request', () => {
  const names = ['"__proto__"', '"2"', '"1"', '""', '"a\\"\\n"'];
  const request = parseAggregate(body(`"compute":{${names.map((name) => `${name}:{"$sum":"a"}`).join()}}`));
  const values = names.map((name) => `${name}:null`).join();
  assert.equal(groupsJson(new Accumulator(request)), `[{"by":[],"count":0,"values":{${values}}}]`);
});

test('a prefix must be there, and must be the start of a key', () => {
  assert.equal(MAX_PREFIX_BYTES, MAX_USER_KEY_BYTES);
  const cases = [
    ['{}', /"" for all keys/],
    ['{"prefix":null}', /found null/],
    ['{"prefix":"\\ud800"}', /half of a surrogate pair/],
    [`{"prefix":"${'é'.repeat(2049)}"}`, /at most 4096 bytes, found 4098/],
  ] as const;
  for (const [text, message] of cases) {
    assert.throws(() => parseQuery(Buffer.from(text)), invalidQueryAt('/prefix', message));
  }
});

test('a body that is no JSON object of at most 64 KiB is refused', () => {
  assert.throws(() => parseQuery(Buffer.from('')), { code: 'invalid_json' });
  assert.throws(() => parseQuery(Buffer.from('[]')), invalidQueryAt(''));
  assert.equal(parseQuery(Buffer.from('{"prefix":""}'.padEnd(65_536))).prefix, '');
  assert.throws(() => parseAggregate(Buffer.from('{"prefix":""}'.padEnd(65_537))), { code: 'too_large' });
});

test('a mistake in a query is answered with its place and its remedy', () => {
  assertRefused(parseQuery, [
    ['"sort":{"a":1,"b":-1}', '/sort', /Write \["a","-b"\]/],
    ['"sort":"a"', '/sort', /an array of paths/],
    ['"sort":["a","b","c","d","e"]', '/sort', /at most 4/],
    ['"sort":["a","-/a"]', '/sort/1', /each path once/],
    ['"sort":[["a",1]]', '/sort/0', /"-createdAt" for descending/],
    ['"skip":10', '/skip', /"cursor"/],
    ['"projection":{"a":1}', '/projection', /"keysOnly"/],
    ['"fields":{"a":1}', '/fields', /an array of paths to return/],
    ['"fields":[]', '/fields', /at least one path/],
    [`"fields":[${'"a",'.repeat(100)}"a"]`, '/fields', /at most 100/],
    ['"fields":["a","-b"]', '/fields/1', /cannot exclude/],
    ['"fields":["a"],"keysOnly":true', '/fields', /cannot be combined/],
    ['"keys_only":true', '/keys_only', /Write "keysOnly"/],
    ['"status":"open"', '/status', /expected one of "prefix", "filter"/],
    ['"groupBy":["a"]', '/groupBy', /aggregate/],
    ['"constructor":1', '/constructor', /found "constructor"$/],
    ['"a/b":1', '/a~1b', /found "a\/b"/],
    ['"pr\\u0065fix":""', '/prefix', /twice/],
    ['"filter":null', '/filter', /null/],
    ['"limit":0', '/limit', /from 1 to 10000/],
    ['"limit":10001', '/limit', /from 1 to 10000/],
    ['"limit":"5"', '/limit', /found "5"/],
    ['"at":1.5', '/at', /a revision/],
    ['"index":""', '/index', /false for a scan/],
    ['"explain":1', '/explain', /true or false/],
    ['"timeout":0', '/timeout', /seconds/],
    ['"timeout":5000', '/timeout', /at most 300/],
  ]);
});

test('a mistake in an aggregate is answered with its place and its remedy', () => {
  const seventeen = Array.from({ length: 17 }, (_, i) => `"${i}":{"$sum":"a"}`).join();
  assertRefused(parseAggregate, [
    ['"skip":5', '/skip', /all its groups/],
    ['"limit":0', '/limit', /from 1 to 10000/],
    ['"sort":{"count":-1}', '/sort', /Write \["-count"\]/],
    ['"sort":["count","-count"]', '/sort/1', /each name once/],
    ['"groupBy":["a"],"compute":{"x":{"$sum":"b"}},"sort":["-b"]', '/sort/0', /one of "a", "count", "x", found "-b"/],
    ['"groupBy":"a"', '/groupBy', /an array of paths/],
    ['"groupBy":["a","b","c","d","e"]', '/groupBy', /at most 4/],
    ['"groupBy":["$status"]', '/groupBy/0', /"\$"/],
    ['"groupBy":[{"chars":1}]', '/groupBy/0/path', /"path" is missing/],
    ['"groupBy":[{"path":"a","chars":0}]', '/groupBy/0/chars', /from 1/],
    ['"groupBy":[{"path":"a","step":-1}]', '/groupBy/0/step', /above 0/],
    ['"groupBy":[{"path":"a","step":1e-999999}]', '/groupBy/0/step', /400 decimal places/],
    [`"compute":{${seventeen}}`, '/compute', /at most 16/],
    ['"compute":{"$sum":"a"}', '/compute/$sum', /needs a name/],
    ['"compute":{"x":{"$sum":"a"},"x":{"$sum":"a"}}', '/compute/x', /twice/],
    ['"compute":{"x":{}}', '/compute/x', /one of \$sum/],
    ['"compute":{"x":{"sum":"a"}}', '/compute/x/sum', /Write "\$sum"/],
    ['"compute":{"x":{"$sum":1}}', '/compute/x/$sum', /has a "count"/],
    ['"compute":{"x":{"$median":"a"}}', '/compute/x/$median', /"q":0.5/],
    ['"compute":{"x":{"$min":"a","$max":"a"}}', '/compute/x', /a name of its own/],
    ['"compute":{"x":{"$sum":"a","q":1}}', '/compute/x/q', /only to \$quantile/],
    ['"compute":{"x":{"$quantile":"a"}}', '/compute/x/q', /median/],
    ['"compute":{"x":{"$quantile":"a","q":99}}', '/compute/x/q', /0\.99 for the 99th/],
  ]);
});
