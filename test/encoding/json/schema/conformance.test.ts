import assert from 'node:assert/strict';
import test from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { JsonText } from '../../../../src/encoding/json/json-text.ts';
import { compileSchema } from '../../../../src/encoding/json/schema/compile.ts';
import { OWN_SCHEMA_GROUPS } from './own-groups.ts';
import { isRemote, LACKS_SCHEMA_SUITE, schemaGroups, type SchemaGroup } from './suite.ts';

for (const group of OWN_SCHEMA_GROUPS) test(`schema ${group.name}`, () => check(group));

test('the public test suite for JSON Schema passes', { skip: LACKS_SCHEMA_SUITE }, async (t) => {
  const groups = schemaGroups();
  const count = groups.reduce((sum, { values }) => sum + values.length, 0);
  assert.ok(count > 1000, `${groups.length} schemas, ${count} values`);
  for (const group of groups) await t.test(group.name, () => check(group));
});

function check(group: SchemaGroup): void {
  if (isRemote(group)) {
    assert.throws(
      () => compileSchema(group.schema),
      (error) => error instanceof CairnError && error.code === 'invalid_schema',
    );
    return;
  }
  const schema = compileSchema(group.schema);
  for (const { name, value, isValid } of group.values) {
    const { violations } = schema.check(new JsonText(value), 1_000_000);
    assert.equal(violations?.length === 0, isValid, `${name}: ${JSON.stringify(violations)}`);
  }
}
