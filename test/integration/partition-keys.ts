import { xxHash32 } from '../../src/base/hash.ts';
import { partitionOf } from '../../src/base/placement.ts';

/** The count of the clusters in the chaos tests, unless they name another. */
export const PARTITIONS = 64;

/** A key with the prefix in each partition, by the partition's number. */
export function keyOfEachPartition(prefix = 'probe:', partitions = PARTITIONS): string[] {
  const keys: string[] = [];
  for (let i = 0, found = 0; found < partitions; i++) {
    const key = `${prefix}${i}`;
    const bytes = Buffer.from(key);
    const hash = xxHash32(bytes, 0, bytes.length);
    const partition = partitionOf(bytes, 0, bytes.length, hash, partitions);
    if (keys[partition] !== undefined) continue;
    keys[partition] = key;
    found++;
  }
  return keys;
}
