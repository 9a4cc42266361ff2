import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { createStorage, type Driver, type Storage } from 'unstorage';
import { CairnClient } from '../../src/client/index.ts';
import cairnDriver from '../../src/client/unstorage.ts';
import type { RunningNode } from '../../src/main.ts';
import { until } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';

let node: RunningNode;
const directory = mkdtempSync(join(tmpdir(), 'cairn-unstorage-'));

before(async () => {
  node = await startInProcess(directory, ['--partitions', '4']);
});

after(async () => {
  await node.stop();
  rmSync(directory, { recursive: true });
});

/** Each test begins without keys. */
async function started(t: TestContext): Promise<{ readonly storage: Storage; readonly client: CairnClient }> {
  const endpoints = [`127.0.0.1:${node.clientPort}`];
  const driver: Driver = cairnDriver({ endpoints, base: 'app' });
  const storage = createStorage({ driver });
  const client = new CairnClient({ endpoints });
  t.after(() => Promise.all([storage.dispose(), client.close()]));
  await client.deleteRange({ prefix: '' });
  return { storage, client };
}

test('values of all kinds come back, and other clients see JSON', async (t) => {
  const { storage, client } = await started(t);
  const values = { text: 'plain text', number: 5, object: { a: [1, null] }, flag: false, digits: '007' };
  for (const [key, value] of Object.entries(values)) await storage.setItem(`values:${key}`, value);
  for (const [key, value] of Object.entries(values)) {
    assert.deepEqual(await storage.getItem(`values:${key}`), value, key);
  }
  assert.deepEqual((await client.get('app:values:object'))?.value, { a: [1, null] });
  const bytes = Uint8Array.of(0, 255, 10);
  await storage.setItemRaw('raw', bytes);
  assert.deepEqual(Uint8Array.from((await storage.getItemRaw<Uint8Array>('raw'))!), bytes);
  assert.equal(await storage.getItem('none'), null);
  assert.deepEqual([await storage.hasItem('raw'), await storage.hasItem('none')], [true, false]);
});

test('setItemRaw stores the text of a string as it is', async (t) => {
  const { storage } = await started(t);
  for (const text of ['<b class="x">', '', 'plain', '{ "a": 1.0 }', '"quoted"', 'häß\n']) {
    await storage.setItemRaw('text', text);
    const bytes = await storage.getItemRaw<Uint8Array>('text');
    assert.equal(Buffer.from(bytes!).toString(), text);
  }
  await storage.setItemRaw('text', '<b class="x">');
  assert.equal(await storage.getItem('text'), '<b class="x">');
});

test('keys are listed and cleared under a base, and data of others stay', async (t) => {
  const { storage, client } = await started(t);
  await client.put('other', 1);
  for (const key of ['a:1', 'a:2', 'b:1']) await storage.setItem(key, key);
  assert.deepEqual((await storage.getKeys()).sort(), ['a:1', 'a:2', 'b:1']);
  assert.deepEqual((await storage.getKeys('a')).sort(), ['a:1', 'a:2']);
  await storage.removeItem('a:1');
  assert.deepEqual(await storage.getKeys('a'), ['a:2']);
  await storage.clear();
  assert.deepEqual(await storage.getKeys(), []);
  assert.equal((await client.get('other'))?.value, 1);
});

test('items expire, and their time is known', async (t) => {
  const { storage } = await started(t);
  await storage.setItem('a', 1, { ttl: 60 });
  const { expiresAt, mtime, size } = (await storage.getMeta('a')) as { expiresAt: Date; mtime: Date; size: number };
  assert.ok(Math.abs(expiresAt.getTime() - mtime.getTime() - 60_000) < 10, `${mtime.toISOString()}`);
  assert.equal(size, 1);
});

test('a storage tells the changes of other programs', async (t) => {
  const { storage, client } = await started(t);
  const heard: string[] = [];
  await client.put('app:before', 1);
  const stop = await storage.watch((event, key) => void heard.push(`${event} ${key}`));
  await client.put('app:x', 1);
  await client.delete('app:x');
  await until('the deletion is told', () => heard.includes('remove x'));
  assert.deepEqual(heard, ['update x', 'remove x']);
  await stop();
});

test('a storage that is disposed of ends its watches without a warning', async (t) => {
  const { storage, client } = await started(t);
  const warn = t.mock.method(process, 'emitWarning', () => undefined);
  const heard: string[] = [];
  await storage.watch((_, key) => void heard.push(key));
  await client.put('app:x', 1);
  await until('the watch tells changes', () => heard.length > 0);
  await storage.dispose();
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(warn.mock.callCount(), 0, String(warn.mock.calls[0]?.arguments[0]));
});

test('a driver without a base is refused', () => {
  assert.throws(() => cairnDriver({ endpoints: [`127.0.0.1:${node.clientPort}`] } as never), TypeError);
});

test('the options that Nitro passes are taken, and misspelt ones are refused', async () => {
  const mount = { driver: 'cairn-kv/unstorage', endpoints: [`127.0.0.1:${node.clientPort}`], base: 'app' };
  await cairnDriver(mount).dispose();
  assert.throws(() => cairnDriver({ ...mount, tokn: 'a' } as never), /found "tokn"/);
});

test('every ttl is taken, except text that is no number', async (t) => {
  const { storage } = await started(t);
  for (const set of [storage.setItem<number>, storage.setItemRaw<number>]) {
    for (const ttl of [0, -1, null, undefined, Number.NaN, 1e12, Infinity, 60.0005, '60']) {
      await set('a', 1, { ttl });
      const { size, expiresAt } = await storage.getMeta('a');
      assert.deepEqual([size, expiresAt !== undefined], [1, Math.floor(Number(ttl)) === 60], String(ttl));
    }
    await assert.rejects(set('a', 1, { ttl: '1h' }), /expected a number of seconds/);
    await set('a', 1, { ttl: 0.0001 });
    await until('the item expires', async () => !(await storage.hasItem('a')));
  }
});

test('a listener that throws does not end the watch', async (t) => {
  const { storage, client } = await started(t);
  const warn = t.mock.method(process, 'emitWarning', () => undefined);
  const heard: string[] = [];
  await storage.watch((_, key) => {
    heard.push(key);
    if (key === 'x') throw new Error('a mistake');
  });
  await client.put('app:x', 1);
  await client.put('app:y', 1);
  await until('the next change is told', () => heard.includes('y'));
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /a listener .* has thrown: Error: a mistake/);
});
