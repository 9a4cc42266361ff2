import assert from 'node:assert/strict';
import { existsSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { afterwards, SMALL, temporaryDirectory, until } from '../../../integration/data-directory.js';
import { startServer } from '../../../integration/server-process.js';

test('rule lost-files-stop-writes: a node creates its empty folder of tables again, and takes writes', async (t) => {
  const directory = temporaryDirectory(t);
  const server = await startServer(directory, SMALL);
  afterwards(t, () => server.stop('SIGKILL'));
  rmdirSync(join(directory, 'tables'));
  await until('the folder is back', () => existsSync(join(directory, 'tables')));
  const response = await fetch(`${server.url}/api/v1/kv/a`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: '{"value":1}',
  });
  assert.equal(response.status, 200);
});
