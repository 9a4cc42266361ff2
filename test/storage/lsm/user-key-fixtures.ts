import * as fc from 'fast-check';
import { compareBytes } from '../../../src/base/bytes.ts';
import { records, revisions, sortEntries, type Entry } from './table-fixtures.ts';

export interface Bounds {
  readonly startKey: Uint8Array;
  readonly endKey: Uint8Array | null;
}

export const SPACES: readonly number[] = [256, 512, 1024];

export function spaceOfKey(key: Uint8Array): number {
  return SPACES[(key[0]! + key.length) % SPACES.length]!;
}

/**
 * Short keys of few bytes, so that they are each other's prefixes and equal to the bounds often
 * enough.
 */
export const userKeys: fc.Arbitrary<Uint8Array> = fc
  .array(fc.constantFrom(0, 0x61, 0x62, 0xff), { minLength: 1, maxLength: 3 })
  .map((bytes) => Uint8Array.from(bytes));

/** In cursor order. */
export const userVersions: fc.Arbitrary<Entry[]> = fc
  .array(fc.record({ key: userKeys, revision: revisions, record: records }), { maxLength: 80, size: 'max' })
  .map(sortEntries);

export const bounds: fc.Arbitrary<Bounds> = fc.record({
  startKey: fc.oneof(fc.constant(new Uint8Array(0)), userKeys),
  endKey: fc.option(userKeys, { freq: 2 }),
});

export function isWithin(key: Uint8Array, { startKey, endKey }: Bounds): boolean {
  return compareBytes(key, startKey) >= 0 && (endKey === null || compareBytes(key, endKey) < 0);
}
