import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { deletion, folderOf, MemoryBackup, put } from '../streams/backup/backup-fixture.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { runCli } from './run-cli.ts';

test('a backup is verified in a node of its own, which is gone afterwards, also after an error', async (t) => {
  const directory = temporaryDirectory(t);
  const before = process.env['TMPDIR'];
  process.env['TMPDIR'] = directory;
  t.after(() => {
    if (before === undefined) delete process.env['TMPDIR'];
    else process.env['TMPDIR'] = before;
  });
  const backup = new MemoryBackup()
    .base(10, [put('a', '1', 5), put('b', '{"n": 12345678901234567890}', 6)])
    .changes(10, 20, put('c', '"é"', 11), deletion('a', 12), put('large', `"${'x'.repeat((16 << 20) - 2)}"`, 13));
  const whole = await runCli(['backup', 'verify', folderOf(t, backup)]);
  assert.equal(whole.code, 0, whole.err);
  assert.match(whole.out, /^\{"verified":true,"count":3,"checksum":"[0-9a-f]{24}","revision":20\}\n$/);
  const earlier = await runCli(['backup', 'verify', folderOf(t, backup), '--to', '11']);
  assert.match(earlier.out, /"count":3,/);
  backup.lines('base/0000000000000010/000001.ndjson.gz', [put('a', '1', 5)]);
  const damaged = await runCli(['backup', 'verify', folderOf(t, backup)]);
  assert.deepEqual([damaged.code, damaged.out], [1, '']);
  assert.match(damaged.err, /000001\.ndjson\.gz: expected 2 keys in all parts, found 1/);
  const left = readdirSync(directory).filter((name) => name.startsWith('cairn-playground'));
  assert.deepEqual(left, []);
});

test('a backup with a gap or with damaged settings fails its verification', async (t) => {
  const backup = new MemoryBackup().base(10, []).changes(10, 20).changes(30, 40);
  const gap = await runCli(['backup', 'verify', folderOf(t, backup)]);
  assert.notEqual(gap.code, 0);
  assert.match(gap.err, /some are missing.* --to 20\n/);
  await backup.changes(20, 30).write('settings/0000000000000010.json', Buffer.from('{"users":['));
  const damaged = await runCli(['backup', 'verify', folderOf(t, backup)]);
  assert.notEqual(damaged.code, 0);
  assert.match(damaged.err, /settings\/0000000000000010\.json/);
});
