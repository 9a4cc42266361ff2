import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyIdText, parseKeyId, PLAIN } from '../../../src/base/key-id.ts';
import { Prng } from '../../../sim/prng.ts';
import { ENVELOPE_BYTES } from '../../../src/encoding/codec/cipher.ts';
import { keyLine, MAX_KEYS, parseKeys } from '../../../src/encoding/codec/encryption-keys.ts';
import { Keyring } from '../../../src/encoding/codec/keyring.ts';
import { directoryKeys, testKey } from './test-keys.ts';

const [a, b] = [testKey(1), testKey(2)];
const PLACE = Buffer.from('place');

function encrypted(plain: Uint8Array, random = new Prng(1), place = PLACE): Uint8Array {
  const envelope = new Uint8Array(plain.length + ENVELOPE_BYTES);
  new Keyring(directoryKeys(a)).forWriting('table', 7)!.encrypt(plain, place, random, envelope);
  return envelope;
}

test('the first line of a text of keys writes, and all read', () => {
  assert.deepEqual(parseKeys(`# ours\n\n ${keyLine(b)} # new\r\n${keyLine(a)}\n${keyLine(b)}`, 'keys'), {
    writingId: b.id,
    keys: [b, a],
  });
  assert.deepEqual(parseKeys(`plain\n${keyLine(a)}\n`, 'keys'), { writingId: PLAIN, keys: [a] });
});

test('a text of keys with a mistake is refused with its line, which is not quoted', () => {
  const line = keyLine(a);
  const many = Array.from({ length: MAX_KEYS + 1 }, (_, i) => keyLine(testKey(i))).join('\n');
  for (const [text, problem] of [
    ['\n', /there is no encryption key/],
    [`plain\n${line.slice(0, -1)}`, /^keys: line 2: .* 42 characters/],
    [`${line.slice(0, -1)}B`, /a wrong character$/],
    [line.slice(10), /does not begin with/],
    [many, /more than 64 encryption keys/],
  ] as const) {
    assert.throws(
      () => parseKeys(text, 'keys'),
      ({ message }: Error) => problem.test(message) && !message.includes(line.slice(12, 20)),
    );
  }
});

test('the name of a key id is read back', () => {
  for (const id of [PLAIN, 1, a.id, 0xffff_ffff]) assert.equal(parseKeyId(keyIdText(id)), id);
  for (const name of ['', '00000000', '3fa94c2', '3fa94c21a']) assert.equal(parseKeyId(name), null);
});

test('an envelope opens only unchanged, in its own file and place', () => {
  const plain = new Uint8Array(Buffer.from('a value of a user'));
  const envelope = encrypted(plain);
  const keyring = new Keyring(directoryKeys(b, a));
  const cipher = keyring.forReading('table', 7, a.id);
  assert.deepEqual(cipher.decrypt(envelope, PLACE, 'here'), plain);
  const elsewhere = new Keyring({ ...directoryKeys(a), incarnation: 'f'.repeat(32) });
  const attempts = [
    () => cipher.decrypt(envelope, Buffer.from('other'), 'here'),
    () => cipher.decrypt(envelope.subarray(0, ENVELOPE_BYTES - 1), PLACE, 'here'),
    () => keyring.forReading('table', 8, a.id).decrypt(envelope, PLACE, 'here'),
    () => keyring.forReading('log', 7, a.id).decrypt(envelope, PLACE, 'here'),
    () => elsewhere.forReading('table', 7, a.id).decrypt(envelope, PLACE, 'here'),
    ...Array.from(envelope, (byte, i) => () => cipher.decrypt(envelope.with(i, byte ^ 1), PLACE, 'here')),
  ];
  for (const attempt of attempts) assert.throws(attempt, { code: 'corruption' });
});

test('the same text at the same place gets another nonce (rule nonces-never-repeat)', () => {
  const random = new Prng(1);
  const [first, second] = [0, 1].map(() => encrypted(new Uint8Array(9), random).subarray(4, 16));
  assert.notDeepEqual(first, second);
});

test('clones that draw the same random bytes share a nonce only for equal envelopes (rule nonces-never-repeat)', () => {
  const ofClone = (place: string, text: string): Buffer =>
    Buffer.from(encrypted(Buffer.from(text), new Prng(1), Buffer.from(place)));
  assert.deepEqual(ofClone('a', 'bc'), ofClone('a', 'bc'));
  const envelopes = [ofClone('a', 'bc'), ofClone('a', 'bd'), ofClone('b', 'bc'), ofClone('ab', 'c')];
  assert.equal(new Set(envelopes.map((envelope) => envelope.toString('hex', 4, 16))).size, envelopes.length);
});

test('a file of a missing key names the ids (rule wrong-key-is-not-damage)', () => {
  assert.throws(() => new Keyring(directoryKeys(b)).forReading('table', 7, a.id), {
    code: 'configuration',
    message: new RegExp(`^table 7 is encrypted: expected key ${keyIdText(a.id)}, found key ${keyIdText(b.id)};`),
  });
});
