import assert from 'node:assert/strict';
import { createDecipheriv, hkdfSync } from 'node:crypto';
import { test } from 'node:test';
import { CorruptionError } from '../../../src/base/errors.ts';
import { Prng } from '../../../sim/prng.ts';
import { crc32c } from '../../../src/encoding/codec/crc32c.ts';
import type { DirectoryKeys } from '../../../src/encoding/codec/keyring.ts';
import { Manifest } from '../../../src/storage/engine/manifest/manifest.ts';
import { ManifestKeys } from '../../../src/storage/engine/manifest/manifest-keys.ts';
import { encodeEdit } from '../../../src/storage/lsm/version/edit-codec.ts';
import { applyEdit, type Version } from '../../../src/storage/lsm/version/version.ts';
import { readFileSync, writeNewFileSync } from '../../../src/ports/file-io.ts';
import { directoryKeys, testKey } from '../../encoding/codec/test-keys.ts';
import { SimDisk } from '../../../sim/ports/sim-disk.ts';
import { SimRandom } from '../../../sim/ports/sim-random.ts';

const [A, B] = [testKey(1), testKey(2)];
const MARK = 'a key of a user';
const EDIT = { pointers: [{ level: 1, row: new TextEncoder().encode(MARK) }] };
const FIRST = '/data/MANIFEST-000001';
const SECOND_RECORD = 3 * 4096;
const random = new SimRandom(1);

function open(disk: SimDisk, keys: DirectoryKeys): ReturnType<typeof Manifest.open> {
  return Manifest.open(disk, '/data', new ManifestKeys(keys, random));
}

async function written(keys: DirectoryKeys): Promise<{ disk: SimDisk; version: Version }> {
  const disk = new SimDisk({ prng: new Prng(1) });
  disk.blocking.makeDirectory('/data');
  disk.blocking.syncDirectory('/');
  const { manifest, version: empty } = await open(disk, keys);
  const version = applyEdit(empty, EDIT);
  await manifest.append(EDIT, version);
  await manifest.close();
  return { disk, version };
}

function showsMark(disk: SimDisk): boolean {
  return disk.paths().some((path) => Buffer.from(readFileSync(disk.blocking, path)).includes(MARK));
}

function placeOfSecondRecord(length: number): Buffer {
  const place = Buffer.alloc(20);
  place.writeBigUInt64LE(1n, 0);
  place.writeBigUInt64LE(BigInt(SECOND_RECORD), 8);
  place.writeUInt32LE(length, 16);
  return place;
}

test('an edit is encrypted as FORMAT.md says', async () => {
  const keys = directoryKeys(A);
  const { disk } = await written(keys);
  assert.ok(!showsMark(disk));
  const file = Buffer.from(readFileSync(disk.blocking, FIRST));
  assert.equal(file.readUInt32LE(8), 2);
  const body = file.subarray(SECOND_RECORD + 8).subarray(0, file.readUInt32LE(SECOND_RECORD));
  assert.equal(body.readUInt32BE(0), A.id);
  const key = Buffer.from(hkdfSync('sha256', A.secret, keys.incarnation, 'cairn manifest 1', 32));
  const decipher = createDecipheriv('aes-256-gcm', key, body.subarray(4, 16));
  decipher.setAAD(placeOfSecondRecord(body.length)).setAuthTag(body.subarray(-16));
  const edit = Buffer.concat([decipher.update(body.subarray(16, -16)), decipher.final()]);
  assert.deepEqual(edit, Buffer.from(encodeEdit(EDIT)));
});

test('a start rewrites the manifest if the first key is another one, and only then', async () => {
  const { disk, version } = await written(directoryKeys('plain'));
  const starts = [
    [directoryKeys('plain', A), 1, true],
    [directoryKeys(A), 2, false],
    [directoryKeys(A, B), 2, false],
    [directoryKeys(B, A), 3, false],
    [directoryKeys('plain', B), 4, true],
  ] as const;
  for (const [keys, number, isPlain] of starts) {
    const opened = await open(disk, keys);
    await opened.manifest.close();
    assert.deepEqual(opened.version, version);
    assert.deepEqual(disk.paths(), ['/data/CURRENT', `/data/MANIFEST-00000${number}`]);
    assert.equal(showsMark(disk), isPlain);
  }
});

test('on a full disk the old manifest stays in use, until an append finds space for a new one', async () => {
  const { disk, version } = await written(directoryKeys('plain'));
  disk.capacityBytes = disk.usedBytes + 4096;
  const { manifest } = await open(disk, directoryKeys(A));
  assert.ok(manifest.oldKeyBytes > 0);
  assert.deepEqual(disk.paths(), ['/data/CURRENT', FIRST]);
  disk.capacityBytes = Infinity;
  await manifest.append({}, version);
  await manifest.close();
  assert.equal(manifest.oldKeyBytes, 0);
  assert.ok(!showsMark(disk));
  assert.deepEqual((await open(disk, directoryKeys(A))).version, version);
});

test('Rule wrong-key-is-not-damage: a missing key is no corruption, and a wrong tag is no torn tail', async () => {
  const { disk } = await written(directoryKeys(A));
  await assert.rejects(open(disk, directoryKeys(B)), { code: 'configuration' });
  const file = Buffer.from(readFileSync(disk.blocking, FIRST));
  const body = file.subarray(SECOND_RECORD + 8).subarray(0, file.readUInt32LE(SECOND_RECORD));
  body[20]! ^= 1;
  file.writeUInt32LE(crc32c(body, crc32c(placeOfSecondRecord(body.length))), SECOND_RECORD + 4);
  // Without the newest slot the record lies behind the durable end.
  file.fill(0, 4096, 8192);
  disk.blocking.remove(FIRST);
  writeNewFileSync(disk.blocking, FIRST, file);
  await assert.rejects(open(disk, directoryKeys(A)), CorruptionError);
});
