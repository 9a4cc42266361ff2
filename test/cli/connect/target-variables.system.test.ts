import assert from 'node:assert/strict';
import { test } from 'node:test';
import { localPort } from '../../../bench/runner/loopback.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';
import { WatchedNode } from '../../server/node/watched-node.ts';
import { runCli } from '../run-cli.ts';

test('--url and --context go before the variables of single ports, and these before CAIRN_URL', async (t) => {
  const url = `http://127.0.0.1:${(await WatchedNode.shared()).running.httpPort}`;
  const other = `127.0.0.1:${await localPort()}`;
  // Commander reads them from the process.
  for (const name of ['CAIRN_ENDPOINTS', 'CAIRN_HTTP', 'CAIRN_MANAGEMENT']) {
    process.env[name] = other;
    t.after(() => delete process.env[name]);
  }
  const home = { HOME: temporaryDirectory(t) };
  await runCli(['context', 'set', 'staging', '--url', url], '', home);
  for (const command of [['count'], ['schema', 'get'], ['node', 'list'], ['cluster', 'status']]) {
    for (const flag of [`--url=${url}`, '--context=staging']) {
      const { code, err } = await runCli([...command, flag], '', home);
      assert.equal(code, 0, `${command.join(' ')} ${flag}: ${err}`);
    }
  }
  const { code, err } = await runCli(['node', 'list'], '', { CAIRN_URL: url });
  assert.deepEqual([code, err.includes(other)], [6, true], err);
});
