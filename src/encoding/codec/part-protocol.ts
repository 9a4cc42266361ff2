import { NO_BYTES } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import type { KeyGroups } from '../../base/key-groups.ts';
import { principalOf, rolesField, userField, type Principal } from '../../base/principal.ts';
import { DONE_FIELD, PartItems } from './part-items.ts';
import { decodePeerMessage, peerWire } from './peer-protocol.ts';

/** The keys in [startKey, endKey) by bytes. */
export interface PartRange {
  readonly startKey: Uint8Array;
  /** Null: to the end. */
  readonly endKey: Uint8Array | null;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  /** Only the number of keys matters: an item may stand for several (`count`). */
  readonly countOnly?: true;
  /** The value of an item is its whole record (lsm/record.ts), with the exact expiry. */
  readonly stored?: true;
  /** Only the first key of each group in scan order is needed, without its value. Other keys may be returned too. */
  readonly groups?: KeyGroups;
  /** The user for whom the range is read, if authentication is on. */
  readonly user?: Principal;
}

/** A page of a range. */
export interface PartPage {
  readonly range: PartRange;
  /** The most items of the page. */
  readonly limit: number;
  /** True for all pages but the first. The node then pins the revision for the next page. */
  readonly isLater: boolean;
}

/** See proto/peer.proto. */
export interface PartRequest {
  readonly revision: number;
  readonly partitions: readonly number[];
  readonly indexes: readonly number[];
  readonly read: PartPage | { readonly keys: readonly Uint8Array[]; readonly user?: Principal };
  readonly maxBytes: number;
}

export interface PartResponse {
  /** The encoded items (`PartItems`). A key is empty unless a range was asked for. A revision of 0 means absent. */
  readonly page: Uint8Array;
  readonly done: boolean;
}

export function encodePartRequest({ revision, partitions, indexes, read, maxBytes }: PartRequest): Uint8Array {
  const isRange = 'range' in read;
  const reader = isRange ? read.range.user : read.user;
  return peerWire.PartRequest.encode({
    revision,
    partitions: [...partitions],
    indexes: [...indexes],
    keys: isRange ? [] : [...read.keys],
    range: isRange ? rangeFields(read) : null,
    maxBytes,
    user: userField(reader),
    roles: rolesField(reader),
  }).finish();
}

/** Names each field, because the generated code is slow on the result of an object spread. */
function rangeFields({ range, limit, isLater }: PartPage): object {
  const { startKey, endKey, reverse, keysOnly, countOnly, stored, groups } = range;
  const delimiter = groups?.delimiter;
  const groupFrom = groups?.from;
  return { startKey, endKey, reverse, keysOnly, countOnly, stored, delimiter, groupFrom, limit, later: isLater };
}

/** Throws `protocol_error`. Keys are views of `bytes`. */
export function decodePartRequest(bytes: Uint8Array): PartRequest {
  const { revision, partitions, indexes, keys, range, maxBytes, user, roles } = decodePeerMessage(
    peerWire.PartRequest,
    bytes,
  );
  const reader = user ? { user: principalOf(user, roles) } : {};
  checkIndexes(partitions, indexes);
  if (!range) return { revision, partitions, indexes, read: { keys, ...reader }, maxBytes };
  const { startKey, endKey, reverse, keysOnly, limit, later, countOnly, stored, delimiter, groupFrom } = range;
  return {
    revision,
    partitions,
    indexes,
    read: {
      range: {
        startKey: startKey ?? NO_BYTES,
        endKey: endKey ?? null,
        reverse: reverse ?? false,
        keysOnly: keysOnly ?? false,
        ...(countOnly && { countOnly: true }),
        ...(stored && { stored: true }),
        ...(delimiter?.length && { groups: { delimiter, from: groupFrom ?? 0 } }),
        ...reader,
      },
      limit: limit ?? 0,
      isLater: later ?? false,
    },
    maxBytes,
  };
}

export function encodePartResponse({ page, done }: PartResponse): Uint8Array {
  return done ? Buffer.concat([page, DONE_FIELD]) : page;
}

/** Throws `protocol_error`. */
export function decodePartResponse(bytes: Uint8Array): PartResponse {
  return { page: bytes, done: new PartItems(bytes).readDone() };
}

/**
 * Every read from the replicas of another node names partitions, and the log index that each needs.
 */
export function checkIndexes(partitions: readonly number[], indexes: readonly number[]): void {
  if (partitions.length > 0 && indexes.length === partitions.length) return;
  const found = `${partitions.length} partitions and ${indexes.length} log positions`;
  throw new CairnError(
    'protocol_error',
    `another node sent an invalid read request: it needs a log position for each partition, but has ${found}`,
  );
}
