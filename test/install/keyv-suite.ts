import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { afterwards, temporaryDirectory } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { projectRoot } from '../tidy/source-tree.ts';

const run = promisify(execFile);
/**
 * This test iterates the newer of two Keyv objects on one store. Keyv 5 does not tell the adapter which of them calls,
 * and the older object would get the entries of the newer one. So the adapter refuses both.
 */
const SHARES_A_STORE = "iterator() doesn't yield values from other namespaces";

interface Result {
  readonly title: string;
  readonly status: string;
  readonly failureMessages: readonly string[];
}

/** Installs Keyv's own test suite outside the checkout, and runs it with the adapter and a real node. */
export async function runKeyvSuite(t: TestContext): Promise<void> {
  const folder = temporaryDirectory(t);
  fs.cpSync(path.join(projectRoot(), 'test/install/keyv-suite'), folder, { recursive: true });
  await run('npm', ['ci', '--ignore-scripts', '--prefer-offline', '--prefix', folder], { cwd: folder });

  const node = await startInProcess(temporaryDirectory(t), ['--partitions', '4']);
  afterwards(t, () => node.stop());
  const env = {
    ...process.env,
    CLIENT_FOLDER: path.join(projectRoot(), 'dist/src/client'),
    ENDPOINT: `127.0.0.1:${node.clientPort}`,
  };
  const vitest = ['node_modules/vitest/vitest.mjs', 'run', '--reporter=json', '--testTimeout=60000'];
  const { stdout } = await run(process.execPath, [...vitest, '--hookTimeout=60000'], { cwd: folder, env }).catch(
    (failure: { stdout: string }) => failure,
  );
  const { testResults } = JSON.parse(stdout) as { testResults: { assertionResults: Result[] }[] };
  const results = testResults.flatMap(({ assertionResults }) => assertionResults);
  assert.ok(results.length >= 30, `the suite has ${results.length} tests`);
  const failed = results.filter(({ status }) => status !== 'passed');
  assert.deepEqual(
    failed.map(({ title }) => title),
    [SHARES_A_STORE],
  );
  assert.match(failed[0]!.failureMessages[0]!, /give each Keyv a KeyvCairn of its own/);
}
