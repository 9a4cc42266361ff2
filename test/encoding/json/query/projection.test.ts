import assert from 'node:assert/strict';
import test from 'node:test';
import * as fc from 'fast-check';
import { PathReader } from '../../../../src/encoding/json/filter/path-reader.ts';
import { parsePath } from '../../../../src/encoding/json/filter/path.ts';
import { Projection } from '../../../../src/encoding/json/query/projection.ts';

function project(value: string, ...paths: string[]): string {
  const projection = new Projection(paths.map((path) => parsePath(path, '')));
  // A stored value lies between other bytes, and an earlier value must leave no trace.
  const bytes = Buffer.from(`1${value}1`);
  projection.apply(bytes, 1, bytes.length - 1);
  return Buffer.from(projection.apply(bytes, 1, bytes.length - 1).view()).toString();
}

test('projected members keep their text and their stored order', () => {
  const value = ' { "b" : 1.10e+2 , "x":"\\"a\\":}" ,\n"\\u0061" : [ 9007199254740993, "\\u00e9" ], "\\u0061b":1 } ';
  assert.equal(project(value, 'a', 'b'), '{"b":1.10e+2,"\\u0061":[ 9007199254740993, "\\u00e9" ]}');
  assert.equal(project('{"a.b":1,"":2,"é":3,"a":{"b":4}}', '/a.b', '/', 'é'), '{"a.b":1,"":2,"é":3}');
});

test('a projection keeps the objects and arrays on its paths, and omits the scalars', () => {
  assert.equal(
    project('{"a":[1, {"b":1,"c":2}, {"c":3}, [ {"b":null}, "]" ], [ ]]}', 'a.b'),
    '{"a":[{"b":1},{},[{"b":null}],[]]}',
  );
  assert.equal(project('{"a":null,"b":{}}', 'a.x', 'b.x', 'c'), '{"b":{}}');
  assert.equal(project('[{"a":{"b":1}},{"a":2},3]', 'a.b'), '[{"a":{"b":1}},{}]');
  assert.equal(project('7', 'a'), '{}');
});

test('of two overlapping paths, the shorter path decides', () => {
  const value = '{"a":{"b":1,"c":2}}';
  assert.equal(project(value, 'a.b', 'a'), value);
  assert.equal(project(value, 'a', 'a.b', '/a'), value);
  assert.equal(project('7', 'a', ''), '7');
});

test('the last member of a repeated name still counts after a projection', () => {
  assert.equal(project('{"a":1,"a":2}', 'a'), '{"a":1,"a":2}');
  assert.equal(project('{"a":{"b":1},"a":2}', 'a.b'), '{"a":{"b":1},"a":2}');
  assert.equal(project('{"a":2,"a":{"b":1}}', 'a.b'), '{"a":{"b":1}}');
});

test('a selected element keeps its position, and the elements before it become null', () => {
  const value = '{"a":[{"b":1,"c":2},7,{"b":3,"c":4},{"b":5}],"m":[[1,2],[3,4]]}';
  assert.equal(project(value, 'a.2.b'), '{"a":[null,null,{"b":3}]}');
  assert.equal(project(value, '$.a[1]', 'a.9'), '{"a":[null,7]}');
  assert.equal(project(value, 'a.b', 'a.2.c'), '{"a":[{"b":1},null,{"b":3,"c":4},{"b":5}]}');
  assert.equal(project(value, 'm.0.1', 'm.x'), '{"m":[[null,2],[]]}');
});

test('a number selects the members of that name in the objects of an array', () => {
  assert.equal(project('{"a":[{"2":1},7,{"1":2,"2":3}]}', 'a.2'), '{"a":[{"2":1},null,{"2":3}]}');
  assert.equal(project('{"a":[{"2026":1},7,{"2027":2}]}', 'a.2027'), '{"a":[{},{"2027":2}]}');
});

test('each path selects the same in the projected value as in the stored value', async () => {
  const { json } = fc.letrec((tie) => ({
    json: fc.oneof(
      { maxDepth: 4 },
      fc.nat(99),
      fc.array(tie('json'), { maxLength: 3 }),
      fc.dictionary(fc.constantFrom('a', 'b', '0', '1'), tie('json'), { maxKeys: 3 }),
    ),
  }));
  const steps = fc.array(fc.constantFrom('.a', '.b', '.0', '.1', '[0]', '[2]'), { minLength: 1, maxLength: 4 });
  const paths = fc.array(
    steps.map((each) => `$${each.join('')}`),
    { minLength: 1, maxLength: 3 },
  );
  const selected = (value: string, path: string): string[] => {
    const [reader, bytes] = [new PathReader(), Buffer.from(value)];
    const values = reader.add(parsePath(path, ''));
    reader.read(bytes, 0, bytes.length);
    return Array.from({ length: values.count }, (_, i) => value.slice(values.start(i), values.end(i)));
  };
  await fc.assert(
    fc.property(json, paths, (value, fields) => {
      const stored = JSON.stringify(value);
      const projected = JSON.stringify(JSON.parse(project(stored, ...fields)));
      for (const path of fields) assert.deepEqual(selected(projected, path), selected(stored, path));
    }),
    { numRuns: Number(process.env['CAIRN_TEST_RUNS'] ?? 3000), seed: 1 },
  );
});

test('a path that can reach a value in many ways takes no exponential time', () => {
  const value = `${'[{"0":'.repeat(60)}1${'}]'.repeat(60)}`;
  assert.equal(project(value, Array(60).fill('0').join('.')), value);
});
