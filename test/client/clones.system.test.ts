import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { NodeRandom } from '../../src/platform/node-random.ts';
import { startServer } from '../integration/server-process.ts';

test('clients whose generators give the same bytes, as on cloned machines, lose no write', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'cairn-clones-'));
  const node = await startServer(folder, []);
  t.mock.method(NodeRandom.prototype, 'fill', (target: Uint8Array) => void target.fill(7));
  const clones = [0, 1].map(() => new CairnClient({ endpoints: [`${node.host}:${node.clientPort}`] }));
  t.after(async () => {
    await Promise.all(clones.map((clone) => clone.close()));
    await node.stop('SIGKILL');
    rmSync(folder, { recursive: true });
  });
  for (const write of [0, 1, 2]) for (const [i, clone] of clones.entries()) await clone.put(`from:${i}:${write}`, 1);
  assert.equal((await clones[0]!.count({ prefix: 'from:' })).count, 6);
});
