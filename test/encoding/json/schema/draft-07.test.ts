import assert from 'node:assert/strict';
import { test } from 'node:test';
import { schemaJobs } from '../../../../src/encoding/json/schema/jobs.ts';
import { DIALECT } from '../../../../src/encoding/json/schema/meta-schema.ts';

const $schema = 'http://json-schema.org/draft-07/schema#';

test('a draft-07 schema that means the same in 2020-12 changes only in $schema', () => {
  const textWith = (dialect: string): string => `{
    "$id": "urn:a", "$ref": "#/definitions/é", "title": "${$schema}",
    "definitions": {"é": {"$schema": "${dialect}", "maximum": 9007199254740993, "default": {"items": []},
      "properties": {"dependencies": {"items": {"$ref": "#"}, "additionalItems": false}}}},
    "$schema": "${dialect}"}`;
  for (const dialect of [$schema, 'https://json-schema.org/draft-07/schema', DIALECT]) {
    assert.equal(schemaJobs.compileSchema({ schema: textWith(dialect) }).schema, textWith(DIALECT));
  }
});

test('the error for a draft-07 schema names the keyword that differs or is malformed', () => {
  for (const [keywords, message] of [
    [{ properties: { a: { items: [true] } } }, /^\/properties\/a\/items: .*prefixItems/],
    [{ anyOf: [{ dependencies: { a: ['b'] } }] }, /^\/anyOf\/0\/dependencies: .*dependentRequired/],
    [{ items: { $ref: '#', maxItems: 1 } }, /^\/items\/maxItems: .*beside "\$ref"/],
    [{ not: { $id: '#a' } }, /^\/not\/\$id: .*\$anchor/],
    [{ unevaluatedProperties: false }, /^\/unevaluatedProperties: draft-07 ignores/],
    [{ $ref: '#/parts/a', parts: { a: { dependencies: {} } } }, /^\/parts\/a\/dependencies: /],
    [{ properties: [1] }, /^\/properties: expected/],
    [{ allOf: 5 }, /^\/allOf: expected/],
    [{ $ref: '#/%' }, /^\/\$ref: expected/],
  ] as const) {
    const schema = JSON.stringify({ $schema, ...keywords });
    assert.throws(() => schemaJobs.compileSchema({ schema }), { code: 'invalid_schema', message });
  }
});
