import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PrefixRule } from '../../../src/database/schemas/prefix-rule.ts';

const VALUE = { value: Buffer.from('1'), contentType: '' };

function ruleOf(pattern: string): PrefixRule {
  return new PrefixRule({ prefix: 'a', version: 1, mode: 'enforce', schema: JSON.stringify({ pattern }) });
}

test('the write that compiles a schema pays for it', () => {
  const rule = ruleOf('a.b'.repeat(100));
  assert.ok(rule.check(VALUE, 20_000).steps > 20_000);
  assert.ok(rule.check(VALUE, 20_000).steps < 10);
});

test('a schema that is slow to compile is left to the workers', () => {
  const rule = ruleOf(`[${'\\p{L}'.repeat(1000)}]`);
  assert.equal(rule.check(VALUE, 20_000).violations, null);
  assert.deepEqual(rule.check(VALUE, 20_000), { violations: null, steps: 0 });
});
