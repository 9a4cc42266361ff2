// Translates between etcd's keys, values and leases, and the rows that store them.

import { createHash } from 'node:crypto';
import { ETCD_KEYS, ETCD_LEASES, ETCD_STATE } from '../../../base/etcd-keys.ts';
import { immediateSuccessor, successorOfPrefix, type KeyRange } from '../../../base/key-ranges.ts';
import { PayloadSlabs } from '../../../base/payload-slabs.ts';
import type { Principal } from '../../../base/principal.ts';
import { copyShared } from '../../../base/shared-copy.ts';
import type { Revision } from '../../../base/times.ts';
import type { KeySpan, KeyValue, LeaseId } from '../../../encoding/codec/etcd-messages.ts';
import { jsonProblem } from '../../../encoding/codec/json-scan.ts';
import { hasEtcdFields, recordEtcdFields } from '../../../storage/lsm/record.ts';
import { MAX_USER_KEY_BYTES } from '../../../storage/lsm/row-key.ts';
import { systemKey, type Key } from '../key.ts';
import { payloadOf, type ValueToStore, type Version } from '../state.ts';

const PREFIX = ETCD_KEYS.startKey;
const LEASE_ID_BYTES = 8;

const [SPACE, CLOSING_BRACE] = [0x20, 0x7d];
/** The first and the last character of JSON text. This test is far cheaper than the error of a failed validation. */
const JSON_ENDS = /^(?:\{\}|\[\]|""|[-\d]\d|[tf]e|nl)$/;

export const MAX_ETCD_KEY_BYTES: number = MAX_USER_KEY_BYTES - PREFIX.length;
export const ATTACHMENT_KEY_BYTES = 24;
export const NO_VALUE: Uint8Array = new Uint8Array(0);
export const NO_LEASE: LeaseId = 0n;
export const ALL_ETCD_KEYS: KeySpan = { key: NO_VALUE, rangeEnd: Uint8Array.of(0) };
export const STATE_KEY: Key = systemKey(ETCD_STATE);

export function userKeyOf(etcdKey: Uint8Array): Uint8Array {
  const userKey = Buffer.allocUnsafe(PREFIX.length + etcdKey.length);
  userKey.set(PREFIX);
  userKey.set(etcdKey, PREFIX.length);
  return userKey;
}

/** Returns a view. */
export function etcdKeyOf(userKey: Uint8Array): Uint8Array {
  return userKey.subarray(PREFIX.length);
}

export function isOneKey({ rangeEnd }: KeySpan): boolean {
  return rangeEnd.length === 0;
}

export function isOpenEnded({ rangeEnd }: KeySpan): boolean {
  return rangeEnd.length === 1 && rangeEnd[0] === 0;
}

/** The user keys of a span. A bound that is longer than any key is cut, which selects the same keys. */
export function userRangeOf(span: KeySpan): KeyRange {
  const bound = (key: Uint8Array): Uint8Array => userKeyOf(key.subarray(0, MAX_ETCD_KEY_BYTES + 1));
  const end = isOneKey(span) ? immediateSuccessor(span.key) : span.rangeEnd;
  return { startKey: bound(span.key), endKey: isOpenEnded(span) ? ETCD_KEYS.endKey : bound(end) };
}

/** etcd's API has no content types, so a value is JSON if it is valid JSON text. Its bytes are stored unchanged. */
export function valueToStore(value: Uint8Array): ValueToStore {
  const isVisible = (byte: number): boolean => byte > SPACE;
  const ends = String.fromCharCode(value.find(isVisible) ?? 0, value.findLast(isVisible) ?? 0);
  const isJson = JSON_ENDS.test(ends) && jsonProblem(value, 0, value.length) === null;
  return { value, contentType: isJson ? '' : 'application/octet-stream' };
}

/** The value is a view of the version. */
export function keyValueOf(etcdKey: Uint8Array, stored: Version): KeyValue {
  const { createRevision, version, lease } = recordEtcdFields(stored.bytes, stored.recordStart);
  return { key: etcdKey, createRevision, modRevision: stored.revision, version, value: payloadOf(stored), lease };
}

/** Returns a copy that owns its bytes. */
export function copyKeyValue(found: KeyValue, withValue: boolean): KeyValue {
  const { createRevision, modRevision, version, lease } = found;
  const value = withValue ? copyToSlab(found.value) : NO_VALUE;
  return { key: copyToSlab(found.key), createRevision, modRevision, version, value, lease };
}

/** The copies live only until their response is encoded, so large slabs retain little memory. */
const slabs = new PayloadSlabs(128 << 10);

function copyToSlab(bytes: Uint8Array): Uint8Array {
  const copy = slabs.view(slabs.reserve(bytes.length), bytes.length);
  slabs.take(bytes.length);
  copyShared(copy, 0, bytes);
  return copy;
}

/** Takes the version of STATE_KEY. A user may have written that key too, but only without etcd's fields. */
export function isEnabledBy(state: Version | null): state is Version {
  return state !== null && hasEtcdFields(state.bytes, state.recordStart);
}

export interface UnfinishedImport {
  /** The id of the etcd cluster. */
  readonly source: string;
  readonly run: string;
}

export function stateValue(compactRevision: Revision, unfinished?: UnfinishedImport): ValueToStore {
  return jsonValue({ compactRevision, import: unfinished });
}

/** Every write calls this, so it parses only a state that ends with a nested object. */
export function importOf(state: Version): UnfinishedImport | null {
  if (state.bytes[state.recordStart + state.recordLength - 2] !== CLOSING_BRACE) return null;
  return parsedValue(state)['import'] as UnfinishedImport;
}

export function compactRevisionOf(state: Version): Revision {
  return parsedValue(state)['compactRevision'] as Revision;
}

export function leaseKeyOf(id: LeaseId): Key {
  return systemKey(Buffer.concat([ETCD_LEASES.startKey, Buffer.from(leaseNameOf(id))]));
}

export function leaseIdOf(leaseKey: Uint8Array): LeaseId {
  return leaseIdOfName(leaseNameOfKey(leaseKey));
}

/** The *name* of a lease is its id in 16 hexadecimal digits. */
export function leaseNameOf(id: LeaseId): string {
  return id.toString(16).padStart(16, '0');
}

export function leaseNameOfKey(leaseKey: Uint8Array): string {
  return Buffer.from(leaseKey.subarray(ETCD_LEASES.startKey.length)).toString();
}

export function leaseIdOfName(name: string): LeaseId {
  return BigInt(`0x${name}`);
}

export interface StoredLease {
  readonly ttlSeconds: number;
  /** Absent if the lease was granted without authentication, or by release 0.3.0. */
  readonly owner: Principal | undefined;
}

export function leaseValue(ttlSeconds: number, owner?: Principal): ValueToStore {
  return jsonValue({ ttl: ttlSeconds, owner });
}

export function storedLeaseOf(lease: Version): StoredLease {
  const { ttl, owner } = parsedValue(lease);
  return { ttlSeconds: ttl as number, owner: owner as Principal | undefined };
}

/**
 * An *attachment* is a row in the namespace ATTACHMENTS, which records that a key belongs to a lease. Its payload is the
 * user key. Its own key is the lease's id and a digest of the user key, because the longest user key would not fit.
 */
export function attachmentKeyOf(id: LeaseId, userKey: Uint8Array): Key {
  const digest = createHash('sha256').update(userKey).digest();
  return systemKey(Buffer.concat([idBytes(id), digest], ATTACHMENT_KEY_BYTES));
}

export function attachmentsOf(id: LeaseId): KeyRange {
  const startKey = idBytes(id);
  return { startKey, endKey: successorOfPrefix(startKey) };
}

function idBytes(id: LeaseId): Uint8Array {
  const bytes = Buffer.allocUnsafe(LEASE_ID_BYTES);
  bytes.writeBigUInt64BE(id);
  return bytes;
}

function jsonValue(members: object): ValueToStore {
  return { value: Buffer.from(JSON.stringify(members)), contentType: '' };
}

function parsedValue(version: Version): Readonly<Record<string, unknown>> {
  return JSON.parse(Buffer.from(payloadOf(version)).toString()) as Record<string, unknown>;
}
