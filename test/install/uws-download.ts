// uWebSockets.js comes from GitHub, which no test may need. So npm gets a proxy on loopback, and git a local repository.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { commitSnapshot } from './snapshot.ts';

const UWS = 'uWebSockets.js';
const CLOSED_PORT = 'http://127.0.0.1:1';
/** By default, npm retries a refused download for 70 seconds. */
const LIMIT_MS = 65_000;
const run = promisify(execFile);

/** The variables that send npm to `proxy`, and git to `repository`, instead of GitHub. */
export function withoutGitHub(proxy = CLOSED_PORT, repository = CLOSED_PORT): Record<string, string> {
  const key = `url.${repository}.insteadOf`;
  return {
    npm_config_https_proxy: proxy,
    GIT_CONFIG_COUNT: '2',
    GIT_CONFIG_KEY_0: key,
    GIT_CONFIG_VALUE_0: `https://github.com/uNetworking/${UWS}.git`,
    GIT_CONFIG_KEY_1: key,
    GIT_CONFIG_VALUE_1: `ssh://git@github.com/uNetworking/${UWS}.git`,
  };
}

/** Installs a clone, packs it, and installs the package in a project. Only a host that `answers` provides the library. */
export async function checkDownload(
  t: TestContext,
  host: 'answers' | 'refuses' | 'is silent',
  baseEnv: NodeJS.ProcessEnv,
): Promise<void> {
  const library = await libraryRepository(t);
  const clone = cloneWithOneDependency(t, library.commit);
  const proxy = host === 'refuses' ? CLOSED_PORT : await startProxy(t, host === 'answers');
  const env = { ...baseEnv, ...withoutGitHub(proxy, library.url) };
  const npm = (cwd: string, ...args: string[]) => run('npm', args, { cwd, env, timeout: LIMIT_MS });
  const hasLibrary = (folder: string): boolean => fs.existsSync(path.join(folder, 'node_modules', UWS, 'uws.js'));

  const { stderr } = await npm(clone, 'start');
  assert.equal(hasLibrary(clone), host === 'answers');
  assert.equal(stderr.includes('cannot be reached'), host !== 'answers', stderr);
  if (host === 'is silent') return;
  await npm(clone, 'ci');
  assert.equal(hasLibrary(clone), host === 'answers');
  if (host === 'answers') assert.doesNotMatch((await npm(clone, 'start')).stderr, /installing/);

  // The package carries the library or does without it. Otherwise the project's `npm ci` would miss it in the lock file.
  Object.assign(env, withoutGitHub());
  const project = temporaryDirectory(t);
  fs.writeFileSync(path.join(project, 'package.json'), '{}');
  await npm(project, 'install', path.join(clone, (await npm(clone, 'pack', '--silent')).stdout.trim()));
  await npm(project, 'ci');
  assert.equal(hasLibrary(path.join(project, 'node_modules/cairn-kv')), host === 'answers');
}

async function libraryRepository(t: TestContext): Promise<{ url: string; commit: string }> {
  const files = temporaryDirectory(t);
  const { version } = readJson('package-lock.json').packages[`node_modules/${UWS}`]!;
  fs.writeFileSync(path.join(files, 'package.json'), JSON.stringify({ name: UWS, version }));
  fs.writeFileSync(path.join(files, 'uws.js'), '');
  const repository = path.join(temporaryDirectory(t), 'repository');
  commitSnapshot(files, repository);
  const { stdout } = await run('git', ['--git-dir', path.join(repository, '.git'), 'rev-parse', 'HEAD']);
  return { url: `file://${repository}`, commit: stdout.trim() };
}

/** The clone has the project's own settings and entries for the library, but with the commit of the local repository. */
function cloneWithOneDependency(t: TestContext, commit: string): string {
  const clone = temporaryDirectory(t);
  for (const file of ['.npmrc', 'scripts']) {
    fs.cpSync(path.join(projectRoot(), file), path.join(clone, file), { recursive: true });
  }
  const write = (file: string, json: object): void =>
    fs.writeFileSync(path.join(clone, file), JSON.stringify(json).replaceAll(/#\w{40}/g, `#${commit}`));
  const { name, version, optionalDependencies, bundleDependencies } = readJson('package.json');
  const root = { name, version, optionalDependencies, bundleDependencies };
  const start = `node --eval "import('./scripts/prepare.mjs').then((steps) => steps.prepareDependencies())"`;
  write('package.json', { ...root, scripts: { start } });
  const folder = `node_modules/${UWS}`;
  const packages = { '': root, [folder]: readJson('package-lock.json').packages[folder] };
  write('package-lock.json', { name, lockfileVersion: 3, packages });
  return clone;
}

/** After a 404 for the archive of a commit, npm clones the repository. */
async function startProxy(t: TestContext, answers: boolean): Promise<string> {
  const server = net.createServer((socket) => {
    socket.on('error', () => {}).resume();
    if (answers) socket.once('data', () => socket.end('HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n'));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  return `http://127.0.0.1:${(server.address() as net.AddressInfo).port}`;
}

function readJson(file: string): Record<string, unknown> & { packages: Record<string, { version: string }> } {
  return JSON.parse(fs.readFileSync(path.join(projectRoot(), file), 'utf8')) as ReturnType<typeof readJson>;
}
