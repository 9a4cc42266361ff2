import { xxHash32 } from '../../src/base/hash.ts';
import { partitionOf } from '../../src/base/placement.ts';

const PARTITIONS = 64;

export function partitionOfTag(tag: string, partitions: number): number {
  return partitionOfKey(`{${tag}}`, partitions);
}

export function partitionOfKey(text: string, partitions: number): number {
  const key = Buffer.from(text);
  return partitionOf(key, 0, key.length, xxHash32(key, 0, key.length), partitions);
}

/** For each partition a number that places a key there: `{017}:...`. With 64 partitions, each has three digits. */
export function partitionTags(partitions = PARTITIONS): readonly string[] {
  const tags: string[] = [];
  for (let number = 0, found = 0; found < partitions; number++) {
    const tag = String(number).padStart(3, '0');
    const partition = partitionOfTag(tag, partitions);
    if (tags[partition] !== undefined) continue;
    tags[partition] = tag;
    found++;
  }
  return tags;
}
