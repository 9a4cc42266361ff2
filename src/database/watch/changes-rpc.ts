import { NO_BYTES } from '../../base/bytes.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import { decodePeerMessage, peerWire } from '../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../replication/peers/rpc.ts';
import { checkIndexes } from '../../encoding/codec/part-protocol.ts';
import { storedVersionOf } from '../commands/txn-codec.ts';
import { changeKindOf, type Change, type ChangeList } from './change.ts';
import type { ChangesRequest } from './change-reader.ts';

export interface ChangesPoll extends ChangesRequest {
  /** For each partition the index up to which a replica must have applied before it responds. */
  readonly indexes: readonly number[];
  readonly keysOnly: boolean;
}

export interface ChangesResponse extends ChangeList {
  /** The applied index of the replica, for each partition. */
  readonly applied: readonly number[];
  /** The newest applied revision or confirmed read timestamp of these replicas; 0 if the node does not send it. */
  readonly newest: Revision;
}

type ChangeFields = Parameters<typeof peerWire.ChangeItem.encode>[0];

/** Requests the changes that the replicas of a node have applied. */
export const CHANGES: Rpc<ChangesPoll, ChangesResponse> = {
  number: peerWire.Rpc.CHANGES,
  request: { encode: encodeRequest, decode: decodeRequest },
  response: { encode: encodeResponse, decode: decodeResponse },
};

function encodeRequest({ withPrevious: previous, needsAllPrevious, within, ...request }: ChangesPoll): Uint8Array {
  return peerWire.ChangesRequest.encode({
    ...request,
    partitions: [...request.partitions],
    indexes: [...request.indexes],
    ranges: [...request.ranges],
    within: within ?? NO_BYTES,
    previous,
    previousInParts: previous && needsAllPrevious !== true,
  }).finish();
}

function decodeRequest(bytes: Uint8Array): ChangesPoll {
  const fields = decodePeerMessage(peerWire.ChangesRequest, bytes);
  const { partitions, indexes, after, upTo, keysOnly, maxBytes, previous: withPrevious } = fields;
  checkIndexes(partitions, indexes);
  const ranges = fields.ranges.map(({ startKey, endKey }): KeyRange => {
    return { startKey: startKey ?? NO_BYTES, endKey: endKey ?? null };
  });
  const previous = { withPrevious, needsAllPrevious: !fields.previousInParts, isEtcd: fields.isEtcd };
  return { partitions, indexes, ranges, after, within: orNull(fields.within), upTo, ...previous, keysOnly, maxBytes };
}

function encodeResponse({ changes, to, within, applied, newest }: ChangesResponse): Uint8Array {
  return peerWire.ChangesAnswer.encode({
    changes: changes.map(fieldsOf),
    to,
    within: within ?? NO_BYTES,
    indexes: [...applied],
    newest,
  }).finish();
}

function decodeResponse(bytes: Uint8Array): ChangesResponse {
  const { changes, to, within, indexes, newest } = decodePeerMessage(peerWire.ChangesAnswer, bytes);
  return { changes: changes.map(changeOf), to, within: orNull(within), applied: indexes, newest };
}

function fieldsOf(change: Change): ChangeFields {
  const { revision, partition, bytes, keyStart, keyLength, recordStart, recordLength, position, previous } = change;
  return {
    revision,
    partition,
    key: bytes.subarray(keyStart, keyStart + keyLength),
    record: bytes.subarray(recordStart, recordStart + recordLength),
    place: position ?? NO_BYTES,
    ...(previous !== undefined && { previous: previous ?? {} }),
  };
}

/** Copies the key and the record, so that the change does not keep the whole message in memory. */
function changeOf({ revision, partition, key, record, place, previous }: ChangeFields): Change {
  const keyBytes = key ?? NO_BYTES;
  const recordBytes = record ?? NO_BYTES;
  const bytes = new Uint8Array(keyBytes.length + recordBytes.length);
  bytes.set(keyBytes);
  bytes.set(recordBytes, keyBytes.length);
  const recordStart = keyBytes.length;
  return {
    kind: recordBytes.length === 0 ? 'expire' : changeKindOf(bytes, recordStart, revision ?? 0),
    revision: revision ?? 0,
    partition: partition ?? 0,
    bytes,
    keyStart: 0,
    keyLength: keyBytes.length,
    recordStart,
    recordLength: recordBytes.length,
    position: orNull(place),
    ...(previous && { previous: previous.revision ? storedVersionOf(previous) : null }),
  };
}

function orNull(bytes: Uint8Array | null | undefined): Uint8Array | null {
  return bytes && bytes.length > 0 ? Uint8Array.from(bytes) : null;
}
