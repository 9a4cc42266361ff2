import assert from 'node:assert/strict';
import { type KeyId, keyIdText, PLAIN, readKeyId } from '../../../src/base/key-id.ts';
import type { Prng } from '../../../sim/prng.ts';
import { RECORD_ALIGNMENT_BYTES, RECORD_HEADER_BYTES } from '../../../src/storage/log/format.ts';
import type { Log } from '../../../src/storage/log/log.ts';
import type { SimDisk } from '../../../sim/ports/sim-disk.ts';
import { KEYS, readFile } from './harness.ts';

/** Payloads carry it, so that plain bytes can be found. */
export const MARK = Buffer.from('a user wrote this');

/** The keys of all records in any file, dead and torn ones too. PLAIN if a file shows the mark. */
export function keysOnDisk(disk: SimDisk): Set<KeyId> {
  const found = new Set<KeyId>();
  for (const path of disk.paths()) {
    const bytes = Buffer.from(readFile(disk, path).buffer);
    if (bytes.includes(MARK)) found.add(PLAIN);
    for (let at = RECORD_HEADER_BYTES; at < bytes.length; at += RECORD_ALIGNMENT_BYTES) {
      const id = readKeyId(bytes, at);
      if (KEYS.some((key) => key.id === id)) found.add(id);
    }
  }
  return found;
}

/** Whatever a crash would leave now, the log names its key. */
export function assertKeysAreKnown(log: Log, disk: SimDisk, prng: Prng): void {
  const { bytesByKey } = log;
  for (const id of keysOnDisk(disk.crashImage(prng, { shortTransferProbability: 0 }))) {
    assert.ok(bytesByKey.has(id), `the disk has bytes under ${keyIdText(id)}, which the log does not name`);
  }
}
