// `npm run test:install`: installs Cairn outside the checkout in each way of docs/operate/install.md, with the npm on the PATH.
// Each way builds the project from nothing, which is why `npm test` leaves this out.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { after, describe, test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { checkInstalled } from './installed-package.ts';
import { checkModels, checkTypedPlugin } from './installed-plugins.ts';
import { runKeyvSuite } from './keyv-suite.ts';
import { startLockedRegistry } from './locked-registry.ts';
import { checkWithPnpm } from './pnpm.ts';
import { commitSnapshot, hasGit } from './snapshot.ts';
import { checkTestRunners } from './test-runners.ts';
import { checkDownload, withoutGitHub } from './uws-download.ts';

/** It ends an npm that hangs. */
const LIMIT_MS = 1_200_000;
const run = promisify(execFile);
/** Each install of a git URL builds and packs the project once more, which takes over two minutes of CPU time. */
const GIT_URL = { skip: process.argv.includes('--without-git-urls') && '.ci/release runs this test' };

if (!hasGit()) {
  console.log('git is not installed; the tests of installing are skipped');
  process.exit(0);
}
const cache = process.env['npm_config_cache'] ?? (await run('npm', ['config', 'get', 'cache'])).stdout.trim();
const registry = await startLockedRegistry(projectRoot(), cache);
const shared = fs.mkdtempSync(path.join(os.tmpdir(), 'cairn-install-'));
const repository = path.join(shared, 'repository');
commitSnapshot(projectRoot(), repository);
const url = `git+file://${repository}`;
// Neither the settings of the user count, nor those that `npm run` hands down.
const env = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(?:npm|git)_/i.test(name))),
  ...withoutGitHub(),
  npm_config_userconfig: path.join(shared, 'no-user-settings'),
  npm_config_globalconfig: path.join(shared, 'no-global-settings'),
  npm_config_cache: cache,
  npm_config_registry: registry.url,
  npm_config_noproxy: '127.0.0.1',
  npm_config_audit: 'false',
  npm_config_update_notifier: 'false',
};
const npmVersion = (await npm(shared, '--version')).trim();

describe(`installing with npm ${npmVersion} on Node.js ${process.versions.node}`, { concurrency: true }, () => {
  after(() => {
    registry.close();
    fs.rmSync(shared, { recursive: true, force: true });
  });

  test('npm pack in a fresh clone makes a package that works', async (t) => {
    const cloned = await clone(t);
    const tarball = await pack(cloned);
    const folder = await install(t, tarball);
    const command = path.join(folder, 'node_modules/.bin/cairn');
    await checkInstalled(t, command, folder);
    await t.test('the package has no source maps and no tests', () => {
      const files = fs.readdirSync(path.join(folder, 'node_modules/cairn-kv/dist'), {
        recursive: true,
        encoding: 'utf8',
      });
      assert.deepEqual(
        files.filter((file) => /\.(?:map|test\.js)$/.test(file)),
        [],
      );
    });
    await t.test('a cluster that pnpm has installed works', (t) => checkWithPnpm(t, tarball, env));
    await t.test('parallel test files of three runners start their own nodes', (t) => checkTestRunners(t, folder));
    await t.test('a plugin in TypeScript compiles and runs', (t) => checkTypedPlugin(t, command, folder));
    await t.test('the project is told how to get the ONNX runtime', (t) =>
      checkModels(t, command, 'in a project', { cwd: folder, env }),
    );
    await t.test('npm run pack:client makes a package that installs', async (t) => {
      const client = await npm(cloned, 'run', '--silent', 'pack:client');
      await run(process.execPath, ['--eval', "require('cairn-kv/client')"], { cwd: await install(t, client.trim()) });
    });
    await t.test('the clone has no large package, is told how to get one, and keeps it', async (t) => {
      const large = (): string[] =>
        fs.readdirSync(path.join(cloned, 'node_modules')).filter((name) => /duckdb|onnx/.test(name));
      assert.deepEqual(large(), []);
      await checkModels(t, path.join(cloned, 'bin/cairn.js'), 'in a clone', { cwd: cloned, env });
      await npm(cloned, 'start', '--', '--help');
      assert.deepEqual(large(), ['onnxruntime-common', 'onnxruntime-web']);
    });
  });

  for (const host of ['answers', 'refuses', 'is silent'] as const) {
    test(`a clone and its package install where the host of uWebSockets.js ${host}`, (t) =>
      checkDownload(t, host, env));
  }

  // A package of one file takes only seconds, so this test also runs with --without-git-urls.
  test('with the documented flags, npm accepts a git URL and runs its prepare script', async (t) => {
    const [source, prefix] = [temporaryDirectory(t), temporaryDirectory(t)];
    const manifest = { name: 'small', version: '1.0.0', scripts: { prepare: 'touch built' } };
    fs.writeFileSync(path.join(source, 'package.json'), JSON.stringify(manifest));
    const withScript = path.join(shared, 'with-script');
    commitSnapshot(source, withScript);
    const folder = await install(t, ...documentedGitFlags('project'), `git+file://${withScript}`);
    assert.ok(fs.existsSync(path.join(folder, 'node_modules/small/built')));

    // Before npm 12, a global install with a prepare script needs the repair in scripts/before-pack.mjs.
    fs.writeFileSync(path.join(source, 'package.json'), JSON.stringify({ ...manifest, scripts: {} }));
    const withoutScript = path.join(shared, 'without-script');
    commitSnapshot(source, withoutScript);
    await npm(prefix, 'install', ...documentedGitFlags('global'), '--prefix', prefix, `git+file://${withoutScript}`);
    assert.ok(fs.existsSync(path.join(prefix, 'lib/node_modules/small/package.json')));
  });

  test('npm install of a git URL gives a package that works', GIT_URL, async (t) => {
    const folder = await install(t, ...documentedGitFlags('project'), url);
    const command = path.join(folder, 'node_modules/.bin/cairn');
    await checkInstalled(t, command, folder);
    await t.test('it is told how to get the ONNX runtime', (t) =>
      checkModels(t, command, 'in a project', { cwd: folder, env }),
    );
  });

  test('npm install --global of a git URL gives a package that works', GIT_URL, async (t) => {
    const prefix = temporaryDirectory(t);
    await npm(prefix, 'install', ...documentedGitFlags('global'), '--prefix', prefix, url);
    await checkInstalled(t, path.join(prefix, 'bin/cairn'), path.join(prefix, 'lib'));
    await t.test('it is told how to get the ONNX runtime', (t) =>
      checkModels(t, path.join(prefix, 'bin/cairn'), 'globally', {
        cwd: prefix,
        env: { ...env, npm_config_prefix: prefix },
      }),
    );
  });

  test('a package that npm made without scripts says what to do, as a command and as an import', async (t) => {
    const cloned = await clone(t);
    // npm 10 runs this script in spite of --ignore-scripts.
    await npm(cloned, 'pkg', 'delete', 'scripts.prepare');
    const folder = temporaryDirectory(t);
    const unpacked = path.join(folder, 'node_modules/cairn-kv');
    fs.mkdirSync(unpacked, { recursive: true });
    await run('tar', ['-xzf', await pack(cloned), '--strip-components=1', '-C', unpacked]);
    await assert.rejects(run(path.join(unpacked, 'bin/cairn.js'), ['--version']), {
      code: 1,
      stderr: /^error: this copy of Cairn is not built: npm ran no scripts.*\nRun `npm run build && npm pack`/,
    });
    await assert.rejects(run(process.execPath, ['--eval', "import('cairn-kv')"], { cwd: folder }), {
      stderr: /reinstall-with-npm-scripts-on/,
    });
  });

  test('with the settings of a clone, npm install runs no script of a dependency and builds nothing', async (t) => {
    const cloned = await clone(t);
    await npm(cloned, 'pkg', 'delete', 'dependencies', 'devDependencies', 'bundleDependencies');
    await npm(cloned, 'pkg', 'set', 'dependencies.classic-level=*');
    const output = await npm(cloned, 'install', '--foreground-scripts');
    assert.ok(fs.existsSync(path.join(cloned, 'node_modules/classic-level/binding.gyp')));
    assert.ok(!fs.existsSync(path.join(cloned, 'dist')));
    if (/^11\.(?:[6-9]|1[0-5])\./.test(npmVersion)) t.diagnostic(`npm ${npmVersion} has no allowScripts`);
    else assert.doesNotMatch(output, /^> classic-level@/m);
  });

  test('npx in a clone runs the command of the clone', async () => {
    assert.match(await npm(projectRoot(), 'exec', '--no', '--', 'cairn', '--version'), /^\d+\.\d+\.\d+/);
  });
});

// After the builds: one of its tests must read a key within a second.
test("Keyv's own test suite passes with the adapter, except where two namespaces share a store", runKeyvSuite);

async function npm(cwd: string, ...args: string[]): Promise<string> {
  return (await run('npm', args, { cwd, env, timeout: LIMIT_MS, maxBuffer: 1 << 26 })).stdout;
}

/** Returns the flags that the manual gives for `npm install` of a git URL. */
function documentedGitFlags(scope: 'global' | 'project'): string[] {
  const page = fs.readFileSync(path.join(projectRoot(), 'docs/operate/install.md'), 'utf8');
  const flags = [...page.matchAll(/`npm install ([^`]*)git\+<URL/g)]
    .map(([, text]) => text!.split(' ').filter((flag) => flag !== ''))
    .find((each) => each.includes('--global') === (scope === 'global'));
  assert.ok(flags !== undefined, `docs/operate/install.md has no ${scope} install of a git URL`);
  return flags;
}

async function clone(t: TestContext): Promise<string> {
  const folder = temporaryDirectory(t);
  await run('git', ['clone', '--quiet', repository, folder], { env });
  return folder;
}

/** Returns the path of the package. Scripts of users take its name from the output, so nothing else may be there. */
async function pack(folder: string): Promise<string> {
  return path.join(folder, (await npm(folder, 'pack', '--silent')).trim());
}

/** Returns the folder of a new project, after `npm install` has run there with `args`. */
async function install(t: TestContext, ...args: string[]): Promise<string> {
  const folder = temporaryDirectory(t);
  fs.writeFileSync(path.join(folder, 'package.json'), '{}');
  await npm(folder, 'install', ...args);
  return folder;
}
