import assert from 'node:assert/strict';
import test from 'node:test';
import { Argon2Passwords } from '../../../src/platform/secrets/argon2-passwords.ts';

/** The library of the releases up to 0.12.0 made these hashes. The last has other settings, as an imported hash may. */
const STORED = Object.entries({
  'pä\0ss 😀': '$argon2id$v=19$m=19456,t=2,p=1$K3GK2tqcdokQVNonVIoG/A$eQXR9xkQXaj2khFVc6azmdkgTdBAhqjqWNtyu9b98Fc',
  'a\ud83d': '$argon2id$v=19$m=19456,t=2,p=1$jm1sWg7E4ApjQRfcBSI0Hw$p2ik8KKyvJah/vHMpZXykAhx+lQApHADKeNhsqwkE8Q',
  pw:
    '$argon2id$v=19$m=65,t=3,p=1$BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBw$' +
    'Q+it/t6WHUimbecgBtcWHOuHV15m2MoDQ5dC1YEeX2k0W8rTNTTu/J42JAF107u03xz+L6uD8VzXbbZvxKnkHw',
});
const passwords = new Argon2Passwords();

test('the hashes that earlier releases have stored fit their passwords', async () => {
  for (const [password, hash] of STORED) assert.equal(await passwords.verify(hash, password), true, hash);
});

test('a new hash has the form that earlier releases read, and fits only its password', async () => {
  const hash = await passwords.hash('correct horse');
  assert.match(hash, /^\$argon2id\$v=19\$m=19456,t=2,p=1\$[A-Za-z\d+/]{22}\$[A-Za-z\d+/]{43}$/);
  assert.equal(await passwords.verify(hash, 'correct horse'), true);
  assert.equal(await passwords.verify(hash, 'correct house'), false);
});

test('no password fits the empty hash', async () => {
  assert.equal(await passwords.verify('', ''), false);
});

test('Node.js 26.0 computes the same hashes in a worker', async (t) => {
  const { node } = process.versions;
  Object.defineProperty(process.versions, 'node', { value: '26.0.0' });
  t.after(() => Object.defineProperty(process.versions, 'node', { value: node }));
  let workers = 0;
  process.on('worker', () => workers++);
  const [password, hash] = STORED.at(-1)!;
  assert.deepEqual([await passwords.verify(hash, password), await passwords.verify(hash, 'other')], [true, false]);
  assert.equal(workers, 2);
});
