import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { layerOf } from '../tidy/rules.ts';
import { CAIRN } from './built-command.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));

/** The files that a command line loads, from the root of the project, as coverage reports them. */
function loadedBy(t: TestContext, commandLine: readonly string[]): string[] {
  const directory = mkdtempSync(path.join(tmpdir(), 'cairn-coverage-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const { stderr } = spawnSync(process.execPath, [CAIRN, ...commandLine], {
    env: { ...process.env, NODE_V8_COVERAGE: directory },
    encoding: 'utf8',
  });
  const [report] = readdirSync(directory);
  assert.ok(report !== undefined, stderr);
  const { result } = JSON.parse(readFileSync(path.join(directory, report), 'utf8')) as { result: { url: string }[] };
  return result.flatMap(({ url }) => (url.startsWith('file:') ? path.relative(ROOT, fileURLToPath(url)) : []));
}

/**
 * The modules of this project that are joined in these files: the build names each in a comment of
 * its own.
 */
function modulesIn(files: readonly string[]): string[] {
  return files
    .filter((file) => file.startsWith('dist/bundle/'))
    .flatMap((file) => [...readFileSync(path.join(ROOT, file), 'utf8').matchAll(/^\/\/ (dist\/src\/.+\.js)$/gm)])
    .map(([, module]) => module!);
}

function packagesOf(files: readonly string[]): string[] {
  const names = files.flatMap((file) => /^node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file)?.[1] ?? []);
  return [...new Set(names)].toSorted();
}

test('get loads the client, and nothing of the server', (t) => {
  // Nobody listens on port 1: all modules are loaded before that is found.
  const files = loadedBy(t, ['get', 'a', '--endpoints', '127.0.0.1:1']);
  // From config/ come the names of variables alone, without the options of a node.
  assert.ok(!modulesIn(files).includes('dist/src/server/config/options.js'));
  const folders = new Set(modulesIn(files).map((module) => layerOf(module.slice('dist/'.length))));
  assert.deepEqual([...folders].toSorted(), [
    'base',
    'cli',
    'client',
    'encoding/codec',
    'encoding/import',
    'encoding/json',
    'encoding/text',
    'platform',
    'ports',
    'server/config',
  ]);
  // protobufjs brings the small packages.
  const packages = packagesOf(files).filter((name) => !name.startsWith('@protobufjs/') && name !== 'long');
  assert.deepEqual(packages, ['protobufjs']);
  // Each new command can split a shared chunk of the bundle in two.
  assert.ok(files.length < 84, `${files.length} files: ${files.join(' ')}`);
});

test('the version and the list of commands load no command', (t) => {
  for (const flag of ['--version', '--help']) {
    const files = loadedBy(t, [flag]);
    assert.deepEqual(packagesOf(files), []);
    assert.ok(files.length < 25, `${files.length} files: ${files.join(' ')}`);
  }
});

test('a command refuses a Node.js that is too old, before it loads the program', () => {
  const preload = "Object.defineProperty(process.versions, 'node', { value: '24.16.0' })";
  const flags = ['--import', `data:text/javascript,${encodeURIComponent(preload)}`];
  const { status, stdout, stderr } = spawnSync(process.execPath, [...flags, CAIRN, '--version'], { encoding: 'utf8' });
  assert.deepEqual([status, stdout, stderr], [1, '', 'error: Cairn needs Node.js 26 or newer; this is v24.16.0\n']);
});

test('a command calls process.exit only if something keeps the process alive', () => {
  for (const isKeptAlive of [false, true]) {
    const preload = `
      const { exit } = process;
      process.exit = (code) => (console.log('forced'), exit(code));
      const { setTimeout } = globalThis;
      if (${isKeptAlive}) setInterval(() => {}, 1000);
      // A busy machine can pause the process for the whole time that the command waits before it forces its exit.
      else globalThis.setTimeout = (callback, ms) => setTimeout(callback, 50 * ms);`;
    const flags = ['--import', `data:text/javascript,${encodeURIComponent(preload)}`];
    const { status, stdout } = spawnSync(process.execPath, [...flags, CAIRN, '--no-such-flag'], { encoding: 'utf8' });
    assert.deepEqual([status, stdout], [2, isKeptAlive ? 'forced\n' : '']);
  }
});
