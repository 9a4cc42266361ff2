import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runMirrors } from './run-mirrors.js';

test('Rule mirrors-show-the-source: a seeded run of two clusters under faults', async () => {
  const { failure, answered } = await runMirrors({ seed: 6, untilMs: 5000 });
  assert.ifError(failure);
  assert.ok(answered > 100);
});
