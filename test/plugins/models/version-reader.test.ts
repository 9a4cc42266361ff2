import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { CairnClient } from '../../../src/client/index.ts';
import { VersionReader } from '../../../src/plugins/models/models.ts';

test('Rule models-are-whole: calls share a read only if they arrive before it is sent', async () => {
  // A real node answers too fast to let a call arrive while a read is under way.
  const answers: ((entry: null) => void)[] = [];
  const cairn = { get: () => new Promise((resolve) => answers.push(resolve)) };
  const reader = new VersionReader(cairn as unknown as CairnClient);
  const read = (): Promise<void> => assert.rejects(reader.read('m', undefined), { code: 'model_not_found' });
  const calls = [read(), read()];
  await nextTurn();
  assert.equal(answers.length, 1);
  calls.push(read());
  await nextTurn();
  assert.equal(answers.length, 2);
  for (const answer of answers) answer(null);
  await Promise.all(calls);
});
