import assert from 'node:assert/strict';
import test from 'node:test';
import { continuationOf, findInterruption } from '../../../src/streams/backup/write/interrupted-full-backup.ts';
import { partName, type FullBackup } from '../../../src/streams/backup/format/names.ts';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import { compressor, MemoryBackup, put } from './backup-fixture.ts';

test('a full backup goes on behind its last key, but only with what is newer than its parts', async () => {
  const target = new MemoryBackup();
  const name = partName({ begun: 20, revision: 20 }, 1);
  target.lines(name, [put('a', '1', 5), put('b', '1', 19)]);
  const found = await findInterruption({ target, compressor }, 21, 20);
  assert.deepEqual(found, { begun: 20, parts: [name], lastKey: Buffer.from('b') });
  assert.equal(await findInterruption({ target, compressor }, 21, 21), null);
  assert.equal(await findInterruption({ target, compressor }, 20, 0), null);
  assert.equal(await findInterruption({ target, compressor }, 19, 0), null);
});

test('a new leader copies what the changes lack before the last full backup, if the nodes may still have it', () => {
  const day = 24 * 3_600_000 * REVISIONS_PER_MS;
  const base = (revision: number): FullBackup => ({
    begun: revision,
    revision,
    isComplete: true,
    parts: [],
    lists: [],
  });
  const changes = [{ name: '', from: 10, to: 50, bytes: 1 }];
  const from = (newest: number, lostAt = -1): number | undefined =>
    continuationOf([base(10), base(newest)], changes, lostAt)?.from;
  assert.equal(from(40), 50);
  assert.equal(from(100), 50);
  assert.equal(from(100, 50), 100);
  assert.equal(from(100, 100), undefined);
  assert.equal(from(50 + day), 50 + day);
});
