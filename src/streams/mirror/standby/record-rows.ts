// A standby stores its source's idempotency records as *inherited records*. A record does not name the keys of its
// write, so the standby cannot tell which of its own partitions a retry will reach. An inherited record is therefore
// stored by the hash of its request's name, in the namespace RETRIES:
//
//   key      the prefix, the source's partition count - 1 and partition as one byte each, and the request's name
//   payload  the record's revision as u64 little endian, the fingerprint or zeros, and the answer
//
// The name of a session's write ends with its sequence number. So a row never changes, and copies may arrive in any
// order.

import { compareBytes, readUint53, writeUint53 } from '../../../base/bytes.ts';
import { xxHash32 } from '../../../base/hash.ts';
import type { PartitionLayout } from '../../../base/placement.ts';
import type { Revision } from '../../../base/times.ts';
import type { Retry } from '../../../database/commands/command.ts';
import { FINGERPRINT_BYTES, RECORD_PREFIX } from '../../../database/writes/idempotency/idempotency-keys.ts';
import type { RecordedAnswer } from '../../../database/writes/idempotency/recorded-answer.ts';
import {
  FIRST_WRITE_PREFIX,
  INHERITED_NAME_AT,
  INHERITED_PREFIX,
  reservationPartitionOf,
} from '../../../database/writes/idempotency/row-placement.ts';
import { LOST_ANSWER, SEQUENCE_BYTES, slotKeyOf } from '../../../database/writes/idempotency/sessions.ts';

/** The partition of a former source that stored a record. */
export interface Origin {
  readonly partitionCount: number;
  readonly partition: number;
}

export interface RecordRow {
  readonly key: Uint8Array;
  readonly payload: Uint8Array;
}

export interface InheritedRecord extends RecordedAnswer {
  readonly fingerprint: Uint8Array;
}

const FINGERPRINT_AT = 8;
const ANSWER_AT = FINGERPRINT_AT + FINGERPRINT_BYTES;
const NO_FINGERPRINT = new Uint8Array(FINGERPRINT_BYTES);

export function requestNameOf(retry: Retry): Uint8Array {
  if (retry.by === 'key') return retry.rowKey.bytes;
  const sequence = new Uint8Array(SEQUENCE_BYTES);
  writeUint53(sequence, 0, retry.sequence);
  return Buffer.concat([slotKeyOf(retry).bytes, sequence]);
}

export function inheritedKeyOf({ partitionCount, partition }: Origin, name: Uint8Array): Uint8Array {
  return Buffer.concat([INHERITED_PREFIX, Uint8Array.of(partitionCount - 1, partition), name]);
}

export function originOf(key: Uint8Array): Origin {
  return { partitionCount: key[INHERITED_PREFIX.length]! + 1, partition: key[INHERITED_PREFIX.length + 1]! };
}

/** The record of an idempotency key shares the partition of its reservation, which the request needs anyway. */
export function partitionOfInherited(key: Uint8Array, layout: PartitionLayout): number {
  return reservationPartitionOf(xxHash32(key, INHERITED_NAME_AT, key.length - INHERITED_NAME_AT), layout);
}

/** Converts a source's row at or after INHERITED_PREFIX. The source passes on what it has inherited itself. */
export function inheritedRowOf(origin: Origin, { key, payload }: RecordRow, revision: Revision): RecordRow {
  if (hasPrefix(key, INHERITED_PREFIX)) return { key, payload };
  const head = new Uint8Array(FINGERPRINT_AT);
  writeUint53(head, 0, revision);
  if (hasPrefix(key, RECORD_PREFIX))
    return { key: inheritedKeyOf(origin, key), payload: Buffer.concat([head, payload]) };
  const slotKey = hasPrefix(key, FIRST_WRITE_PREFIX) ? key.subarray(FIRST_WRITE_PREFIX.length + 1) : key;
  return {
    key: inheritedKeyOf(origin, Buffer.concat([slotKey, payload.subarray(0, SEQUENCE_BYTES)])),
    payload: Buffer.concat([head, NO_FINGERPRINT, payload.subarray(SEQUENCE_BYTES)]),
  };
}

/** The payload for a standby whose log entries are too small for the answer. */
export function withoutAnswer(payload: Uint8Array): Uint8Array {
  return Buffer.concat([payload.subarray(0, ANSWER_AT), LOST_ANSWER]);
}

export function inheritedRecordIn(payload: Uint8Array): InheritedRecord {
  const fingerprint = payload.subarray(FINGERPRINT_AT, ANSWER_AT);
  return { revision: readUint53(payload, 0), fingerprint, bytes: payload.subarray(ANSWER_AT) };
}

function hasPrefix(key: Uint8Array, prefix: Uint8Array): boolean {
  return compareBytes(key.subarray(0, prefix.length), prefix) === 0;
}
