import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type TestContext } from 'node:test';
import { afterwards, temporaryDirectory } from '../../integration/data-directory.ts';
import { startServer } from '../../integration/server-process.ts';
import { projectRoot } from '../../tidy/source-tree.ts';
import { OAZAPFTS_PROGRAM, OPENAPI_TYPESCRIPT_PROGRAM } from './programs.ts';

const MODULES = join(projectRoot(), 'node_modules');

test('a client that openapi-typescript generates compiles without casts, writes and reads', (t) =>
  runWithClient(t, OPENAPI_TYPESCRIPT_PROGRAM, (cwd) => {
    // The generator needs the API of TypeScript 5, but `overrides` in package.json installs it beside our newer
    // compiler. A copy of the generator therefore gets the compiler of oazapfts.
    cpSync(join(MODULES, 'openapi-typescript'), join(cwd, 'generator'), { recursive: true });
    mkdirSync(join(cwd, 'generator/node_modules'), { recursive: true });
    symlinkSync(join(MODULES, 'oazapfts/node_modules/typescript'), join(cwd, 'generator/node_modules/typescript'));
    return runNode(cwd, 'generator/bin/cli.js', 'openapi.json', '--output', 'api.ts');
  }));

test('a client that oazapfts generates compiles without casts, writes and reads', (t) =>
  // oazapfts generates invalid code for the status range 4XX, which the routes of plugins have.
  runWithClient(t, OAZAPFTS_PROGRAM, (cwd) =>
    runNode(cwd, 'node_modules/oazapfts/dist/cli.js', '--exclude', 'plugin-routes', 'openapi.json', 'api.ts'),
  ));

/** Checks the types of `program`, and runs it against a new node. `generate` turns openapi.json into api.ts. */
async function runWithClient(t: TestContext, program: string, generate: (cwd: string) => Promise<void>): Promise<void> {
  const server = await startServer(temporaryDirectory(t));
  afterwards(t, () => server.stop('SIGTERM'));
  const origin = `http://${server.host}:${server.httpPort}`;
  const cwd = temporaryDirectory(t);
  symlinkSync(MODULES, join(cwd, 'node_modules'));
  writeFileSync(join(cwd, 'package.json'), '{"type": "module"}');
  writeFileSync(join(cwd, 'program.ts'), program);
  writeFileSync(join(cwd, 'openapi.json'), await (await fetch(`${origin}/openapi.json`)).text());

  await generate(cwd);
  const flags = ['--strict', '--skipLibCheck', '--module', 'preserve', '--types', 'node'];
  await runNode(cwd, 'node_modules/typescript/lib/tsc.js', ...flags, 'program.ts');
  await runNode(cwd, 'program.js', origin);
}

function runNode(cwd: string, ...args: string[]): Promise<void> {
  return new Promise((resolve, reject) => {
    execFile(process.execPath, args, { cwd }, (error, stdout) =>
      error === null ? resolve() : reject(new Error(error.message + stdout)),
    );
  });
}
