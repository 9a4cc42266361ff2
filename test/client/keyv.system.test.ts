import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Keyv } from 'keyv';
import { CairnClient } from '../../src/client/index.ts';
import { KeyvCairn } from '../../src/client/keyv.ts';
import type { RunningNode } from '../../src/main.ts';
import { startInProcess } from '../integration/node-in-process.ts';

// Keyv's own test suite runs in test/install/keyv-suite.ts.

let node: RunningNode;
let client: CairnClient;
const directory = mkdtempSync(join(tmpdir(), 'cairn-keyv-'));

before(async () => {
  node = await startInProcess(directory, ['--partitions', '4']);
  client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`] });
});

after(async () => {
  await client.close();
  await node.stop();
  rmSync(directory, { recursive: true });
});

test('values are JSON that other clients can read, and expire in Cairn too', async () => {
  const keyv = new Keyv({ store: new KeyvCairn(client), namespace: 'app' });
  await keyv.set('user', { name: 'Ann' }, 60_000);
  const entry = (await client.get<{ value: unknown }>('app:user'))!;
  assert.deepEqual(entry.value.value, { name: 'Ann' });
  const leftMs = entry.expiresAt!.getTime() - Date.now();
  assert.ok(leftMs > 0 && leftMs < 70_000, String(leftMs));
});

test('several keys are written, read and deleted in one call', async () => {
  const keyv = new Keyv({ store: new KeyvCairn(client) });
  await keyv.setMany([
    { key: 'a', value: 1 },
    { key: 'b', value: 2, ttl: 60_000 },
  ]);
  assert.deepEqual(await keyv.get(['a', 'b', 'c']), [1, 2, undefined]);
  assert.deepEqual(await keyv.hasMany(['a', 'c']), [true, false]);
  assert.equal(await keyv.delete(['a', 'b', 'c']), true);
});

test('without a namespace nothing is cleared, as the cluster may have other data', async () => {
  await client.put('other', 1);
  await assert.rejects(new KeyvCairn(client).clear(), /this call requires a namespace/);
  assert.equal((await client.get('other'))?.value, 1);
});
