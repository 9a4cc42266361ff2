import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { DescriptorReserve } from '../../../src/platform/disk/descriptor-reserve.js';

function failWith(code: string): never {
  throw Object.assign(new Error(code), { code });
}

test('without /proc a reserve starts, and a shortage ends', { skip: process.platform !== 'linux' }, (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] });
  t.mock.method(fs, 'existsSync', () => false);
  for (const name of ['readFileSync', 'statSync'] as const) t.mock.method(fs, name, () => failWith('ENOENT'));
  const open = t.mock.method(fs, 'openSync');
  open.mock.mockImplementationOnce(() => failWith('EMFILE'));
  syncBuiltinESMExports();
  try {
    const reserve = new DescriptorReserve(SILENT_LOGGER);
    const told: boolean[] = [];
    reserve.watch((isShort) => told.push(isShort));
    reserve.start();
    t.mock.timers.tick(1000);
    reserve.close();
    assert.deepEqual([told[0], told.at(-1)], [true, false]);
  } finally {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  }
});
