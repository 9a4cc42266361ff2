// The script of the chart's hook runs here with the real `cairn` command, against a cluster whose only member is db-1.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { temporaryDirectory, until } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { CHART } from './helm-chart.ts';

test('the hook lets pods stop only if the cluster confirms that they are not members', async (t) => {
  const home = temporaryDirectory(t);
  const cli = join(projectRoot(), 'dist/src/cli/cairn.js');
  writeFileSync(join(home, 'cairn'), `#!/bin/sh\nexec '${process.execPath}' '${cli}' "$@"\n`, { mode: 0o755 });
  const node = await startInProcess(join(home, 'data'), ['--node-id', 'db-1', '--partitions', '1']);
  const url = `http://127.0.0.1:${node.httpPort}`;
  const scaleTo = (replicas: number, stored = 'db-0=a:9091,db-1=b:9091,db-2=c:9091'): Promise<unknown> => {
    const env = { PATH: home, HOME: home, CAIRN_URL: url, STORED_NODES: stored, REPLICAS: String(replicas) };
    return promisify(execFile)(process.execPath, [join(CHART, 'files/check-scale-down.mjs')], { env });
  };
  try {
    await until('the node is ready', () => node.isReady);
    await assert.rejects(scaleTo(1), { stderr: /Set replicas=3, or first run `cairn node remove db-1`/ });
    await scaleTo(2);
  } finally {
    await node.stop();
  }
  await assert.rejects(scaleTo(2), { stderr: /would stop db-2, and the cluster does not report its members/ });
  // Neither a rollback that keeps all pods nor a first start needs the cluster.
  await scaleTo(3);
  await scaleTo(1, '');
});
