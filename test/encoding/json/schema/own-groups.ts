// Cairn's own cases for each keyword of JSON Schema 2020-12. They run without the public data.
import type { SchemaGroup } from './suite.ts';

type Row = readonly [schema: unknown, valid: readonly unknown[], invalid: readonly unknown[]];

const TEXT = { type: 'string' };
const COUNT = { type: 'integer' };

const ROWS: readonly Row[] = [
  [true, [null, {}], []],
  [{ properties: { old: false } }, [{}], [{ old: null }]],
  [{ type: ['integer', 'null'] }, [3, null], [3.5, '3', false]],
  [{ type: 'object' }, [{}], [[], null]],
  [{ const: { size: [1, 2] } }, [{ size: [1, 2] }], [{ size: [2, 1] }, { size: [1, 2], more: 0 }]],
  [{ enum: ['open', 0, null] }, ['open', 0, null], ['Open', false]],
  [{ minimum: 1, maximum: 5 }, [1, 5, 'text'], [0.9, 5.1]],
  [{ exclusiveMinimum: 1, exclusiveMaximum: 5 }, [1.1, 4.9], [1, 5]],
  [{ multipleOf: 0.05 }, [0, 19.95], [19.99]],
  [{ minLength: 2, maxLength: 3 }, ['ab', '🌲🌲🌲', 1], ['🌲', 'abcd']],
  [{ pattern: '[0-9]{2}$' }, ['row 12', 1], ['12 rows']],
  [{ format: 'email', contentMediaType: 'application/json', default: 1 }, ['these only annotate'], []],
  [{ minItems: 1, maxItems: 2 }, [[0], [0, 0], {}], [[], [0, 0, 0]]],
  [
    { uniqueItems: true },
    [[1, '1', true, [1]]],
    [
      [1, 2, 1],
      [
        { x: 1, y: 2 },
        { y: 2, x: 1 },
      ],
    ],
  ],
  [{ prefixItems: [TEXT], items: COUNT }, [[], ['sum', 1, 2]], [[1], ['sum', 'of']]],
  [{ contains: TEXT }, [[1, 'a'], 1], [[], [1]]],
  [{ contains: TEXT, minContains: 0, maxContains: 1 }, [[], [1, 'a']], [['a', 'b']]],
  [{ required: ['id'], properties: { id: COUNT } }, [{ id: 1 }, []], [{}, { id: 'one' }]],
  [{ minProperties: 1, maxProperties: 1 }, [{ a: 0 }], [{}, { a: 0, b: 0 }]],
  [{ propertyNames: { maxLength: 2 } }, [{ id: 1 }], [{ name: 1 }]],
  [
    { properties: { id: COUNT }, patternProperties: { '^x-': TEXT }, additionalProperties: false },
    [{ id: 1, 'x-by': 'me' }],
    [{ 'x-by': 1 }, { by: 'me' }],
  ],
  [{ dependentRequired: { zip: ['city'] } }, [{ city: '' }, { zip: 1, city: '' }], [{ zip: 1 }]],
  [{ dependentSchemas: { zip: { properties: { city: TEXT } } } }, [{ city: 1 }], [{ zip: 1, city: 1 }]],
  [{ allOf: [COUNT, { minimum: 3 }] }, [3], [2, 3.5]],
  [{ anyOf: [COUNT, { minimum: 3 }] }, [2, 3, 3.5], [2.5]],
  [{ oneOf: [COUNT, { minimum: 3 }] }, [2, 3.5], [2.5, 3]],
  [{ not: TEXT }, [1], ['a']],
  [JSON.parse('{"if":{"minimum":10},"then":{"multipleOf":10},"else":{"minimum":0}}'), [3, 20], [-1, 15]],
  [{ $defs: { 'a/b': COUNT }, $ref: '#/$defs/a~1b', maximum: 5 }, [5], [6, 'a']],
  [{ $defs: { id: { $anchor: 'id', ...COUNT } }, items: { $ref: '#id' } }, [[1]], [['a']]],
  [{ properties: { name: TEXT, boss: { $ref: '#' } } }, [{ boss: { boss: {} } }], [{ boss: { boss: { name: 1 } } }]],
  [
    {
      $id: 'urn:cairn:names',
      $ref: 'urn:cairn:list',
      $defs: {
        entry: { $dynamicAnchor: 'entry', ...TEXT },
        list: { $id: 'urn:cairn:list', items: { $dynamicRef: '#entry' }, $defs: { any: { $dynamicAnchor: 'entry' } } },
      },
    },
    [['a']],
    [[1]],
  ],
  [{ allOf: [{ prefixItems: [TEXT] }], unevaluatedItems: COUNT }, [['a', 1]], [['a', 'b']]],
  [
    { anyOf: [{ properties: { id: COUNT } }, { properties: { name: TEXT } }], unevaluatedProperties: false },
    [{ id: 1, name: 'a' }],
    [{ id: 1, name: 2 }, { other: 1 }],
  ],
];

export const OWN_SCHEMA_GROUPS: readonly SchemaGroup[] = ROWS.map(([schema, valid, invalid]) => ({
  name: JSON.stringify(schema),
  schema: Buffer.from(JSON.stringify(schema)),
  values: [...valid, ...invalid].map((value, i) => ({
    name: JSON.stringify(value),
    value: Buffer.from(JSON.stringify(value)),
    isValid: i < valid.length,
  })),
}));
