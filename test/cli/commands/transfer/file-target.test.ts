import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import path from 'node:path';
import { test } from 'node:test';
import { FileTarget } from '../../../../src/cli/commands/transfer/file-target.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';

test('a long export is synced while it is written, and a failure of that sync fails it', async (t) => {
  const directory = temporaryDirectory(t);
  const anyHandle = await open(directory);
  await anyHandle.close();
  const synced = new Promise<void>((resolve) => {
    t.mock.method(Object.getPrototypeOf(anyHandle) as FileHandle, 'datasync', () => {
      resolve();
      return Promise.reject(new Error('EIO: i/o error'));
    });
  });
  // The timer of the target does not keep the process alive.
  const alive = setInterval(() => undefined, 1000);
  t.after(() => clearInterval(alive));
  const target = await FileTarget.open(path.join(directory, 'all.ndjson'));
  target.stream.write(Buffer.alloc(16 << 20));
  await synced;
  await assert.rejects(target.finish(), /EIO/);
  await target.abandon();
  assert.deepEqual(readdirSync(directory), []);
});
