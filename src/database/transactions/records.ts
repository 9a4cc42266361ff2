import type { KeyRange } from '../../base/key-ranges.ts';
import { revisionAtMs, type Revision } from '../../base/times.ts';
import {
  decodePeerMessage,
  peerWire,
  type AgeFields,
  type ContentFields,
  type LockedChangeFields,
} from '../../encoding/codec/peer-protocol.ts';
import { MAX_REVISION } from '../../replication/groups/revision-clock.ts';
import type { Content, FoundContent } from '../commands/content.ts';
import { hashKey, systemKey, type Key } from '../commands/key.ts';
import { NO_RANGES } from '../commands/range-compare.ts';
import type { Attempt } from './attempt.ts';
import type { Age } from '../writes/step.ts';
import type { Change } from '../commands/txn-view.ts';

/**
 * The rows of the namespace TRANSACTIONS. Their keys are text:
 *
 *   lock/<partition>/<attempt>     an intent: the keys that an attempt has locked, and their values
 *   decision/<primary>/<attempt>   a commit record; the row's revision is that of the transaction
 *
 * An attempt is `<primary>.<term>.<number>`. The partition makes the keys of all partitions
 * different, so one scan can read them together.
 */
export type RecordKind = 'intent' | 'commit-record';

/** The keys and ranges that an intent locks, and the age of its transaction. */
export interface IntentHeader {
  readonly age: Age;
  readonly keys: readonly Uint8Array[];
  /** Those of the keys that a branch may change. */
  readonly writtenKeys: readonly Uint8Array[];
  /** In order, and without overlaps. */
  readonly ranges: readonly KeyRange[];
}

export interface Intent extends Omit<IntentHeader, 'writtenKeys'> {
  readonly success: readonly Change[];
  readonly failure: readonly Change[];
  /**
   * The epoch of the indexes that were included in the intent's size, and that its resolve maintains. It is
   * 0 if no index covers a changed key.
   */
  readonly indexEpoch: number;
}

export interface CommitRecord {
  readonly succeeded: boolean;
  readonly partitions: readonly number[];
}

const SLASH = 0x2f;
const DOT = 0x2e;
const ZERO = 0x30;
/** This has room for the longest key. */
const scratch = new Uint8Array(80);

/** Writes the key digit by digit: through a string it takes several times as long. */
export function recordKey(kind: RecordKind, partition: number, { primary, term, number }: Attempt): Key {
  const prefix = kind === 'intent' ? 'lock' : 'decision';
  for (let i = 0; i < prefix.length; i++) scratch[i] = prefix.charCodeAt(i);
  let at = writeDecimal(prefix.length, SLASH, partition);
  at = writeDecimal(at, SLASH, primary);
  at = writeDecimal(at, DOT, term);
  at = writeDecimal(at, DOT, number);
  const bytes = new Uint8Array(at);
  for (let i = 0; i < at; i++) bytes[i] = scratch[i]!;
  return systemKey(bytes);
}

/** Returns the offset behind the digits. */
function writeDecimal(at: number, separator: number, value: number): number {
  scratch[at] = separator;
  let end = at + 2;
  for (let rest = value; rest >= 10; rest = Math.floor(rest / 10)) end++;
  for (let i = end - 1, rest = value; i > at; i--, rest = Math.floor(rest / 10)) scratch[i] = ZERO + (rest % 10);
  return end;
}

/** Returns the kind of the row whose key begins at `start`. */
export function kindOfRecord(bytes: Uint8Array, start: number): RecordKind {
  return bytes[start] === 'd'.charCodeAt(0) ? 'commit-record' : 'intent';
}

/** The attempt that the key of a row names. */
export function attemptOfRecord(bytes: Uint8Array, start: number, length: number): Attempt {
  // The attempt is the last three numbers.
  let [primary, term, number] = [0, 0, 0];
  for (let i = start; i < start + length; i++) {
    const digit = bytes[i]! - ZERO;
    if (digit >= 0 && digit <= 9) number = number * 10 + digit;
    else {
      primary = term;
      term = number;
      number = 0;
    }
  }
  return { primary, term, number };
}

export function encodeIntent({ age, keys, ranges, success, failure, indexEpoch }: Intent): Uint8Array {
  return peerWire.LockRecord.encode({
    age: ageFields(age),
    keys: [...keys],
    ranges: ranges.length === 0 ? null : [...ranges],
    success: success.map(changeFields),
    failure: failure.map(changeFields),
    indexEpoch: indexEpoch === 0 ? null : indexEpoch,
  }).finish();
}

/** Byte fields are views of `bytes`. */
export function decodeIntent(bytes: Uint8Array, partitionCount: number): Intent {
  const { age, keys, ranges, success, failure, indexEpoch } = decodePeerMessage(peerWire.LockRecord, bytes);
  const changeOf = ({ key, content }: LockedChangeFields): Change => ({
    key: hashKey(key!, partitionCount),
    content: content ? contentOfFields(content) : null,
  });
  return {
    age: ageOf(age),
    keys,
    ranges: ranges.map(rangeOf),
    success: success.map(changeOf),
    failure: failure.map(changeOf),
    indexEpoch,
  };
}

/** Decodes an intent without the values that it will store. */
export function decodeIntentHeader(bytes: Uint8Array): IntentHeader {
  const { age, keys, ranges, success, failure } = decodePeerMessage(peerWire.LockRecord, bytes);
  const writtenKeys = success.concat(failure).map(({ key }) => key!);
  return { age: ageOf(age), keys, writtenKeys, ranges: ranges.length === 0 ? NO_RANGES : ranges.map(rangeOf) };
}

function rangeOf({ startKey, endKey }: { startKey?: Uint8Array | null; endKey?: Uint8Array | null }): KeyRange {
  return { startKey: startKey ?? new Uint8Array(0), endKey: endKey ?? null };
}

function changeFields({ key, content }: Change): LockedChangeFields {
  return { key: key.bytes, content: content === null ? null : contentFields(content) };
}

export function contentFields(
  { value, contentType, expiry, expiresAt }: Content,
  revision: Revision = 0,
): ContentFields {
  const ttlSeconds = expiry === null || expiry.expiresAtMs > 0 ? 0 : expiry.ttlSeconds;
  const end = expiry === null ? expiresAt : expiry.expiresAtMs > 0 ? expiryRevisionOf(expiry.expiresAtMs) : 0;
  return { value, contentType, ttlSeconds, expiresAt: end, revision };
}

/** Returns at least 1, because 0 stands for "never". */
function expiryRevisionOf(expiresAtMs: number): Revision {
  return Math.max(1, Math.min(Math.floor(revisionAtMs(expiresAtMs)), MAX_REVISION));
}

/** This is a class for the same reason as `HashedKey` in commands/key.ts. */
class DecodedContent implements FoundContent {
  declare readonly value: Uint8Array;
  declare readonly contentType: string;
  declare readonly expiry: FoundContent['expiry'];
  declare readonly expiresAt: Revision;
  declare readonly revision: Revision;

  constructor({ value, contentType, ttlSeconds, expiresAt, revision }: ContentFields) {
    this.value = value ?? new Uint8Array(0);
    this.contentType = contentType ?? '';
    this.expiry = ttlSeconds ? { ttlSeconds, expiresAtMs: 0 } : null;
    this.expiresAt = expiresAt ?? 0;
    this.revision = revision ?? 0;
  }
}

export function contentOfFields(fields: ContentFields): FoundContent {
  return new DecodedContent(fields);
}

export function ageFields(age: Age): AgeFields {
  return { instant: age.timestamp, home: age.primary, number: age.number };
}

export function ageOf(fields: AgeFields | null | undefined): Age {
  return { timestamp: fields?.instant ?? 0, primary: fields?.home ?? 0, number: fields?.number ?? 0 };
}

export function encodeCommitRecord({ succeeded, partitions }: CommitRecord): Uint8Array {
  return peerWire.DecisionRecord.encode({ succeeded, partitions: [...partitions] }).finish();
}

export function decodeCommitRecord(bytes: Uint8Array): CommitRecord {
  const { succeeded, partitions } = decodePeerMessage(peerWire.DecisionRecord, bytes);
  return { succeeded, partitions };
}
