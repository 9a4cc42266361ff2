import { CorruptionError } from '../../base/errors.ts';
import type { SyncDisk } from '../../ports/disk.ts';
import { readFileSync, replaceFileSync } from '../../ports/file-io.ts';
import { correctOneByte, crc32c } from './crc32c.ts';

/** The checksum, between two line feeds. */
const TRAILER_BYTES = 10;

/** The content of small files: one line of JSON, then the CRC32C of that line in hex. */
export function encodeCheckedJson(value: unknown): Uint8Array {
  const line = JSON.stringify(value);
  return Buffer.from(`${line}\n${checksumOf(line)}\n`);
}

/** Returns null when there is no file. Throws a CorruptionError when the checksum does not fit. */
export function readCheckedJson(disk: SyncDisk, path: string): unknown {
  return disk.exists(path) ? decodeCheckedJson(readFileSync(disk, path), path) : null;
}

export function decodeCheckedJson(bytes: Uint8Array, path: string): unknown {
  const [line = '', checksum = ''] = Buffer.from(bytes).toString('utf8').split('\n');
  if (checksum !== checksumOf(line)) {
    throw new CorruptionError(path, `checksum ${checksumOf(line)}`, JSON.stringify(checksum));
  }
  return JSON.parse(line);
}

/** Returns the content of a file in which one byte has changed, or null if the damage is wider. */
export function correctCheckedJson(bytes: Uint8Array): unknown {
  const line = Buffer.from(bytes.subarray(0, -TRAILER_BYTES));
  const trailer = Buffer.from(bytes.subarray(-TRAILER_BYTES));
  const expected = Buffer.from(`\n${checksumOf(line.toString())}\n`);
  const isLineIntact = expected.filter((byte, i) => byte !== trailer[i]).length <= 1;
  const corrected = isLineIntact ? line : correctOneByte(line, Number.parseInt(trailer.toString(), 16));
  try {
    return corrected && JSON.parse(Buffer.from(corrected).toString());
  } catch {
    return null;
  }
}

/** Replaces the file atomically: after a crash, it contains either the old or the new value. */
export function replaceCheckedJson(disk: SyncDisk, path: string, value: unknown): void {
  replaceFileSync(disk, path, `${path}.new`, encodeCheckedJson(value));
}

function checksumOf(line: string): string {
  return crc32c(Buffer.from(line)).toString(16).padStart(8, '0');
}
