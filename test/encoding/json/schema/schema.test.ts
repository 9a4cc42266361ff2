import assert from 'node:assert/strict';
import test from 'node:test';
import { JsonText } from '../../../../src/encoding/json/json-text.ts';
import { compileSchema } from '../../../../src/encoding/json/schema/compile.ts';
import { COSTLY_PATTERN, irregularText } from '../costly-pattern.ts';

const STEPS = 1_000_000;

/** Both are JSON text. */
function violations(schema: string, value: string, steps = STEPS): readonly string[] | null {
  const { violations: found } = compileSchema(Buffer.from(schema)).check(new JsonText(Buffer.from(value)), steps);
  return found === null ? null : found.map(({ path, message }) => `${path}: ${message}`);
}

function fits(schema: string, value: string): boolean {
  return violations(schema, value)!.length === 0;
}

test('every place that does not fit is listed, with what was expected and found', () => {
  const schema = `{
    "type": "object", "required": ["id", "a/b"], "additionalProperties": false,
    "properties": {
      "id": {}, "a/b": {}, "tags": {"items": {"type": "string", "maxLength": 3}, "uniqueItems": true},
      "size": {"enum": ["S", "M"]}, "home": {"type": ["object", "null"]}
    }
  }`;
  const value = '{"tags":["abc",5,"abcd","abc"],"size":"L","home":[],"x":1}';
  assert.deepEqual(violations(schema, value), [
    '/tags/1: expected a string, found 5',
    '/tags/2: expected a string of at most 3 characters, found "abcd"',
    '/tags/3: expected a unique item, found "abc"',
    '/size: expected one of "S", "M", found "L"',
    '/home: expected an object or null, found []',
    '/x: expected no member with this name, found 1',
    '/id: expected a required member, found none',
    '/a~1b: expected a required member, found none',
  ]);
});

test('of several alternatives the one that nearly fits is explained', () => {
  const shape = (kind: string, size: string): string =>
    `{"required":["kind"],"properties":{"kind":{"const":"${kind}"},"${size}":{"type":"number"}}}`;
  const schema = `{"oneOf":[{"type":"string"},${shape('circle', 'radius')},${shape('square', 'side')}]}`;
  assert.deepEqual(violations(schema, '{"kind":"circle","radius":"5"}'), ['/radius: expected a number, found "5"']);
  assert.deepEqual(violations(schema, '{"kind":"square","side":"5"}'), ['/side: expected a number, found "5"']);
  assert.deepEqual(violations(schema, '{"kind":"oval"}'), ['/kind: expected one of "circle", "square", found "oval"']);
  assert.deepEqual(violations('{"anyOf":[{"type":"string"},{"type":"null"}]}', '5'), [
    ': expected a value that fits one of 2 alternatives, found 5',
  ]);
});

test('a list of violations ends at 100', () => {
  assert.equal(violations('{"items":{"type":"string"}}', JSON.stringify(Array(500).fill(1)))!.length, 100);
});

test('schemas that never end, or need a deep stack, are refused', () => {
  const chain = (count: number): string => {
    const definitions = Array.from({ length: count }, (_, i) => `"d${i}":{"not":{"$ref":"#/$defs/d${i + 1}"}}`);
    return `{"$defs":{${definitions.join()},"d${count}":true},"$ref":"#/$defs/d0"}`;
  };
  assert.ok(fits(chain(90), '1'));
  for (const schema of [
    chain(1000),
    '{"dependentSchemas":{"a":{"$ref":"#"}}}',
    '{"$dynamicAnchor":"x","$dynamicRef":"#x"}',
    '{"properties":{"a":{"anyOf":[true,{"$ref":"#/properties/a"}]}}}',
  ]) {
    assert.throws(() => compileSchema(Buffer.from(schema)), /in a circle|at most 200 nested/, schema.slice(0, 60));
  }
});

test('long numbers in a schema are refused, as every check would read them', () => {
  for (const keyword of ['multipleOf', 'minimum']) {
    assert.throws(() => compileSchema(Buffer.from(`{"${keyword}":0.${'7'.repeat(200)}}`)), /at most 100 digits/);
  }
  assert.equal(fits('{"multipleOf":0.01}', `1e-${'9'.repeat(310)}`), false);
});

test('numbers keep all their digits', () => {
  for (const [schema, value, isValid] of [
    ['{"multipleOf":0.01}', '19.99', true],
    ['{"multipleOf":0.01}', '19.995', false],
    ['{"multipleOf":3}', '9007199254740993', true],
    ['{"multipleOf":3}', '9007199254740992', false],
    ['{"multipleOf":1e-300}', '1e300', true],
    ['{"multipleOf":7}', '1e300', false],
    ['{"multipleOf":0.5}', '0e5', true],
    ['{"const":9007199254740993}', '9007199254740992', false],
    ['{"const":9007199254740993}', '9007199254740993.0', true],
    ['{"maximum":0.3}', '0.30000000000000001', false],
    ['{"type":"integer"}', '1.0', true],
    ['{"type":"integer"}', '1.00000000000000000000001', false],
    ['{"type":"integer"}', '12e-1', false],
    ['{"uniqueItems":true}', '[1, 1.0]', false],
    ['{"uniqueItems":true}', '[{"a":1,"b":2}, {"b":2e0,"a":1}]', false],
    ['{"uniqueItems":true}', '["a\\"", "a", "\\u0061\\""]', false],
  ] as const) {
    assert.equal(fits(schema, value), isValid, `${schema} ${value}`);
  }
});

test('a name that stands twice in an object is checked both times', () => {
  assert.equal(fits('{"properties":{"a":{"type":"number"}}}', '{"a":1,"a":"x"}'), false);
});

test('no schema and no value makes a check long', () => {
  const definitions = Array.from({ length: 50 }, (_, i) => {
    const next = i === 49 ? 'true' : `{"anyOf":[{"$ref":"#/$defs/d${i + 1}"},{"$ref":"#/$defs/d${i + 1}"}]}`;
    return `"d${i}":${next}`;
  });
  assert.equal(violations(`{"$defs":{${definitions.join()}},"$ref":"#/$defs/d0"}`, '1'), null, 'exponential');
  const names = Array.from({ length: 3000 }, (_, i) => `"n${i}"`).join();
  const objects = JSON.stringify(Array(100_000).fill({}));
  assert.ok(violations(`{"items":{"not":{"required":[${names}]}}}`, objects) === null, 'schema times value');
  assert.equal(fits('{"pattern":"^(a+)+$"}', `"${'a'.repeat(1_000_000)}b"`), false, 'a long text');
  assert.equal(violations(`{"pattern":"${COSTLY_PATTERN}"}`, `"${irregularText(20_000)}"`), null, 'many states');
  const digits = JSON.stringify(Array.from({ length: 100_000 }, (_, i) => String(i * 65_536)));
  assert.equal(violations('{"uniqueItems":true}', digits, 100_000), null, 'strings with the same hash');
  const deep = `${'{"c":'.repeat(127)}1${'}'.repeat(127)}`;
  const tree = '{"$ref":"#/$defs/t","$defs":{"t":{"properties":{"c":{"allOf":[{"$ref":"#/$defs/t"}]}}}}}';
  assert.deepEqual(violations(tree, deep), []);
});

test('patterns mean what they mean in JavaScript', () => {
  for (const [pattern, text] of [
    ['^\\\\s$', '\\u00a0'],
    ['^[\\\\s\\\\d]+$', '1 \\u2003'],
    ['^[^\\\\S]$', '\\ufeff'],
    ['^.$', '\\u2028'],
    ['^.$', '\\ud83d\\ude00'],
    ['^a$', 'a\\n'],
    ['^\\\\u0061\\\\x62\\\\u{63}$', 'abc'],
    ['^\\\\ud83d\\\\ude00$', '\\ud83d\\ude00'],
    ['^\\\\p{Letter}+$', '\\u00e4b'],
    ['^\\\\p{Script=Greek}$', '\\u03b1'],
    ['^[[]$', '['],
    ['^[\\\\[\\\\]]+$', '[]'],
    ['^[^]$', '\\n'],
    ['[]', 'a'],
    ['^[[]a$', '[a'],
    ['^[(?<]a>[bc]$', '(a>b'],
    ['^[(?=]$', '='],
    ['^[\\\\b]$', '\\b'],
    ['^\\\\w+\\\\-\\\\/\\\\.$', 'a-/.'],
    ['^(?<year>\\\\d{4})$', '2026'],
    ['^\\\\cA\\\\0$', '\\u0001\\u0000'],
    ['\\\\bfoo\\\\b', 'a foo b'],
    ['^a{2,}$', 'aaa'],
  ] as const) {
    const source = JSON.parse(`"${pattern}"`) as string;
    // An escaped hyphen is valid only without the flag.
    const expression = new RegExp(source, source.includes('\\-') ? '' : 'u');
    const expected = expression.test(JSON.parse(`"${text}"`) as string);
    assert.equal(fits(`{"pattern":"${pattern}"}`, `"${text}"`), expected, `${pattern} on ${text}`);
  }
});
