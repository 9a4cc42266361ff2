/**
 * A recycled spare still contains its old records, which the new segment overwrites only gradually. A file can
 * therefore become a segment only if it has no data under another key. The key id in the header then applies to every
 * byte of the file (rule one-key-for-each-segment).
 */
import type { KeyId } from '../../base/key-id.ts';
import { DiskError, type SyncDisk, type SyncFile } from '../../ports/disk.ts';
import { readFullySync } from '../../ports/file-io.ts';
import { readSegmentHeader, recordSegment, SEGMENT_HEADER_BYTES } from './format.ts';

const SLICE_BYTES = 256 * 1024;

/** Whether a spare or the reserve has nothing but zeros and bytes under this key. */
export function hasOnlyKey(disk: SyncDisk, path: string, keyId: KeyId): boolean {
  using file = disk.open(path, 'read');
  try {
    const bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
    const length = readFullySync(file, bytes, 0);
    const header = readSegmentHeader(bytes, length, recordSegment(bytes, 0));
    // A start writes header and copies at once, and a crash may keep only the copies.
    return header === null ? hasOnlyZeros(file) : header.keyId === keyId;
  } catch (error) {
    if (error instanceof DiskError && error.code === 'EIO') return false;
    throw error;
  }
}

function hasOnlyZeros(file: SyncFile): boolean {
  const size = file.size();
  const zeros = new Uint8Array(Math.min(SLICE_BYTES, size));
  const slice = new Uint8Array(zeros.length);
  for (let at = 0; at < size; at += slice.length) {
    // After a short final read, the rest of the slice still contains the zeros of the previous read.
    readFullySync(file, slice, at);
    if (Buffer.compare(slice, zeros) !== 0) return false;
  }
  return true;
}
