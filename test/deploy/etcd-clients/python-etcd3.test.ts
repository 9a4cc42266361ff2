import { execFile, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { TIMEOUT_MS } from '../../integration/data-directory.ts';
import { projectRoot } from '../../tidy/source-tree.ts';
import { startKeyspace } from './keyspace-server.ts';

/** Only this interpreter sees Debian's packages. */
const PYTHON = '/usr/bin/python3';
const isMissing = spawnSync(PYTHON, ['-c', 'import etcd3']).status !== 0;
const skip = isMissing && 'etcd3 for Python is not installed (Debian: apt-get install python3-etcd3)';

test("Python's etcd3 uses keys, transactions, watches, leases and locks", { skip }, async (t) => {
  const { hostname, port } = new URL(await startKeyspace(t));
  const script = join(projectRoot(), 'test/deploy/etcd-clients/python-etcd3.py');
  await promisify(execFile)(PYTHON, [script, hostname, port], { timeout: TIMEOUT_MS });
});
