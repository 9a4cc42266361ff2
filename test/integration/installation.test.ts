// Most threads start long after their node, so these tests change the files of the package under a running node.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import modules from 'node:module';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { CairnClient } from '../../src/client/index.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { afterwards, temporaryDirectory } from './data-directory.ts';
import { FailedStartError, startServer, type ServerProcess } from './server-process.ts';

const COMMAND = 'dist/src/cli/cairn.js';
/** The packages with the native libraries that threads load. */
const NATIVE = ['lz4-napi', '@antoniomuso', '@node-rs'];
const SMALL_MEMTABLE = ['--memtable-size-mb', '1'];

/** Copies what a node and its threads load, and links the other packages. */
function install(t: TestContext): string {
  const folder = temporaryDirectory(t);
  const packages = fs.readdirSync(path.join(projectRoot(), 'node_modules'));
  const copied = ['package.json', COMMAND, 'dist/bundle', 'dist/console'];
  for (const file of [...copied, ...NATIVE.map((name) => `node_modules/${name}`)])
    fs.cpSync(path.join(projectRoot(), file), path.join(folder, file), { recursive: true });
  for (const name of packages.filter((each) => !NATIVE.includes(each)))
    fs.symlinkSync(path.join(projectRoot(), 'node_modules', name), path.join(folder, 'node_modules', name));
  return folder;
}

function clientOf(t: TestContext, node: ServerProcess): CairnClient {
  const client = new CairnClient({ endpoints: [`${node.host}:${node.clientPort}`] });
  afterwards(t, () => client.close());
  return client;
}

const POOL_ENTRY = 'dist/bundle/workers/pool-entry.js';
const VALUES = Array.from({ length: 400 }, () => randomBytes(10_000).toString('hex'));
const keyOf = (i: number): string => `key:${(i * 7) % VALUES.length}`;

/** Replaces all code but the entry of the pool, which every release has. */
function replacePackage(folder: string): void {
  for (const name of ['dist/bundle', ...NATIVE.map((each) => `node_modules/${each}`)]) {
    for (const entry of fs.readdirSync(path.join(folder, name), { recursive: true, withFileTypes: true })) {
      const file = path.join(entry.parentPath, entry.name);
      if (!entry.isFile() || file.endsWith(POOL_ENTRY) || entry.name === 'package.json') continue;
      // Like npm, this makes new files. Writing into a loaded library would crash any program.
      fs.rmSync(file);
      fs.writeFileSync(file, 'throw new Error("code of another release");');
    }
  }
}

async function startInstalled(t: TestContext, folder: string): Promise<ServerProcess> {
  const node = await startServer(temporaryDirectory(t), SMALL_MEMTABLE, {}, '127.0.0.1', path.join(folder, COMMAND));
  afterwards(t, () => node.stop('SIGKILL'));
  return node;
}

async function putValues(client: CairnClient): Promise<void> {
  for (const [i, value] of VALUES.entries()) await client.put(keyOf(i), value);
}

async function assertValuesAreInTables(node: ServerProcess, client: CairnClient): Promise<void> {
  const metrics = `http://${node.host}:${node.managementPort}/metrics`;
  while (!/^cairn_compactions_total\S* [1-9]/m.test(await (await fetch(metrics)).text())) await sleep(50);
  for (const [i, value] of VALUES.entries()) assert.equal((await client.get(keyOf(i)))?.value, value);
  assert.equal(await node.stop('SIGTERM'), 0);
}

test('a node whose package is replaced before its first job flushes, compacts and reads with its own code', async (t) => {
  const folder = install(t);
  const node = await startInstalled(t, folder);
  replacePackage(folder);
  const client = clientOf(t, node);
  await putValues(client);
  await assertValuesAreInTables(node, client);
  assert.deepEqual(
    node.lines.filter((line) => line.includes('thread')),
    [],
  );
});

test('a node whose package is missing at its first flush says so, and continues when npm has installed it', async (t) => {
  const [folder, aside] = [install(t), path.join(temporaryDirectory(t), 'aside')];
  const node = await startInstalled(t, folder);
  fs.renameSync(folder, aside);
  // npm makes the folders of all packages before it unpacks them.
  fs.mkdirSync(path.join(folder, 'node_modules/piscina'), { recursive: true });
  const client = clientOf(t, node);
  const putting = putValues(client);
  while (!node.lines.some((line) => line.includes('install Cairn again'))) await sleep(50);
  fs.rmSync(folder, { recursive: true });
  fs.renameSync(aside, folder);
  await putting;
  await assertValuesAreInTables(node, client);
});

test('a node whose working directory is removed before its first job flushes, compacts and reads', async (t) => {
  const [own, removed] = [process.cwd(), path.join(temporaryDirectory(t), 'release')];
  fs.mkdirSync(removed);
  process.chdir(removed);
  const node = await startServer('../data', SMALL_MEMTABLE).finally(() => process.chdir(own));
  afterwards(t, () => node.stop('SIGKILL'));
  fs.rmdirSync(removed);
  const client = clientOf(t, node);
  await putValues(client);
  await assertValuesAreInTables(node, client);
});

test("a node does not start if the code of its pool's threads is missing or cut off", async (t) => {
  const folder = install(t);
  const worker = path.join(folder, 'dist/bundle/workers/lsm-worker.js');
  for (const damage of [() => fs.truncateSync(worker, 100_000), () => fs.rmSync(worker)]) {
    damage();
    const started = startServer(temporaryDirectory(t), [], {}, '127.0.0.1', path.join(folder, COMMAND));
    await assert.rejects(
      started.then((node) => node.stop('SIGKILL')),
      (error) => error instanceof FailedStartError && error.code === 1 && error.stderr.includes(worker),
    );
  }
});

test('a node has written its compile cache when it serves, and also serves if it can write none', async (t) => {
  const folder = temporaryDirectory(t);
  fs.writeFileSync(path.join(folder, 'file'), '');
  // Not even root can make a folder in a file.
  for (const home of [path.join(folder, 'file/home'), folder]) {
    const node = await startServer(temporaryDirectory(t), [], { HOME: home, TMPDIR: home });
    afterwards(t, () => node.stop('SIGKILL'));
    await clientOf(t, node).put('a', 1);
  }
  if (!('flushCompileCache' in modules)) return t.diagnostic('this Node.js has no compile cache');
  assert.ok(fs.readdirSync(path.join(folder, 'node-compile-cache'), { recursive: true }).length > 10);
});
