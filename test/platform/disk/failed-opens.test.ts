import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { Worker } from 'node:worker_threads';
import { takeFailedOpens } from '../../../src/platform/disk/failed-opens.ts';

test('the main thread sees a failed open of a worker, and only once', async () => {
  const url = new URL('../../../src/platform/disk/failed-opens.ts', import.meta.url).href;
  const source = `import(${JSON.stringify(url)}).then((module) => module.countFailedOpen())`;
  takeFailedOpens();
  await once(new Worker(source, { eval: true }), 'exit');
  assert.deepEqual([takeFailedOpens(), takeFailedOpens()], [1, 0]);
});
