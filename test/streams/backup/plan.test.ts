import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withKeptOptions, type BackupOptions } from '../../../src/streams/backup/plan.ts';
import type { TargetSettings } from '../../../src/ports/backup-target.ts';

const endpoint = 'http://store.example';

function optionsWith(settings: TargetSettings): BackupOptions {
  return { address: 's3://bucket', settings, keep: '1d', baseEveryMs: 1000 };
}

test('a start replaces credentials and server-side encryption as a whole, and keeps them only in their bucket', () => {
  const [sse, keys] = [
    { sse: 'aws:kms', sseKmsKeyId: 'k' },
    { accessKeyId: 'a', secretAccessKey: 'b' },
  ];
  const stored = { ...optionsWith({ endpoint, ...sse, ...keys, sessionToken: 'c' }), epoch: 1, id: '' };
  const after = (settings: TargetSettings, address = stored.address): TargetSettings =>
    withKeptOptions({ address, settings }, stored, endpoint).settings;
  assert.deepEqual(after(keys), { endpoint, ...sse, ...keys });
  assert.deepEqual(after({ sse: 'AES256' }), { endpoint, sse: 'AES256', ...keys, sessionToken: 'c' });
  for (const address of ['s3://bucket-2', '/folder', '']) assert.deepEqual(after({}, address), {});
});
