// A commit is built from the git history, with the dependencies and the compiler of its own lock
// file. The result stays in the user's cache folder, so only the first run on a machine pays for the build.
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { root } from './child.ts';
import { Unavailable } from './row.ts';

const CACHE = join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'cairn/releases');
/** The other development dependencies are for tests, linters and the console. */
const BUILD_TOOLS = ['@types/node', 'esbuild', 'protobufjs-cli', 'typescript'];
/** A registry that does not answer must not use up the time of the tests. */
const STEP_LIMIT_MS = 240_000;

/** The commit can't be built on this machine. */
export class NoBuildError extends Error {}

/** Resolves with the folder that has the commit's dist/. `commit` is a full hash. */
export async function buildCommit(commit: string): Promise<string> {
  const built = join(CACHE, commit);
  if (!fs.existsSync(built)) await buildInto(built, commit);
  return built;
}

/** The same for a row, which is skipped if the commit cannot be built. */
export function buildForBench(commit: string): Promise<string> {
  return buildCommit(commit).catch((error: unknown) => {
    if (!(error instanceof NoBuildError)) throw error;
    throw new Unavailable(`${commit.slice(0, 7)} is not built: ${error.message}`);
  });
}

/** The folder gets its name last, so an interrupted build is never taken for a whole one. */
async function buildInto(built: string, commit: string): Promise<void> {
  fs.mkdirSync(join(built, '..'), { recursive: true });
  const folder = fs.mkdtempSync(`${built}-`);
  try {
    await checkOut(commit, folder);
    await install(folder);
    await compile(folder);
    // Another run may have been faster.
    if (!fs.existsSync(built)) fs.renameSync(folder, built);
  } finally {
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

async function checkOut(commit: string, folder: string): Promise<void> {
  const archive = join(folder, 'sources.tar');
  const problem = 'this clone does not have its commit; `git fetch --unshallow` brings the history';
  await step(problem, root, 'git', 'archive', `--output=${archive}`, commit, '.', ':!test', ':!bench', ':!docs');
  await step('its sources could not be unpacked', folder, 'tar', '-xf', archive);
  fs.rmSync(archive);
}

async function install(folder: string): Promise<void> {
  const file = join(folder, 'package.json');
  const manifest = JSON.parse(fs.readFileSync(file, 'utf8')) as { devDependencies: Record<string, string> };
  const tools = Object.entries(manifest.devDependencies).filter(([name]) => BUILD_TOOLS.includes(name));
  fs.writeFileSync(file, JSON.stringify({ ...manifest, devDependencies: Object.fromEntries(tools) }));
  const flags = ['--include=dev', '--prefer-offline', '--ignore-scripts', '--loglevel=error'];
  await step('its dependencies could not be installed', folder, 'npm', 'ci', ...flags);
}

/** As the commit's prepare.mjs does, without types and without the console. */
async function compile(folder: string): Promise<void> {
  const node = (...args: string[]): Promise<void> =>
    step('it could not be compiled', folder, process.execPath, ...args);
  const onlyCode = ['--noCheck', '--declaration', 'false', '--sourceMap', 'false', '--incremental', 'false'];
  // The types of the protobuf messages would take longer than all the rest.
  const generator = join(folder, 'proto/generate.mjs');
  fs.writeFileSync(
    generator,
    fs.readFileSync(generator, 'utf8').replaceAll(/^ *(?:await run\(pbts|edit\(types),.*;$/gm, ''),
  );
  await node(generator, 'dist');
  await node('node_modules/typescript/lib/tsc.js', '-p', '.', ...onlyCode);
  const bundler = ['scripts/bundle.mjs', '.ci/bundle.mjs'].find((file) => fs.existsSync(join(folder, file)));
  if (bundler !== undefined) await node(bundler);
}

async function step(problem: string, cwd: string, command: string, ...args: string[]): Promise<void> {
  try {
    await promisify(execFile)(command, args, { cwd, timeout: STEP_LIMIT_MS });
  } catch (error) {
    const { message, stdout = '' } = error as Error & { stdout?: string };
    throw new NoBuildError(`${problem}.\n${message}${stdout}`.trim());
  }
}
