import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tryBatch } from '../../src/client/bulk.ts';
import { CairnClient } from '../../src/client/index.ts';
import { afterwards, SEVERAL_PARTITIONS, SMALL, temporaryDirectory, TIMEOUT_MS, until } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';

/** They fill more than one memtable, and are more than the main thread reads itself. */
const KEYS = Array.from({ length: 6000 }, (_, i) => `item:${10_000 + i}`);
const VALUE = 'v'.repeat(150);

test("a node's worker threads count, export and query keys from tables and memtables", async (t) => {
  const node = await startInProcess(temporaryDirectory(t), [...SMALL, ...SEVERAL_PARTITIONS]);
  afterwards(t, () => node.stop());
  const client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`], deadlineMs: TIMEOUT_MS });
  afterwards(t, () => client.close());
  for (let i = 0; i < KEYS.length; i += 1000) {
    const puts = KEYS.slice(i, i + 1000).map((key) => ({ put: key, value: VALUE }));
    // While a small memtable waits for its flush, some partitions refuse their part.
    await until('a batch is written', async () =>
      (await tryBatch(client, puts)).every(({ error }) => error === undefined),
    );
  }
  const get = async (port: number, path: string): Promise<string> =>
    (await fetch(`http://127.0.0.1:${port}${path}`)).text();
  const keysOfWorkers = async (): Promise<number> =>
    Number(/^cairn_scan_keys_total\{thread="worker"\} (\d+)/m.exec(await get(node.managementPort, '/metrics'))![1]);

  // The main thread steps in for a worker that is still starting.
  await until('a worker has counted', async () => {
    assert.equal((await client.count({ prefix: 'item:' })).count, KEYS.length);
    return (await keysOfWorkers()) > 0;
  });
  const counted = await keysOfWorkers();
  await until('a worker has exported', async () => {
    const text = await get(node.httpPort, '/api/v1/kv/range?prefix=item:&download=true');
    const lines = KEYS.map((key) => `{"key":"${key}","value":"${VALUE}"}\n`).join('');
    assert.equal(text.replaceAll(/,"revision":\d+/g, ''), `${lines}{"done":true,"count":${KEYS.length}}\n`);
    return (await keysOfWorkers()) > counted;
  });
  const exported = await keysOfWorkers();
  await until('a worker has filtered, sorted and aggregated', async () => {
    const selection = { prefix: 'item:', filter: { '': VALUE }, timeout: TIMEOUT_MS / 1000 };
    const { groups } = await client.aggregate(selection);
    assert.equal(groups[0]!.count, KEYS.length);
    const last: unknown[] = [];
    for await (const { key } of client.query({ ...selection, sort: ['-'], limit: 3 })) last.push(key);
    assert.deepEqual(last, KEYS.slice(-3).reverse());
    return (await keysOfWorkers()) > exported;
  });
});
