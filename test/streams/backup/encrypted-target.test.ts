import assert from 'node:assert/strict';
import { createDecipheriv, hkdfSync, randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { EncryptedTarget, PIECE_BYTES } from '../../../src/streams/backup/encrypted-target.ts';
import { LEASE, MARKER } from '../../../src/streams/backup/format/names.ts';
import { claim, ownerIn, refuseOtherFiles } from '../../../src/streams/backup/ownership.ts';
import { SettingsCopier } from '../../../src/streams/backup/write/settings-copier.ts';
import { keyIdText, PLAIN } from '../../../src/base/key-id.ts';
import { ENVELOPE_BYTES } from '../../../src/encoding/codec/cipher.ts';
import { NodeRandom } from '../../../src/platform/node-random.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import { testKey } from '../../encoding/codec/test-keys.ts';
import { MemoryTarget } from '../../../sim/ports/memory-target.ts';

const KEY = testKey(1);
const OWNER = { clusterId: 'c1', id: 'b1', keyId: KEY.id };
const HEAD = `{"version":2,"encryption":"aes-256-gcm","key":"${keyIdText(KEY.id)}","clusterId":"c1","id":"b1"}\n`;
const NAME = 'settings/0000000000000001.json';
const STORED_PIECE_BYTES = PIECE_BYTES + ENVELOPE_BYTES;

function open(stored = new MemoryTarget(), key = KEY, id = OWNER.id) {
  const turns = { count: 0, nowMs: 0, stepMs: 5 };
  const monotonicMs = (): number => (turns.nowMs += turns.stepMs);
  const defer = (next: () => void): void => void setImmediate(() => (turns.count++, next()));
  const options = { owner: { ...OWNER, id }, key, random: new NodeRandom(), clock: { defer, monotonicMs } as Clock };
  return { target: new EncryptedTarget(stored, options), stored, files: stored.files, turns };
}

test('a file of any length is read as it was written, and a slow piece ends the time slice', async () => {
  for (const length of [0, 1, PIECE_BYTES - 1, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES]) {
    const { target, files, turns } = open();
    const plain = randomBytes(length);
    const pieces = Math.max(1, Math.ceil(length / PIECE_BYTES));
    assert.equal(await target.create(NAME, plain), true);
    assert.equal(files.get(NAME)!.length, HEAD.length + length + pieces * ENVELOPE_BYTES);
    assert.ok(plain.equals((await target.read(NAME))!));
    assert.equal(turns.count, 2 * (pieces - 1));
  }
});

test('fast pieces share one turn of the loop', async () => {
  const { target, turns } = open();
  turns.stepMs = 0.1;
  await target.write(NAME, randomBytes(8 * PIECE_BYTES));
  await target.read(NAME);
  assert.equal(turns.count, 0);
});

test('a file is what FORMAT.md says, and the marker and the lease stay plain', async () => {
  const { target, files } = open();
  await claim(target, OWNER);
  await target.write(LEASE, Buffer.from('{}'));
  await target.write(NAME, Buffer.concat([Buffer.alloc(262_144), Buffer.from('second piece')]));
  const [marker, lease, file] = [MARKER, LEASE, NAME].map((name) => Buffer.from(files.get(name)!));
  assert.deepEqual([`${marker!.toString()}\n`, lease!.toString()], [HEAD, '{}']);
  assert.equal(file!.toString('utf8', 0, HEAD.length), HEAD);
  const envelope = file!.subarray(HEAD.length + 262_176);
  const key = Buffer.from(hkdfSync('sha256', KEY.secret, 'b1', `cairn backup ${NAME}`, 32));
  const decipher = createDecipheriv('aes-256-gcm', key, envelope.subarray(4, 16));
  decipher.setAAD(Buffer.from('0000000100000002', 'hex')).setAuthTag(envelope.subarray(-16));
  assert.equal(`${decipher.update(envelope.subarray(16, -16)).toString()}${decipher.final('utf8')}`, 'second piece');
  assert.deepEqual(ownerIn(file!.subarray(0, HEAD.length)), OWNER);
});

test('a file that was changed, cut, reordered, renamed or replaced is corrupt', async () => {
  const { target, files } = open();
  const plain = randomBytes(2 * PIECE_BYTES + 100);
  await target.write(NAME, plain);
  const file = Buffer.from(files.get(NAME)!);
  const [head, second, third] = [0, 1, 2].map((i) => HEAD.length + i * STORED_PIECE_BYTES) as [number, number, number];
  const flipped = (at: number): Buffer => Buffer.from(file).fill(file[at]! ^ 1, at, at + 1);
  const writtenBy = async (other: ReturnType<typeof open>, name = NAME): Promise<Uint8Array> => {
    await other.target.write(name, plain);
    return other.files.get(name)!;
  };
  for (const bytes of [
    ...[0, 50, head, head + 5, head + 100, file.length - 1].map(flipped),
    ...[0, 10, head, second, third, third + 5, file.length - 1].map((end) => file.subarray(0, end)),
    Buffer.concat([
      file.subarray(0, head),
      file.subarray(second, third),
      file.subarray(head, second),
      file.subarray(third),
    ]),
    Buffer.concat([file, Buffer.alloc(1)]),
    plain,
    await writtenBy(open(), 'settings/0000000000000002.json'),
    await writtenBy(open(undefined, testKey(2))),
    await writtenBy(open(undefined, KEY, 'b2')),
  ]) {
    files.set(NAME, bytes);
    await assert.rejects(target.read(NAME), {
      code: 'corruption',
      message: new RegExp(`^damaged data in ${NAME}: expected`),
    });
  }
});

test('a target keeps its key, also when it has lost its marker', async () => {
  for (const [first, second] of [
    [KEY.id, PLAIN],
    [KEY.id, testKey(2).id],
    [PLAIN, KEY.id],
  ] as const) {
    const { target, stored, files } = open();
    const [own, other] = [first, second].map((keyId) => ({ ...OWNER, keyId }));
    const refusal = {
      code: 'backup_refused',
      message: new RegExp(`cannot change; continue with --key ${keyIdText(first)}`),
    };
    await refuseOtherFiles(stored, other!);
    await claim(stored, own!);
    await claim(stored, own!);
    await assert.rejects(claim(stored, other!), refusal);
    await (first === PLAIN ? stored : target).write(NAME, Buffer.from('{}'));
    files.delete(MARKER);
    await refuseOtherFiles(stored, own!);
    await assert.rejects(refuseOtherFiles(stored, other!), refusal);
  }
});

test('a marker of version 2 without a usable key is not taken for a plain one', () => {
  for (const change of [{ key: undefined }, { key: 'plain' }, { key: 'x' }, { encryption: 'rot13' }, { version: 3 }]) {
    const marker = Buffer.from(JSON.stringify({ ...(JSON.parse(HEAD) as object), ...change }));
    assert.throws(() => ownerIn(marker), { code: 'backup_refused' });
  }
});

test('a damaged settings file is followed by a new one', async () => {
  const { target, files } = open();
  files.set(NAME, Buffer.from('damaged'));
  const copier = new SettingsCopier(target, () => ({ text: '{}', revision: 2 }));
  copier.note();
  await copier.copy();
  assert.deepEqual(await target.read('settings/0000000000000002.json'), Buffer.from('{}'));
});
