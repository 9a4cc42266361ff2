import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.ts';
import { startServer } from '../integration/server-process.ts';
import { projectRoot } from '../tidy/source-tree.ts';

/** Lists the exports that are not the same object in all entries, with `import` and with `require`. */
const COMPARISON = `
  import { createRequire } from 'node:module';
  const require = createRequire(import.meta.url);
  const all = { ...(await import('cairn-kv/plugin')), ...(await import('cairn-kv')) };
  const differing = [];
  for (const entry of ['', '/client', '/plugin', '/keyv', '/unstorage']) {
    const [imported, required] = [await import('cairn-kv' + entry), require('cairn-kv' + entry)];
    for (const [name, value] of Object.entries(imported))
      if (value !== required[name] || value !== (all[name] ?? value)) differing.push(entry + ' ' + name);
  }
  const driver = require('cairn-kv/unstorage').default({ endpoints: ['127.0.0.1:1'], base: 'a' });
  if (driver.getInstance().constructor !== all.CairnClient) differing.push('the client of the driver');
  await driver.dispose();`;

/** Returns the path of a program in a project that has this package. */
function programOf(t: TestContext, text: string): string {
  const folder = temporaryDirectory(t);
  fs.mkdirSync(path.join(folder, 'node_modules'));
  fs.symlinkSync(projectRoot(), path.join(folder, 'node_modules/cairn-kv'));
  fs.writeFileSync(path.join(folder, 'program.mjs'), text);
  return path.join(folder, 'program.mjs');
}

async function resultOf(program: string): Promise<unknown> {
  return JSON.parse((await promisify(execFile)(process.execPath, [program])).stdout);
}

test('import and require give a program one set of classes, in all entries', async (t) => {
  assert.deepEqual(await resultOf(programOf(t, `${COMPARISON} console.log(JSON.stringify(differing));`)), []);
});

test('the client is one file, whose classes keep their names', async (t) => {
  const program = `
    import { createRequire } from 'node:module';
    import * as client from 'cairn-kv';
    const files = Object.keys(createRequire(import.meta.url).cache).map((file) => file.split('/').at(-1));
    const renamed = Object.keys(client).filter((name) => typeof client[name] === 'function' && client[name].name !== name);
    console.log(JSON.stringify({ files, renamed }));`;
  assert.deepEqual(await resultOf(programOf(t, program)), { files: ['client-import.cjs', 'client.cjs'], renamed: [] });
});

test("import and require give a plugin the classes of its process's clients", async (t) => {
  const program = programOf(
    t,
    `${COMPARISON}
    export default async function setup({ cairn }) {
      const error = await cairn.put('', 1).catch((error) => error);
      if (error.constructor !== all.InvalidRequestError) differing.push(String(error));
      console.log('differing: ' + JSON.stringify(differing.join()));
    }`,
  );
  const node = await startServer(temporaryDirectory(t), ['--plugin', `entries=${program}`]);
  afterwards(t, () => node.stop('SIGTERM'));
  const report = (): string | undefined => node.lines.find((line) => line.includes('differing: '));
  await until('the plugin has run', () => report() !== undefined);
  assert.match(report()!, /differing: \\"\\"/);
});
