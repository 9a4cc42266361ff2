import { copyBytes, equalRanges } from '../../base/bytes.ts';
import { decodeText } from '../../base/decode-text.ts';
import { xxHash32 } from '../../base/hash.ts';
import { partitionOf } from '../../base/placement.ts';
import type { KeyIdentity } from '../../base/small-map.ts';

/** A key with its hash and partition, computed once when its request came in. */
export interface Key {
  readonly bytes: Uint8Array;
  /** xxHash32 of the bytes. */
  readonly hash: number;
  readonly partition: number;
}

/**
 * This is a class because V8 kept creating object literals with a hidden class that it had deprecated at
 * the first hash above 2^31. It then migrated each object at its first use.
 */
export class HashedKey implements Key {
  declare readonly bytes: Uint8Array;
  declare readonly hash: number;
  declare readonly partition: number;

  constructor(bytes: Uint8Array, hash: number, partition: number) {
    this.bytes = bytes;
    this.hash = hash;
    this.partition = partition;
  }
}

export function hashKey(bytes: Uint8Array, partitionCount: number): Key {
  const hash = xxHash32(bytes, 0, bytes.length);
  return new HashedKey(bytes, hash, partitionOf(bytes, 0, bytes.length, hash, partitionCount));
}

/** The key of one of the system's own rows. It belongs to the partition whose entry has the row. */
export function systemKey(bytes: Uint8Array): Key {
  return new HashedKey(bytes, xxHash32(bytes, 0, bytes.length), -1);
}

export function copyKey({ bytes, hash, partition }: Key): Key {
  return new HashedKey(copyBytes(bytes), hash, partition);
}

/** A key as text, for maps. */
export function keyName(bytes: Uint8Array): string {
  return decodeText(bytes, 'latin1');
}

/** Lets a `SmallMap` use the bytes of keys as its keys. */
export const BY_KEY_BYTES: KeyIdentity<Uint8Array> = {
  isSame: (a, b) => a.length === b.length && equalRanges(a, 0, b, 0, a.length),
  nameOf: keyName,
};
