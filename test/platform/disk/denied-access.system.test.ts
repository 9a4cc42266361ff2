import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { CAIRN } from '../../cli/built-command.ts';
import { SMALL, temporaryDirectory } from '../../integration/data-directory.ts';
import { FREE_PORTS, startServer } from '../../integration/server-process.ts';

const NOBODY = 65534;
const AS_NOBODY = { uid: NOBODY, gid: NOBODY, encoding: 'utf8', timeout: 60_000 } as const;

/** Returns a data directory of root, or skips the test and returns null. */
async function directoryOfRoot(t: TestContext): Promise<string | null> {
  if (spawnSync(process.execPath, ['--check', CAIRN], AS_NOBODY).status !== 0) {
    t.skip('root, or a checkout that all users can read, is missing');
    return null;
  }
  const folder = temporaryDirectory(t);
  fs.chmodSync(folder, 0o755);
  const directory = join(folder, 'data');
  await (await startServer(directory, SMALL)).stop('SIGTERM');
  return directory;
}

function errorOf(...words: string[]): string {
  return spawnSync(process.execPath, [CAIRN, ...words], { ...AS_NOBODY, env: {} }).stderr;
}

function serveError(directory: string): string {
  return errorOf('serve', '--data-dir', directory, ...FREE_PORTS, ...SMALL);
}

test('a data directory of another user is refused with the remedy', async (t) => {
  const directory = await directoryOfRoot(t);
  if (directory === null) return;
  const commands = [['salvage', `${directory}-saved`], ['auth', 'reset'], ['init']];
  for (const error of [serveError(directory), ...commands.map((words) => errorOf(...words, '--data-dir', directory))]) {
    assert.match(error, /EACCES.*as the owner of the data directory.*chown -R/);
  }
  const exitCodeOf = (...words: string[]): number | null =>
    spawnSync(process.execPath, [CAIRN, ...words, '--data-dir', directory], { ...AS_NOBODY, env: {} }).status;
  assert.deepEqual([exitCodeOf('auth', 'reset'), exitCodeOf('init')], [2, 3], 'as for a missing file');
});

test('a file of another user inside the data directory is named', async (t) => {
  const directory = await directoryOfRoot(t);
  if (directory === null) return;
  const segment = join('log', fs.readdirSync(join(directory, 'log')).sort()[0]!);
  for (const name of ['LOCK', 'identity.json', 'CURRENT', 'log', segment]) {
    spawnSync('chown', ['-R', String(NOBODY), directory]);
    fs.chownSync(join(directory, name), 0, 0);
    const error = serveError(directory);
    assert.ok(error.includes(join(directory, name)) && error.includes('chown -R'), `${name}: ${error}`);
  }
});

test('the owner can salvage a directory whose second lock file belongs to root', async (t) => {
  const directory = await directoryOfRoot(t);
  if (directory === null) return;
  spawnSync('chown', ['-R', String(NOBODY), dirname(directory)]);
  fs.chownSync(join(directory, 'cairn.owner'), 0, 0);
  const words = [CAIRN, 'salvage', `${directory}-saved`, '--data-dir', directory];
  assert.equal(spawnSync(process.execPath, words, { ...AS_NOBODY, env: {} }).status, 0);
});

test('a denied folder above the data directory has a remedy too', async (t) => {
  const directory = await directoryOfRoot(t);
  if (directory === null) return;
  assert.match(serveError(join(directory, 'new')), /or use another --data-dir\n/);
});
