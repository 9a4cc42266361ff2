import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planAt, withKeptOptions, type BackupOptions } from '../../../src/streams/backup/plan.js';
import { featuresOf } from '../../../src/base/versions.js';
import type { TargetSettings } from '../../../src/ports/backup-target.js';

const endpoint = 'http://store.example';

function optionsWith(settings: TargetSettings): BackupOptions {
  return { address: 's3://bucket', settings, keep: '1d', baseEveryMs: 1000 };
}

test('a key needs version 11, and plain can be chosen at every version', () => {
  const [encrypted, plain] = ['3fa94c21', 'plain'].map((key) => ({ ...optionsWith({}), key }));
  assert.throws(() => planAt(featuresOf(10), encrypted!), { code: 'not_implemented', message: /cluster version 11/ });
  assert.deepEqual(planAt(featuresOf(11), encrypted!), { ...encrypted, version: 2 });
  assert.deepEqual(planAt(featuresOf(5), plain!), optionsWith({}));
  assert.deepEqual(planAt(featuresOf(10), plain!), { ...optionsWith({}), version: 2 });
  assert.equal(planAt(featuresOf(11), plain!).key, 'plain');
});

test('at version 5 a backup plan has only what release 0.1.1 reads', () => {
  assert.deepEqual(planAt(featuresOf(5), optionsWith({ endpoint })), optionsWith({ endpoint }));
  assert.deepEqual(planAt(featuresOf(5), optionsWith({ endpoint, addressing: 'path' })), optionsWith({ endpoint }));
  for (const settings of [{ endpoint, addressing: 'virtual' }, { addressing: 'path' }]) {
    assert.throws(() => planAt(featuresOf(5), optionsWith(settings)), { code: 'not_implemented' });
    assert.deepEqual(planAt(featuresOf(6), optionsWith(settings)), { ...optionsWith(settings), version: 2 });
  }
});

test('server-side encryption needs cluster version 13', () => {
  const options = optionsWith({ sse: 'AES256' });
  assert.throws(() => planAt(featuresOf(12), options), { code: 'not_implemented' });
  assert.equal(planAt(featuresOf(13), options).settings.sse, 'AES256');
});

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
