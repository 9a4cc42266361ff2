import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { localPort } from '../../bench/runner/loopback.ts';
import type { ClusterStatus, NodeStatuses } from '../../src/base/cluster-json.ts';
import { keyIdText } from '../../src/base/key-id.ts';
import { keyLine } from '../../src/encoding/codec/encryption-keys.ts';
import type { RunningNode } from '../../src/main.ts';
import { runCli } from '../cli/run-cli.ts';
import { testKey } from '../encoding/codec/test-keys.ts';
import { afterwards, SMALL, temporaryDirectory, TIMEOUT_MS, until } from './data-directory.ts';
import { refusal, startInProcess } from './node-in-process.ts';

const KEY = testKey(1);
const ID = keyIdText(KEY.id);

async function textOf({ managementPort }: RunningNode, path: string): Promise<string> {
  return await (await fetch(`http://127.0.0.1:${managementPort}${path}`)).text();
}

test('each node shows the encryption of all nodes', { timeout: TIMEOUT_MS }, async (t) => {
  const top = temporaryDirectory(t);
  const file = join(top, 'keys');
  writeFileSync(file, keyLine(KEY), { mode: 0o600 });
  const port = await localPort(2);
  const start = (id: string, peerPort: number, ...flags: string[]): Promise<RunningNode> =>
    startInProcess(join(top, id), [...SMALL, '--node-id', id, '--peer-port', String(peerPort), ...flags]);
  const n1 = await start('n1', port, '--partitions', '1', '--encryption-key-file', file);
  afterwards(t, () => n1.stop());
  const management = ['--management', `127.0.0.1:${n1.managementPort}`];
  const alone = await runCli(['key', 'status', '--wait', '--key', ID, '-o', 'raw', ...management]);
  assert.deepEqual([alone.code, alone.out], [0, `n1\t${ID}\t${ID}\t0\n`]);
  const metrics = (await textOf(n1, '/metrics')).split('\n').filter((line) => line.startsWith('cairn_encryption_'));
  assert.deepEqual(metrics.toSorted(), [
    `cairn_encryption_key{key="${ID}"} 1`,
    'cairn_encryption_left_bytes 0',
    `cairn_encryption_needed_key{key="${ID}"} 1`,
  ]);

  const n2 = await start('n2', port + 1, '--join', `127.0.0.1:${port}`);
  afterwards(t, () => n2.stop());
  for (const node of [n1, n2]) {
    let shown: ClusterStatus['nodes'] = [];
    await until('both nodes are shown', async () => {
      // A node that has just joined refuses calls until it knows whether the cluster has users.
      const text = await textOf(node, '/api/v1/cluster');
      shown = (JSON.parse(text) as Partial<ClusterStatus>).nodes ?? [];
      return shown.filter(({ encryption }) => encryption !== undefined).length === 2;
    });
    assert.deepEqual(Object.fromEntries(shown.map(({ id, encryption }) => [id, encryption])), {
      n1: { key: ID, neededKeys: [ID], bytesLeft: 0 },
      n2: { key: 'plain', neededKeys: [], bytesLeft: 0 },
    });
  }
  await until('the cluster is partly encrypted', async () => {
    return (JSON.parse(await textOf(n2, '/api/v1/cluster/nodes')) as NodeStatuses).encryption?.state === 'partial';
  });
});

test('a key command that fails ends the start before the data directory is made', async (t) => {
  const dataDir = join(temporaryDirectory(t), 'data');
  const line = await refusal(dataDir, ['--encryption-key-command', 'echo denied >&2; exit 7']);
  assert.equal(line, '--encryption-key-command: the command failed (exit status 7); the command said: denied');
  assert.equal(existsSync(dataDir), false);
});
