import assert from 'node:assert/strict';
import test from 'node:test';
import { parsePath } from '../../../../src/encoding/json/filter/path.js';
import { Projection } from '../../../../src/encoding/json/query/projection.js';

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
