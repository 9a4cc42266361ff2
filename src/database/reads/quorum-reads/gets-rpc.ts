// The RPC of remote-gets.ts. Both bodies are varints and byte strings without field tags (see GETS in peer.proto). The
// decoded keys and values are views of the received frame.

import { copyInto } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import type { Principal } from '../../../base/principal.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import { MAX_VARINT_BYTES, VarintReader, writeVarint } from '../../../encoding/codec/varint.ts';
import type { StoredVersion } from '../../../encoding/codec/versions.ts';
import type { Rpc } from '../../../replication/peers/rpc.ts';
import type { MemberId } from '../../../replication/raft/entry.ts';

export interface ForwardedGet {
  readonly bytes: Uint8Array;
  /** '' without authentication. */
  readonly user: Principal;
}

export interface GetsRequest {
  /** The partitions whose term the receiver reports as a follower. */
  readonly partitions: readonly number[];
  /** The keys that the receiver reads as a leader. */
  readonly gets: readonly ForwardedGet[];
}

export interface FollowerTerm {
  readonly term: number;
  /** NO_MEMBER if the node cannot confirm reads of the partition. */
  readonly member: MemberId;
}

/** What a leader has read. The result is valid if another of the `voters` was in `term` after the get began. */
export interface LeaderResult {
  readonly term: number;
  readonly voters: readonly MemberId[];
  readonly version: StoredVersion | null;
}

/** The result of a get that must be forwarded on its own. No follower can confirm this result. */
export const DECLINED: LeaderResult = { term: 0, voters: [], version: null };

export interface GetsResponse {
  readonly terms: readonly FollowerTerm[];
  readonly results: readonly LeaderResult[];
}

export const GETS: Rpc<GetsRequest, GetsResponse> = {
  number: peerWire.Rpc.GETS,
  request: {
    encode: encodeRequest,
    decode: (bytes) =>
      decode(bytes, (reader) => ({ partitions: readList(reader, readNumber), gets: readList(reader, readGet) })),
  },
  response: {
    encode: encodeResponse,
    decode: (bytes) =>
      decode(bytes, (reader) => ({ terms: readList(reader, readTerm), results: readList(reader, readResult) })),
  },
};

/** The most UTF-8 bytes of one UTF-16 code unit. */
const MAX_CHARACTER_BYTES = 3;

function encodeRequest({ partitions, gets }: GetsRequest): Uint8Array {
  let maxBytes = (2 + partitions.length + 2 * gets.length) * MAX_VARINT_BYTES;
  for (const { bytes, user } of gets) maxBytes += bytes.length + user.length * MAX_CHARACTER_BYTES;
  const body = Buffer.allocUnsafe(maxBytes);
  let at = writeVarint(body, writeNumbers(body, 0, partitions), gets.length);
  for (const { bytes, user } of gets) at = writeText(body, writeBytes(body, at, bytes), user);
  return body.subarray(0, at);
}

function encodeResponse({ terms, results }: GetsResponse): Uint8Array {
  let maxBytes = (2 + 2 * terms.length) * MAX_VARINT_BYTES;
  for (const { voters, version } of results) {
    maxBytes += (6 + voters.length) * MAX_VARINT_BYTES;
    if (version !== null) maxBytes += version.value.length + version.contentType.length * MAX_CHARACTER_BYTES;
  }
  const body = Buffer.allocUnsafe(maxBytes);
  let at = writeVarint(body, 0, terms.length);
  for (const { term, member } of terms) at = writeVarint(body, writeVarint(body, at, term), member);
  at = writeVarint(body, at, results.length);
  for (const { term, voters, version } of results) {
    at = writeNumbers(body, writeVarint(body, at, term), voters);
    at = writeVarint(body, at, version?.revision ?? 0);
    if (version === null) continue;
    at = writeVarint(body, writeBytes(body, at, version.value), version.expiresAtMs);
    at = writeText(body, at, version.contentType);
  }
  return body.subarray(0, at);
}

function writeNumbers(body: Uint8Array, offset: number, numbers: readonly number[]): number {
  let at = writeVarint(body, offset, numbers.length);
  for (const number of numbers) at = writeVarint(body, at, number);
  return at;
}

function writeBytes(body: Uint8Array, offset: number, bytes: Uint8Array): number {
  const at = writeVarint(body, offset, bytes.length);
  copyInto(body, at, bytes);
  return at + bytes.length;
}

function writeText(body: Uint8Array, offset: number, text: string): number {
  return text === '' ? writeVarint(body, offset, 0) : writeBytes(body, offset, Buffer.from(text));
}

function decode<T>(bytes: Uint8Array, read: (reader: VarintReader) => T): T {
  // Views of a plain array cost less than views of a Buffer.
  const plain = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
  try {
    return read(new VarintReader(plain, 0, plain.length, 'a batch of forwarded gets'));
  } catch (error) {
    throw new CairnError('protocol_error', (error as Error).message, { cause: error });
  }
}

function readList<T>(reader: VarintReader, readItem: (reader: VarintReader) => T): T[] {
  const items: T[] = [];
  for (let left = reader.varint(); left > 0; left--) items.push(readItem(reader));
  return items;
}

function readNumber(reader: VarintReader): number {
  return reader.varint();
}

function readBytes(reader: VarintReader): Uint8Array {
  return reader.bytes.subarray(reader.skip(reader.varint()), reader.at);
}

function readText(reader: VarintReader): string {
  const length = reader.varint();
  if (length === 0) return '';
  return Buffer.from(reader.bytes.buffer, reader.bytes.byteOffset + reader.skip(length), length).toString();
}

function readGet(reader: VarintReader): ForwardedGet {
  return { bytes: readBytes(reader), user: readText(reader) };
}

function readTerm(reader: VarintReader): FollowerTerm {
  return { term: reader.varint(), member: reader.varint() };
}

function readResult(reader: VarintReader): LeaderResult {
  const term = reader.varint();
  const voters = readList(reader, readNumber);
  const revision = reader.varint();
  if (revision === 0) return { term, voters, version: null };
  const version = { value: readBytes(reader), revision, expiresAtMs: reader.varint(), contentType: readText(reader) };
  return { term, voters, version };
}
