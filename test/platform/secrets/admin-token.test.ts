import assert from 'node:assert/strict';
import fs, { readFileSync, utimesSync } from 'node:fs';
import { test } from 'node:test';
import { AdminToken } from '../../../src/platform/secrets/admin-token.ts';
import { temporaryDirectory } from '../../integration/data-directory.ts';

test('the token of a reset ends after an hour on a node with encryption, and only there', (t) => {
  const dataDir = temporaryDirectory(t);
  const file = AdminToken.reset(dataDir);
  const text = readFileSync(file, 'utf8').trim();
  const kindAtAge = (minutes: number, isEncrypted: boolean): string | null => {
    const written = new Date(Date.now() - minutes * 60_000);
    utimesSync(file, written, written);
    const token = new AdminToken(dataDir, isEncrypted);
    token.open(true);
    return token.kindOf(text);
  };
  assert.equal(kindAtAge(30, true), 'reset');
  assert.equal(kindAtAge(61, false), 'reset');
  assert.throws(() => kindAtAge(61, true), { code: 'unauthenticated', message: /expires after an hour/ });
});

for (const code of ['ENOSPC', 'EDQUOT']) {
  test(`${code} does not prevent the start, and the next start writes the token`, (t) => {
    const dataDir = temporaryDirectory(t);
    const warn = t.mock.fn();
    const write = t.mock.method(fs, 'writeFileSync', () => {
      throw Object.assign(new Error('the disk is full'), { code });
    });
    new AdminToken(dataDir).open(false, { warn });
    write.mock.restore();
    assert.equal(warn.mock.callCount(), 1);
    const token = new AdminToken(dataDir);
    token.open(false);
    assert.equal(token.kindOf(readFileSync(`${dataDir}/admin-token`, 'utf8').trim()), 'first');
  });
}

test('the token of a reset ends although the clock was set back', (t) => {
  const dataDir = temporaryDirectory(t);
  const file = AdminToken.reset(dataDir);
  const written = new Date(Date.now() + 8 * 3_600_000);
  utimesSync(file, written, written);
  const token = new AdminToken(dataDir, true);
  token.open(true);
  const laterMs = performance.now() + 61 * 60_000;
  t.mock.method(performance, 'now', () => laterMs);
  assert.throws(() => token.kindOf(readFileSync(file, 'utf8').trim()), { code: 'unauthenticated' });
});
