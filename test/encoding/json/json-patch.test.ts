import assert from 'node:assert/strict';
import test from 'node:test';
import { JsonPatch } from '../../../src/encoding/json/json-patch.ts';
import { patched, refusal } from './text.ts';

// What a JSON patch means is in conformance.test.ts and properties.test.ts. Here: the text that it
// leaves, and its errors.

test('what a patch does not touch keeps its text: digits, escapes, white space and repeated names', () => {
  const text =
    '{ "n" : 1.10, "big":12345678901234567890 ,\n "s":"\\u00e9\\/", "twice":{"x":1,"x":2}, "list":[ 1e2 , 2 ] }';
  const operations = [
    { op: 'replace', path: '/n', value: 2 },
    { op: 'add', path: '/list/1', value: 3 },
  ];
  assert.equal(
    patched(text, operations),
    '{ "n" : 2, "big":12345678901234567890 ,\n "s":"\\u00e9\\/", "twice":{"x":1,"x":2}, "list":[ 1e2,3, 2 ] }',
  );
  assert.equal(patched(text, []), text);
});

test('values of the patch are kept as they were sent', () => {
  const patch = '[{"op":"add","path":"/a","value": 1.50 },{"op":"copy","from":"/a","path":"/b"}]';
  assert.equal(patched('{}', patch), '{"a":1.50,"b":1.50}');
});

test('a replaced member keeps its place, an added one comes last, a moved one too', () => {
  const text = '{"a":1,"b":2,"c":3}';
  assert.equal(patched(text, [{ op: 'add', path: '/b', value: 0 }]), '{"a":1,"b":0,"c":3}');
  assert.equal(patched(text, [{ op: 'add', path: '/0', value: 0 }]), '{"a":1,"b":2,"c":3,"0":0}');
  assert.equal(patched(text, [{ op: 'move', from: '/a', path: '/d' }]), '{"b":2,"c":3,"d":1}');
  assert.equal(patched(text, [{ op: 'move', from: '/a', path: '/a' }]), text);
});

test('indented text stays indented where members go', () => {
  const text = JSON.stringify({ a: 1, b: [1, 2, 3], c: 3 }, null, 2);
  const operations = [
    { op: 'remove', path: '/a' },
    { op: 'remove', path: '/b/2' },
  ];
  assert.equal(patched(text, operations), JSON.stringify({ b: [1, 2], c: 3 }, null, 2));
});

test('__proto__ is a name like any other', () => {
  const operations = [
    { op: 'add', path: '/__proto__', value: { a: 1 } },
    { op: 'add', path: '/__proto__/b', value: 2 },
    { op: 'test', path: '/__proto__/a', value: 1 },
  ];
  assert.equal(patched('{}', operations), '{"__proto__":{"a":1,"b":2}}');
  assert.equal(refusal(() => patched('{}', [{ op: 'test', path: '/__proto__', value: {} }])).code, 'patch_failed');
});

test('names are found whatever their escapes', () => {
  assert.equal(patched('{"\\u0061":1,"b":2}', [{ op: 'replace', path: '/a', value: 0 }]), '{"\\u0061":0,"b":2}');
  assert.equal(patched('{"a":1}', '[{"\\u006fp":"replace","path":"/\\u0061","value":0}]'), '{"a":0}');
  assert.equal(patched('{"\\ud800":1}', '[{"op":"remove","path":"/\\ud800"}]'), '{}');
  // U+FFFD is what half a surrogate pair becomes in UTF-8.
  assert.equal(refusal(() => patched('{"\ufffd":1}', '[{"op":"remove","path":"/\\ud800"}]')).code, 'patch_failed');
});

test('an operation that fails is named by its index and its pointer', () => {
  const cases: readonly (readonly [object, string, string])[] = [
    [{ op: 'remove', path: '/x' }, '/x', 'expected a value at "/x", found none'],
    [{ op: 'add', path: '/x/y/z', value: 1 }, '/x/y/z', 'expected a value at "/x", found none'],
    [{ op: 'add', path: '/a/b', value: 1 }, '/a/b', 'expected an array or object at "/a", found a number'],
    [{ op: 'copy', from: '/list/2', path: '/a' }, '/list/2', 'expected a value at "/list/2", found none'],
    [{ op: 'add', path: '/list/01', value: 1 }, '/list/01', 'expected "-" or an index from 0 to 2'],
    [{ op: 'add', path: '/list/3', value: 1 }, '/list/3', 'expected "-" or an index from 0 to 2'],
    [{ op: 'remove', path: '/list/-' }, '/list/-', 'expected a value at "/list/-", found none'],
    [{ op: 'test', path: '/a', value: 2 }, '/a', 'expected the value of the "test" operation, found a different value'],
    [{ op: 'test', path: '/twice/x', value: 2 }, '/twice/x', 'expected one member "x" in its object, found several'],
    [{ op: 'add', path: '/twice/x', value: 2 }, '/twice/x', 'expected one member "x" in its object, found several'],
  ];
  for (const [operation, path, message] of cases) {
    const text = '{"a":1,"list":[1,2],"twice":{"x":1,"x":2}}';
    const error = refusal(() => patched(text, [{ op: 'test', path: '/a', value: 1 }, operation]));
    assert.equal(error.code, 'patch_failed');
    assert.deepEqual(error.extra, { operation: 1, path });
    assert.ok(error.message.includes(message), `expected ${message}, found ${error.message}`);
  }
});

test('a patch that can fit no value is an invalid request', () => {
  const cases: readonly (readonly [string, string])[] = [
    ['{"op":"remove","path":"/a"}', 'the JSON patch: expected an array of operations, found an object'],
    ['[5]', 'operation 0: expected an object, found a number'],
    ['[{"path":"/a"}]', 'operation 0: expected a member "op", found none'],
    ['[{"op":"remove","path":"/a"},{"op":"add","path":"/a"}]', 'operation 1: expected a member "value", found none'],
    ['[{"op":"add","op":"remove","path":"/a"}]', 'operation 0: expected one member "op", found several'],
    ['[{"op":"remove","path":null}]', 'operation 0: "path": expected a string, found null'],
    ['[{"op":"remove","path":"a"}]', 'operation 0: expected a JSON pointer'],
    ['[{"op":"remove","path":"/~2"}]', 'operation 0: expected "~0" for "~" and "~1" for "/"'],
    ['[{"op":"Remove","path":"/a"}]', 'operation 0: "op": expected add, remove, replace, move, copy or test'],
    ['[{"op":"remove","path":""}]', 'DELETE removes a key'],
    [
      '[{"op":"move","from":"/a","path":"/a/b"}]',
      'operation 0: "path": expected a destination outside of the moved value',
    ],
    ['[{"op":"move","from":"","path":"/a"}]', 'operation 0: "path": expected a destination outside of the moved value'],
  ];
  for (const [patch, message] of cases) {
    const error = refusal(() => patched('{}', patch));
    assert.equal(error.code, 'invalid_request', patch);
    assert.ok(error.message.includes(message), `expected ${message}, found ${error.message}`);
  }
  assert.equal(refusal(() => patched('{}', '[{]')).code, 'invalid_json');
});

test('a patch can be applied again, with the same result', () => {
  const patch = new JsonPatch(
    Buffer.from('[{"op":"add","path":"/a","value":{}},{"op":"add","path":"/a/b","value":1}]'),
  );
  for (const target of ['{}', '{"c":1}', '{}']) {
    const result = Buffer.from(patch.apply(Buffer.from(target), 100)).toString();
    assert.equal(result, target === '{}' ? '{"a":{"b":1}}' : '{"c":1,"a":{"b":1}}');
  }
});

test('members that an operation does not have mean nothing', () => {
  assert.equal(patched('{"a":1}', '[{"op":"remove","path":"/a","from":5,"value":1,"note":{}}]'), '{}');
});

test('errors show no value of the key', () => {
  const operations = [{ op: 'test', path: '/password', value: 'guess' }];
  assert.doesNotMatch(refusal(() => patched('{"password":"secret"}', operations)).message, /secret/);
});

test('brackets, quotes and backslashes in the strings of skipped values do not end those values', () => {
  const strings = ['}', ']]', '\\', '"', '\\"}', '|{', 'é]', '\\\\'].map((text) => JSON.stringify(text));
  for (const string of strings) {
    for (let shift = 0; shift < 8; shift++) {
      const skipped = `[${' '.repeat(shift)}${string},{${string}:[${string}]},"${'x'.repeat(shift)}"]`;
      assert.equal(
        patched(`{"a":${skipped},"n":1,"z":${skipped}}`, [{ op: 'replace', path: '/n', value: 2 }]),
        `{"a":${skipped},"n":2,"z":${skipped}}`,
      );
    }
  }
});

test('a test looks as deep into the stored value as its own value is nested', () => {
  const holds = (value: unknown): boolean => patched('{"a":[[ [] ],{ }]}', [{ op: 'test', path: '/a', value }]) !== '';
  assert.ok(holds([[[]], {}]));
  for (const value of [[], [[], {}], [[[1]], {}]]) assert.equal(refusal(() => holds(value)).code, 'patch_failed');
});

test('a patch reaches the last of far more values than a text usually has', () => {
  const list = (last: number): string => `[${'0,'.repeat(50_000)}${last}]`;
  assert.equal(patched(list(0), [{ op: 'replace', path: '/50000', value: 1 }]), list(1));
});

test('a result that is nested too deeply names the operation and its path', () => {
  const deep = `${'['.repeat(100)}${']'.repeat(100)}`;
  const path = `/a${'/0'.repeat(99)}/-`;
  const operations = `[{"op":"add","path":"/b","value":1},{"op":"add","path":"${path}","value":${deep}}]`;
  assert.throws(() => new JsonPatch(Buffer.from(operations)).apply(Buffer.from(`{"a":${deep}}`), 1 << 20), {
    code: 'patch_failed',
    message: /^operation 1, "\/a\/0.*at most 128 nested/,
  });
});
