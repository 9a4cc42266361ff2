import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PLAIN, type KeyId } from '../../../src/base/key-id.ts';
import type { DirectoryKeys } from '../../../src/encoding/codec/keyring.ts';
import type { EngineOptions } from '../../../src/storage/engine/engine-options.ts';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import { SyncBlockSource } from '../../../src/storage/engine/jobs/sync-block-source.ts';
import { prefixRange } from '../../../src/base/key-ranges.ts';
import { attachSharedScan } from '../../../src/storage/engine/shared-scan.ts';
import { parseTableName } from '../../../src/storage/engine/tree/table-name.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { parseFooter } from '../../../src/storage/lsm/table/footer.ts';
import { FOOTER_BYTES } from '../../../src/storage/lsm/table/format.ts';
import { readFileSync } from '../../../src/ports/file-io.ts';
import { directoryKeys, testKey } from '../../encoding/codec/test-keys.ts';
import type { SimDisk } from '../../../sim/ports/sim-disk.ts';
import { bytesOf, newDisk, openHarness, putRecord, readAt, write, type Harness } from './engine-harness.ts';
import { InlineBlockReader } from './inline-block-reader.ts';
import { addChunks, readChunks, stateOf } from './snapshot/transfer-harness.ts';

const OLD = testKey(1);
const NEW = testKey(2);
const NAMES = Array.from({ length: 60 }, (_, i) => `secret-${100 + i}`);

function open(disk: SimDisk, keys: DirectoryKeys, options: Partial<EngineOptions> = {}): Promise<Harness> {
  return openHarness(disk, {
    keys,
    automaticCompaction: false,
    table: { blockSizeBytes: 128, compress: false },
    ...options,
  });
}

async function flushNames(engine: Engine, replicaId: number, names: readonly string[]): Promise<void> {
  for (const name of names) write(engine, replicaId, bytesOf(name), 5, putRecord(`${name}!`));
  await engine.flush();
}

async function expectNames(engine: Engine, replicaId: number): Promise<void> {
  for (const name of NAMES) {
    assert.deepEqual((await readAt(engine, replicaId, bytesOf(name), LATEST))?.record, putRecord(`${name}!`));
  }
}

/** The key of each table file, oldest first. Fails if an encrypted one shows a name, or a plain one does not. */
function keysOfTables(disk: SimDisk): KeyId[] {
  return disk
    .paths()
    .toSorted()
    .flatMap((path) => {
      const fileNumber = parseTableName(path.slice(path.lastIndexOf('/') + 1));
      if (fileNumber === null) return [];
      const bytes = readFileSync(disk.blocking, path);
      const { keyId } = parseFooter(fileNumber, bytes.length, bytes.subarray(-FOOTER_BYTES));
      assert.equal(Buffer.from(bytes).includes('secret'), keyId === PLAIN, path);
      return [keyId];
    });
}

/** A third of the names each in a plain table, one under OLD and one under NEW. */
async function mixedTables(): Promise<{ disk: SimDisk; replicaId: number }> {
  const disk = newDisk();
  let replicaId = 0;
  for (const [part, keys] of [directoryKeys('plain'), directoryKeys(OLD), directoryKeys(NEW, OLD)].entries()) {
    const { engine } = await open(disk, keys);
    if (part === 0) replicaId = await engine.replicas.create(1);
    await flushNames(
      engine,
      replicaId,
      NAMES.filter((_, i) => i % 3 === part),
    );
    await engine.close();
  }
  return { disk, replicaId };
}

test('a flush writes under the first key, and the main thread reads tables under every key', async () => {
  const { disk, replicaId } = await mixedTables();
  assert.deepEqual(keysOfTables(disk), [PLAIN, OLD.id, NEW.id]);
  const { engine } = await open(disk, directoryKeys(NEW, OLD));
  await expectNames(engine, replicaId);
  await engine.close();
});

test('the block reader decrypts and searches blocks without help from the main thread', async () => {
  const { disk, replicaId } = await mixedTables();
  for (const blockCacheSizeBytes of [1, 1 << 20]) {
    const thread = new InlineBlockReader(disk.blocking);
    const { engine } = await open(disk, directoryKeys(NEW, OLD), { blockReaderThread: thread, blockCacheSizeBytes });
    const before = disk.operationCount('read');
    await expectNames(engine, replicaId);
    await new Promise(setImmediate);
    assert.ok(thread.answered > 0);
    assert.equal(disk.operationCount('read') - before, thread.answered, 'no block is read again');
    await engine.close();
  }
});

test('another thread scans tables under every key', async () => {
  const { disk, replicaId } = await mixedTables();
  const { engine } = await open(disk, directoryKeys(NEW, OLD));
  const spaces = [spaceOf(replicaId, USER_DATA)];
  const shared = engine.shareMorsel({ spaces, startKey: new Uint8Array(0), endKey: null, at: LATEST }, 1 << 20);
  for (const roomBytes of [0, 1 << 16]) {
    const scan = structuredClone(shared.scan);
    const source = new SyncBlockSource(disk.blocking, scan.keys, new Uint8Array(roomBytes));
    const row = attachSharedScan(source, scan)(spaces);
    const found: string[] = [];
    for (row.seekToFirst(); row.valid; row.next()) {
      found.push(Buffer.from(row.key.subarray(row.keyStart, row.keyStart + row.keyLength)).toString());
    }
    source.close();
    assert.deepEqual(found, NAMES);
  }
  shared.release();
  await engine.close();
});

test('a compaction reads tables under every key, and writes under the first', async () => {
  for (const keys of [directoryKeys(NEW, OLD), directoryKeys('plain', NEW, OLD)]) {
    const { disk, replicaId } = await mixedTables();
    const { engine, errors } = await open(disk, keys);
    await engine.compact();
    await expectNames(engine, replicaId);
    await engine.close();
    assert.deepEqual(keysOfTables(disk), [keys.writingId]);
    assert.deepEqual(errors, []);
  }
});

test('encrypted tables have larger blocks, and plain ones keep theirs on a node with keys', async () => {
  for (const [keys, blocks] of [
    [directoryKeys('plain', OLD), 12],
    [directoryKeys(OLD), 8],
  ] as const) {
    const { engine } = await open(newDisk(), keys, { table: {}, memtableSizeBytes: 1 << 20 });
    const replicaId = await engine.replicas.create(1);
    for (const name of NAMES.slice(0, 48)) write(engine, replicaId, bytesOf(name), 5, putRecord('x'.repeat(1024)));
    await engine.flush();
    const spaces = [spaceOf(replicaId, USER_DATA)];
    const { scan, release } = engine.shareMorsel({ spaces, ...prefixRange(''), at: LATEST }, 1 << 20);
    assert.equal(scan.tables.flat()[0]?.properties.blockCount, blocks);
    release();
    await engine.close();
  }
});

test('the receiver of a snapshot builds tables under its own key', async () => {
  const { disk, replicaId } = await mixedTables();
  const sender = await open(disk, directoryKeys(NEW, OLD));
  const own = testKey(3);
  const receiver = await open(newDisk(), directoryKeys(own));
  const importer = await receiver.engine.replicas.beginImport({});
  await addChunks(
    importer,
    await readChunks(sender.engine.replicas.openSnapshot({ replicaId, floor: 0, revision: 5 })),
  );
  await importer.finish(stateOf(1, importer, 5), { floor: 0 });
  await expectNames(receiver.engine, importer.replicaId);
  assert.deepEqual(keysOfTables(receiver.disk), [own.id]);
  await sender.engine.close();
  await receiver.engine.close();
});

test('Rule wrong-key-is-not-damage: an engine that lacks the key of a table does not open, and keeps the table', async () => {
  const { disk, replicaId } = await mixedTables();
  await assert.rejects(open(disk, directoryKeys(NEW)), { code: 'configuration', message: /table \d+ is encrypted/ });
  const { engine } = await open(disk, directoryKeys(NEW, OLD));
  await expectNames(engine, replicaId);
  await engine.close();
});

test('a full compaction skips the tables that a key rotation replaces meanwhile', async () => {
  const disk = newDisk();
  const before = await open(disk, directoryKeys(OLD), { targetTableSizeBytes: 400 });
  const replicaId = await before.engine.replicas.create(1);
  await flushNames(before.engine, replicaId, NAMES);
  await before.engine.compact();
  await before.engine.close();

  const { engine, errors } = await open(disk, directoryKeys(NEW, OLD));
  await Promise.all([engine.compact(), engine.keyRewrite.run()]);
  assert.deepEqual(errors, []);
  await expectNames(engine, replicaId);
  await engine.close();
});
