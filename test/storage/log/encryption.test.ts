import assert from 'node:assert/strict';
import { createDecipheriv, hkdfSync } from 'node:crypto';
import { afterEach, test } from 'node:test';
import { CorruptionError } from '../../../src/base/errors.ts';
import { keyIdText, PLAIN } from '../../../src/base/key-id.ts';
import { MUTATIONS, plantMutations } from '../../../src/base/mutations.ts';
import type { DirectoryKeys } from '../../../src/encoding/codec/keyring.ts';
import { segmentPath } from '../../../src/storage/log/file-names.ts';
import { checksumSeed, finishRecord, recordBodyBytes, recordDurableOffset } from '../../../src/storage/log/format.ts';
import type { Log } from '../../../src/storage/log/log.ts';
import type { LogOptions } from '../../../src/storage/log/log-options.ts';
import { DiskError } from '../../../src/ports/disk.ts';
import { directoryKeys } from '../../encoding/codec/test-keys.ts';
import { DIRECTORY, fillDisk, indexes, KEYS, type Life, readFile, upTo, World, writeFile } from './harness.ts';
import { assertKeysAreKnown, keysOnDisk, MARK } from './keys-on-disk.ts';

const [A, B] = KEYS;
const UNDER_A = directoryKeys(A, B);
const UNDER_B = directoryKeys(B, A);
const IN_PLAIN = directoryKeys('plain', A, B);
const CHANGES = [
  [IN_PLAIN, UNDER_A],
  [UNDER_A, UNDER_B],
  [UNDER_A, IN_PLAIN],
] as const;
const SEGMENT_1 = `${DIRECTORY}/000001.log`;
/** With this payload a plain record fills its sector, and an encrypted one needs a second. */
const SECTOR_PAYLOAD_BYTES = 512 - 48 - 40;

afterEach(() => plantMutations([]));

function appendMarked(log: Log, index: number, length = 100): void {
  const at = log.reserveEntry(1, 1, 1, index, 1000 + index, 1, length);
  assert.ok(at >= 0, log.refusal);
  log.bytes.set(Buffer.alloc(length, MARK), at);
}

/** Each entry in a write of its own. */
async function write(world: World, life: Life, from: number, to: number): Promise<void> {
  for (let index = from; index <= to; index++) {
    await world.settle();
    appendMarked(life.log, index);
    life.log.release(await world.durably(life));
  }
}

/** A killed log whose records all went into one write, so that none states another to be durable. */
async function unstated(count: number, length: number, options: Partial<LogOptions>): Promise<World> {
  const world = new World(1);
  const life = world.start(options);
  await world.settle();
  for (const index of upTo(count)) {
    appendMarked(life.log, index, length);
    life.log.seal();
  }
  await world.durably(life);
  await world.settle();
  life.clock.stop();
  world.kill();
  return world;
}

function assertWhole({ entries }: Life, count: number): void {
  assert.deepEqual(indexes(entries), upTo(count));
  for (const { payload } of entries) assert.ok(Buffer.alloc(payload.length, MARK).equals(payload));
}

async function releaseAll(world: World, { log }: Life): Promise<void> {
  await world.scheduler.run(log.releaseBefore(() => Infinity));
  await world.settle();
}

function files(world: World): Map<string, Uint8Array> {
  return new Map(world.disk.paths().map((path) => [path, readFile(world.disk, path)]));
}

/** Changes a byte of a record, and makes its checksum right again. */
function forge(world: World, { logId }: Log, recordAt: number, offset: number): void {
  const bytes = readFile(world.disk, SEGMENT_1);
  bytes[recordAt + offset]! ^= 1;
  finishRecord(bytes, recordAt, recordDurableOffset(bytes, recordAt), checksumSeed(logId));
  writeFile(world.disk, SEGMENT_1, bytes);
}

function change(from: DirectoryKeys, to: DirectoryKeys): string {
  const name = ({ writingId }: DirectoryKeys): string =>
    writingId === PLAIN ? 'plain' : `key ${keyIdText(writingId)}`;
  return `from ${name(from)} to ${name(to)}`;
}

test('a record is decrypted as FORMAT.md says', async () => {
  const world = await unstated(2, 100, { keys: UNDER_A });
  const file = Buffer.from(readFile(world.disk, SEGMENT_1));
  assert.deepEqual([file.readUInt32LE(48), file.toString('hex', 52, 56)], [3, keyIdText(A.id)]);
  const record = file.subarray(1024, 1024 + 48 + file.readUInt32LE(1024 + 8));
  const key = Buffer.from(hkdfSync('sha256', A.secret, UNDER_A.incarnation, 'cairn log 1', 32));
  const decipher = createDecipheriv('aes-256-gcm', key, record.subarray(52, 64));
  decipher.setAAD(record.subarray(4, 48)).setAuthTag(record.subarray(-16));
  const items = Buffer.concat([decipher.update(record.subarray(64, -16)), decipher.final()]);
  assert.equal(items.readBigUInt64LE(24), 2n);
  assert.deepEqual(items.subarray(40), Buffer.alloc(100, MARK));
  assert.ok(file.subarray(1024 + record.length).every((byte) => byte === 0));
});

test('a log whose first key is `plain` has the same bytes as one without keys', async () => {
  const plain = await unstated(3, 100, { keys: IN_PLAIN });
  assert.deepEqual(files(plain), files(await unstated(3, 100, { keys: directoryKeys('plain') })));
  assert.deepEqual([...readFile(plain.disk, SEGMENT_1).subarray(48, 56)], [2, 0, 0, 0, 0, 0, 0, 0]);
});

test('a write that is larger than the buffer for encrypted records is encrypted too', async () => {
  const options = { keys: UNDER_A, maxEntryBytes: 200_000, ringBytes: 1 << 20, segmentBytes: 1 << 20 };
  const world = await unstated(2, 200_000, options);
  assert.deepEqual(keysOnDisk(world.disk), new Set([A.id]));
  assertWhole(world.start(options), 2);
});

test('Rule nonces-never-repeat: a record that is written again after ENOSPC has a new nonce, and the ring stays plain', async () => {
  const world = new World(1);
  const life = world.start({ keys: UNDER_A });
  await world.settle();
  const nonces: string[] = [];
  world.disk.onOperation = (operation, path) => {
    if (operation !== 'write' || path !== SEGMENT_1) return;
    nonces.push(Buffer.from(readFile(world.disk, path)).toString('hex', 512 + 52, 512 + 64));
    if (nonces.length < 3) throw new DiskError('ENOSPC', 'write', path);
  };
  appendMarked(life.log, 1);
  await world.durably(life);
  assert.equal(new Set(nonces).size, 3);
  assert.ok(Buffer.from(life.log.bytes).includes(Buffer.alloc(100, MARK)));
  world.crash();
  assertWhole(world.start({ keys: UNDER_A }), 1);
});

test('Rule wrong-key-is-not-damage: a start without the key of a segment names it, and changes nothing', async () => {
  const world = await unstated(2, 100, { keys: UNDER_A });
  await world.close(world.start({ keys: UNDER_B }));
  writeFile(world.disk, `${DIRECTORY}/000090.new`, MARK);
  writeFile(world.disk, `${DIRECTORY}/000091.spare`, new Uint8Array(8192).fill(1));
  const before = files(world);
  for (const isRepairable of [false, true]) {
    for (const [keys, expected] of [
      [directoryKeys('plain'), `expected key ${keyIdText(A.id)}, found no key`],
      [directoryKeys(B), `expected key ${keyIdText(A.id)}, found key ${keyIdText(B.id)}`],
      [directoryKeys(A), `expected key ${keyIdText(B.id)}, found key ${keyIdText(A.id)}`],
    ] as const) {
      const refusal = { code: 'configuration', message: new RegExp(expected) };
      assert.throws(() => world.start({ keys, isRepairable }), refusal);
      assert.deepEqual(files(world), before);
    }
  }
  assertWhole(world.start({ keys: UNDER_A }), 2);
});

async function assertWrongTagsAreCorruption(): Promise<void> {
  for (const isRepairable of [false, true]) {
    const world = new World(1);
    const options = { keys: UNDER_A, isRepairable };
    const life = world.start(options);
    await write(world, life, 1, 3);
    life.clock.stop();
    world.kill();
    for (const recordAt of [1536, 1024]) {
      const tagAt = 48 + recordBodyBytes(readFile(world.disk, SEGMENT_1), recordAt) - 16;
      // Number of items, clock bound, key id, nonce, ciphertext and tag.
      for (const offset of [12, 40, 48, 52, 64, tagAt]) {
        forge(world, life.log, recordAt, offset);
        const isRefusal = (error: unknown): boolean =>
          error instanceof CorruptionError && error.message.includes(`000001.log at offset ${recordAt}`);
        assert.throws(() => world.start(options), isRefusal);
        forge(world, life.log, recordAt, offset);
      }
    }
    assertWhole(world.start(options), 3);
  }
}

test('Rule wrong-key-is-not-damage: a wrong tag under a valid checksum is corruption, also in the last record', async () => {
  await assertWrongTagsAreCorruption();
  plantMutations(['log-bad-tag-is-torn']);
  await assert.rejects(assertWrongTagsAreCorruption(), /Missing expected exception/);
});

test('Rule wrong-key-is-not-damage: a wrong tag is corruption also behind a torn record', async () => {
  const world = new World(1);
  const life = world.start({ keys: UNDER_A });
  for (const index of [1, 2]) {
    appendMarked(life.log, index);
    life.log.seal();
  }
  await world.durably(life);
  life.clock.stop();
  world.kill();
  world.disk.flipBit(SEGMENT_1, 512 + 100, 1);
  forge(world, life.log, 1024, 100);
  assert.throws(() => world.start({ keys: UNDER_A }), /offset 1024: expected the AES-GCM tag/);
  forge(world, life.log, 1024, 100);
  assertWhole(world.start({ keys: UNDER_A }), 0);
});

test('the log of another data directory does not decrypt under the same key', async () => {
  const world = await unstated(1, 100, { keys: UNDER_A });
  assert.throws(() => world.start({ keys: { ...UNDER_A, incarnation: 'f'.repeat(32) } }), CorruptionError);
});

async function assertOldBytesEnd(from: DirectoryKeys, to: DirectoryKeys): Promise<void> {
  const world = new World(1);
  const first = world.start({ keys: from });
  await write(world, first, 1, 40);
  await world.scheduler.run(first.log.releaseBefore(() => 15));
  await world.settle();
  first.clock.stop();
  world.crash();

  const life = world.start({ keys: to });
  const { log } = life;
  const [, old] = [...files(world)].filter(([path]) => path.endsWith('.log')).map(([, bytes]) => bytes.length);
  assert.equal(log.oldKeyBytes, 8192 + old!);
  assert.deepEqual([...log.bytesByKey.keys()], [from.writingId, to.writingId]);
  const newest = Buffer.from(readFile(world.disk, segmentPath(DIRECTORY, log.newestSegment)));
  assert.ok(to.writingId === PLAIN || !newest.includes(MARK), 'the new segment has bytes under plain');
  await write(world, life, 41, 60);
  const request = { replicaId: 1, from: 16, to: 60, maxBytes: 1 << 20, termAt: () => 1 };
  const entries = (await world.scheduler.run(log.readEntries(request)))!;
  assert.equal(entries.filter(({ data }) => Buffer.alloc(100, MARK).equals(data)).length, 45);

  await releaseAll(world, life);
  assertKeysAreKnown(log, world.disk, world.prng);
  assert.deepEqual([log.oldKeyBytes, log.keepsOldKeys, [...log.bytesByKey.keys()]], [0, false, [to.writingId]]);
  world.crash();
  assert.deepEqual(keysOnDisk(world.disk), new Set([to.writingId]));
  assert.equal(world.start({ keys: to.writingId === PLAIN ? directoryKeys('plain') : to }).entries.at(-1)?.index, 60);
}

for (const bug of ['log-old-spare-kept', 'log-old-segment-recycled', 'log-copied-in-plain'] as const) {
  test(`the planted bug is found: ${MUTATIONS[bug]}`, async () => {
    plantMutations([bug]);
    await assert.rejects(assertOldBytesEnd(IN_PLAIN, UNDER_A), /bytes under plain/);
  });
}

for (const [from, to] of CHANGES) {
  test(`Rule one-key-for-each-segment: ${change(from, to)}, the old bytes end with the release of the old segments`, async () => {
    await assertOldBytesEnd(from, to);
  });

  for (const isFull of [false, true]) {
    test(`${change(from, to)}, a start copies records that fill their sectors${isFull ? ' into a small segment' : ''}`, async () => {
      const sizes = { segmentBytes: (isFull ? 2048 : 32) * 1024, ringBytes: 64 * 1024 };
      const world = await unstated(10, SECTOR_PAYLOAD_BYTES, { ...sizes, keys: from });
      if (isFull) {
        for (const path of world.disk.paths()) if (path.endsWith('.spare')) world.disk.blocking.remove(path);
        fillDisk(world);
      }
      const life = world.start({ ...sizes, keys: to });
      assert.equal(life.log.recovered.isShortOfSpace, isFull);
      assert.equal(life.log.oldKeyBytes, 512, 'only the header of the old segment is left');
      life.clock.stop();
      world.crash();
      assert.deepEqual(keysOnDisk(world.disk), new Set([to.writingId]));
      assertWhole(world.start({ ...sizes, keys: to }), 10);
    });
  }
}

test('plain records that would fill the new segment with their envelopes stay where they are', async () => {
  const sizes = { ringBytes: 16 * 1024 };
  const world = await unstated(8, SECTOR_PAYLOAD_BYTES, { ...sizes, keys: IN_PLAIN });
  const life = world.start({ ...sizes, keys: UNDER_A });
  assert.equal(life.log.oldKeyBytes, 9 * 512);
  await write(world, life, 9, 9);
  world.crash();
  assertWhole(world.start({ ...sizes, keys: UNDER_A }), 9);
});

test('Rule one-key-for-each-segment: a start removes a spare and a reserve that have records but no header', async () => {
  const world = await unstated(1, 100, { keys: UNDER_A });
  const torn = new Uint8Array(8192);
  torn.set(MARK, 7000);
  for (const name of ['000090.spare', '000091.reserve']) writeFile(world.disk, `${DIRECTORY}/${name}`, torn);
  assertKeysAreKnown(world.start({ keys: UNDER_A }).log, world.disk, world.prng);
});

test('a start keeps spares that have only zeros or its own key', async () => {
  const world = new World(1);
  const life = world.start({ keys: UNDER_A });
  await write(world, life, 1, 40);
  await releaseAll(world, life);
  await world.close(life);
  const { spareCount } = life.log.statistics;
  assert.ok(spareCount >= 2);
  const { log } = world.start({ keys: UNDER_A });
  assert.equal(log.statistics.spareCount, spareCount - 1);
});

test('Rule damaged-is-not-absent: a flipped bit in an encrypted record is damage that the next record describes', async () => {
  // Checksum, length, key id, nonce and ciphertext.
  for (const offset of [0, 8, 48, 52, 64]) {
    const world = new World(1);
    const life = world.start({ keys: UNDER_A, isRepairable: true });
    await write(world, life, 1, 3);
    life.clock.stop();
    world.kill();
    world.disk.flipBit(SEGMENT_1, 1024 + offset, 1);
    assert.throws(() => world.start({ keys: UNDER_B }), /offset 1024: expected a valid record/);
    // The record that tells the loss is copied under each new key.
    for (const keys of [UNDER_B, IN_PLAIN, UNDER_A]) {
      const told: string[] = [];
      const next = world.start(
        { keys, isRepairable: true },
        {
          entry: (_group, _replica, _term, index) => told.push(`entry ${index}`),
          hardState: () => undefined,
          lost: (_replica, _term, index) => told.push(`lost ${index}`),
        },
      );
      assert.deepEqual(told, ['entry 1', 'lost 2', 'entry 3']);
      next.clock.stop();
      world.crash();
    }
  }
});

test('entries behind a wrong tag are not read back', async () => {
  const world = new World(1);
  const life = world.start({ keys: UNDER_A });
  await write(world, life, 1, 3);
  forge(world, life.log, 1024, 130);
  const request = { replicaId: 1, from: 1, to: 3, maxBytes: 1 << 20, termAt: () => 1 };
  assert.equal((await world.scheduler.run(life.log.readEntries(request)))?.length, 1);
});
