import { execFile } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { afterwards, temporaryDirectory } from '../../integration/data-directory.js';
import { startServer } from '../../integration/server-process.js';
import { projectRoot } from '../../tidy/source-tree.js';

const PROGRAM = `
import assert from 'node:assert/strict';
import { ok } from '@oazapfts/runtime';
import * as api from './api.js';

api.defaults.baseUrl = process.argv[2];
const key = 'user:a/ü ?';
const { revision } = await ok(api.put(key, { value: { name: 'Ann' } }));
assert.equal((await api.put(key, { value: 1 }, { ifNoneMatch: '*' })).status, 412);
// oazapfts labels every JSON body application/json, whatever the description says.
const headers = { 'Content-Type': 'application/merge-patch+json' };
await ok(api.patch(key, { age: 30 }, { ifMatch: '"' + revision + '"' }, { headers }));
const found = await ok(api.getApiV1KvByKey(key));
assert.ok('value' in found);
assert.deepEqual(found.value, { name: 'Ann', age: 30 });

await ok(api.batchPut({ 'user:b': { age: 3 } }));
const page = await ok(api.range({ prefix: 'user:', limit: 1, reverse: true }));
assert.ok('items' in page);
assert.deepEqual(page.items?.map((item) => item.key), ['user:b']);
const adults = await ok(api.query({ prefix: 'user:', filter: { age: { $gt: 17 } } }));
assert.ok('items' in adults);
assert.deepEqual(adults.items.map((item) => item.key), [key]);

await ok(api.deleteApiV1KvByKey(key));
assert.equal((await api.getApiV1KvByKey(key)).status, 404);
`;

test('a client that oazapfts generates from /openapi.json compiles, writes and reads', async (t) => {
  const server = await startServer(temporaryDirectory(t));
  afterwards(t, () => server.stop('SIGTERM'));
  const origin = `http://${server.host}:${server.httpPort}`;
  const cwd = temporaryDirectory(t);
  const node = (...args: string[]): Promise<void> =>
    new Promise((resolve, reject) => {
      execFile(process.execPath, args, { cwd }, (error, stdout) =>
        error === null ? resolve() : reject(new Error(error.message + stdout)),
      );
    });
  symlinkSync(join(projectRoot(), 'node_modules'), join(cwd, 'node_modules'));
  writeFileSync(join(cwd, 'package.json'), '{"type": "module"}');
  writeFileSync(join(cwd, 'program.ts'), PROGRAM);
  writeFileSync(join(cwd, 'openapi.json'), await (await fetch(`${origin}/openapi.json`)).text());

  // oazapfts generates invalid code for the status range 4XX, which the routes of plugins have.
  await node('node_modules/oazapfts/dist/cli.js', '--exclude', 'plugin-routes', 'openapi.json', 'api.ts');
  const flags = ['--strict', '--skipLibCheck', '--module', 'preserve', '--types', 'node'];
  await node('node_modules/typescript/lib/tsc.js', ...flags, 'program.ts');
  await node('program.js', origin);
});
