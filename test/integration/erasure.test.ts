import assert from 'node:assert/strict';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { test } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { Keyring } from '../../src/encoding/codec/keyring.ts';
import { parseTableName } from '../../src/storage/engine/tree/table-name.ts';
import { BlockCursor } from '../../src/storage/lsm/table/block-cursor.ts';
import { parseTableMeta } from '../../src/storage/lsm/table/table-meta.ts';
import { readBlock } from '../../src/storage/lsm/table/table-reader.ts';
import { Cluster, NODES } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { call } from './http-call.ts';
import { keyOfEachPartition } from './partition-keys.ts';

const PARTITIONS = 4;
const ERASED = 'erased.person@example.org';
const KEPT = 'kept.person@example.org';

/** The keys and records of all versions in a table, without compression and shared prefixes. */
function decodeTable(fileNumber: number, bytes: Buffer): Buffer {
  const read = (offset: number, length: number): Uint8Array => new Uint8Array(bytes.subarray(offset, offset + length));
  const meta = parseTableMeta(new Keyring(), fileNumber, bytes.length, read);
  const cursor = new BlockCursor();
  const parts: Buffer[] = [];
  for (let block = 0; block < meta.index.count; block++) {
    const handle = meta.index.handle(block);
    cursor.reset(readBlock(meta, handle, read(handle.offset, handle.sizeBytes)));
    cursor.seekToFirst();
    do {
      const { key, keyStart, keyLength, value, valueStart, valueLength } = cursor;
      parts.push(Buffer.from(key.subarray(keyStart, keyStart + keyLength)));
      parts.push(Buffer.from(value.subarray(valueStart, valueStart + valueLength)));
    } while (cursor.next());
  }
  return Buffer.concat(parts);
}

/** The log and the manifest are not compressed. Their raw bytes also show old records beyond the end of a segment. */
function filesWith(directory: string, text: string): string[] {
  return (readdirSync(directory, { recursive: true }) as string[]).filter((name) => {
    const path = join(directory, name);
    if (!statSync(path).isFile()) return false;
    const bytes = readFileSync(path);
    const table = parseTableName(basename(name));
    return bytes.includes(text) || (table !== null && decodeTable(table, bytes).includes(text));
  });
}

test('Rule compaction-erases-the-log: no file of three nodes has a deleted value after a manual compaction', async (t) => {
  const options = { partitions: PARTITIONS, environment: { CAIRN_HISTORY_WINDOW: '1s' } };
  const cluster = await Cluster.start(temporaryDirectory(t), options);
  afterwards(t, () => cluster.stopAll());
  await cluster.whole();
  const client = new CairnClient({ endpoints: NODES.map((name) => cluster.endpoint(name)) });
  afterwards(t, () => client.close());
  const compact = async (name: string): Promise<unknown> => {
    const { managementPort } = cluster.servers.get(name)!;
    const { status, body } = await call(
      cluster.agent,
      managementPort,
      'POST',
      '/api/v1/compact',
      undefined,
      cluster.host,
    );
    assert.equal(status, 200, body);
    return (JSON.parse(body) as { logErased: unknown }).logErased;
  };
  // A running node may be writing or removing a file. The search then fails and is repeated.
  const search = async (name: string): Promise<string> => {
    let files = '';
    await until(`all files of ${name} are readable`, () => {
      try {
        files = filesWith(cluster.directory(name), ERASED).join();
        return true;
      } catch {
        return false;
      }
    });
    return files;
  };

  await client.createIndex('by-email', { prefix: 'user:', fields: ['email'] });
  const keys = keyOfEachPartition('user:', PARTITIONS);
  await client.put('user:kept', { email: KEPT });
  await client.txn({ success: keys.map((key) => ({ put: key, value: { email: ERASED } })) });
  await until('the index has the value', async () => {
    return (await client.queryPage({ prefix: 'user:', filter: { email: ERASED } })).items.length === keys.length;
  });
  await Promise.all(NODES.map(compact));
  // The value is now in the tables. This transaction puts it into the current segment too.
  await client.txn({ success: keys.map((key) => ({ put: key, value: { email: ERASED, visits: 1 } })) });
  await client.txn({ success: keys.map((key) => ({ delete: key })) });
  for (const name of NODES) {
    await until(`${name} has the value in a segment`, async () => (await search(name)).includes('.log'));
    assert.match(await search(name), /\.sst/);
  }

  // No other write follows, so the compaction itself must advance the history floor.
  for (const name of NODES) {
    await until(`the history of ${name} has passed the delete`, async () => {
      await compact(name);
      return !(await search(name)).includes('.sst');
    });
    const logErased = await compact(name);
    assert.equal(await search(name), '', name);
    assert.equal(logErased, true, name);
  }

  await Promise.all(NODES.map((name) => cluster.stopNode(name, 'SIGKILL')));
  await Promise.all(NODES.map((name) => cluster.startNode(name)));
  await cluster.whole();
  assert.match((await cluster.read('n1', '/api/v1/kv/user:kept')).body, new RegExp(KEPT));
  assert.equal((await cluster.read('n1', `/api/v1/kv/${keys[0]}`)).status, 404);
});
