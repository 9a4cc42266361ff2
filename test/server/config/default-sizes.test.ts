import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { tellSizes } from '../../../src/cli/commands/admin/serve/announce.ts';
import { loadConfig } from '../../../src/server/config/load.ts';
import { defaultSizes, neededBytes } from '../../../src/server/config/default-sizes.ts';

const MIB = 1 << 20;

function sizesOn(cores: number, memoryMb: number, flags: Record<string, string> = {}): number[] {
  const config = loadConfig({ flags, environment: {}, machine: { cores, memoryBytes: memoryMb * MIB } });
  return [config.memtableSizeBytes / MIB, config.blockCacheSizeBytes / MIB, config.workers];
}

test('the defaults follow cores and memory, up to a cap', () => {
  assert.deepEqual(sizesOn(96, 65_536), [100, 4096, 4]);
  assert.deepEqual(sizesOn(2.5, 24_576), [100, 1536, 2]);
  assert.deepEqual(sizesOn(96, 1_048_576), [100, 4096, 4]);
  assert.deepEqual(sizesOn(2, 2048), [100, 256, 1]);
  assert.deepEqual(sizesOn(96, 1024), [59, 152, 2]);
  assert.deepEqual(sizesOn(0.5, 512), [10, 27, 1]);
  assert.deepEqual(sizesOn(96, 128), [4, 10, 1]);
});

test('scans have a thread for each core, unless a quota or --workers says otherwise', () => {
  const threads = (cores: number, hasQuota: boolean, flags = {}): number =>
    loadConfig({ flags, environment: {}, machine: { cores, hasQuota, memoryBytes: Infinity } }).scanWorkers;
  assert.deepEqual(
    [threads(2, false), threads(96, false), threads(2, true), threads(2, false, { workers: '1' })],
    [2, 4, 1, 1],
  );
});

test('from 330 MiB on, a node with the defaults fits into its memory', () => {
  for (let memoryBytes = 330 * MIB; memoryBytes < 2048 * MIB; memoryBytes += 7 * MIB) {
    assert.ok(neededBytes(defaultSizes({ cores: 2, memoryBytes })) <= memoryBytes);
  }
});

test('six nodes with the defaults fit on a machine with 8 GiB or more', () => {
  for (let memoryBytes = 8192 * MIB; memoryBytes < 2 ** 40; memoryBytes *= 1.5) {
    assert.ok(6 * neededBytes(defaultSizes({ cores: 64, memoryBytes })) <= 0.85 * memoryBytes);
  }
});

test('options that are given stay as they are, and --workers 0 is the default', () => {
  const flags = { 'memtable-size-mb': '100', 'block-cache-size-mb': '256', workers: '16' };
  assert.deepEqual(sizesOn(1, 256, flags), [100, 256, 16]);
  assert.deepEqual(sizesOn(96, 65_536, { workers: '0' }), [100, 4096, 4]);
});

test('the log tells of smaller defaults, and warns of sizes that do not fit', () => {
  const levels = (memoryMb: number, flags: Record<string, string>): string[] => {
    const machine = { cores: 2, memoryBytes: memoryMb * MIB };
    const found: string[] = [];
    const logger = { ...SILENT_LOGGER, info: () => void found.push('info'), warn: () => void found.push('warn') };
    tellSizes(loadConfig({ flags, environment: {}, machine }), machine, logger);
    return found;
  };
  assert.deepEqual(levels(2048, {}), []);
  assert.deepEqual(levels(512, {}), ['info']);
  assert.deepEqual(levels(1024, { 'block-cache-size-mb': '1024' }), ['warn']);
});

test('a node with 256 MiB has no threads for scans, unless --workers asks for them', () => {
  const scanWorkers = (mb: number, flags = {}): number =>
    loadConfig({ flags, environment: {}, machine: { cores: 4, memoryBytes: mb * 2 ** 20 } }).scanWorkers;
  assert.deepEqual([scanWorkers(256), scanWorkers(384), scanWorkers(256, { workers: '1' })], [0, 1, 1]);
});
