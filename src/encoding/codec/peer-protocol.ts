import protobuf from 'protobufjs/minimal.js';
import { decode } from './client-protocol.ts';
import { cairn } from './generated/peer.js';
import { encodePeerFrame } from './peer-frame.ts';

/**
 * Names and limits of the protocol between nodes (peers/PEER-PROTOCOL.md), and the codec of its
 * rare frames. The frequent ones are written and read by hand in peers/.
 */
export const PEER_MAGIC = 0x504e_5243;
/** The minor version is the highest cluster version that a node can run (base/versions.ts). */
export const PEER_MAJOR = 2;
/** The largest body before the hello is accepted. */
export const MAX_PEER_HELLO_BYTES = 16 << 10;
/** The most messages, heartbeats, entries, requests and answers in one frame: each costs memory. */
export const MAX_FRAME_ITEMS = 1 << 18;
/**
 * The largest revision or clock that a message may contain (all fixed64 fields). After accepting a timestamp, a node
 * issues only higher revisions. This limit leaves a year of revisions below 2^53, so that a peer cannot crash a node or
 * keep it from starting (rule revisions-only-rise).
 */
export const MAX_PEER_REVISION: number = Number.MAX_SAFE_INTEGER - 365 * 86_400_000 * 4096;

export const peerWire: typeof cairn.peer.v1 = cairn.peer.v1;
export type PeerFrameFields = cairn.peer.v1.PeerFrame.$Properties;
export type PeerFrame = cairn.peer.v1.PeerFrame;
export type HelloFields = cairn.peer.v1.Hello.$Properties;
export type SnapshotFields = cairn.peer.v1.Snapshot.$Properties;
export type ContentFields = cairn.peer.v1.Content.$Properties;
export type LockedChangeFields = cairn.peer.v1.LockedChange.$Properties;
export type FoundBranchFields = cairn.peer.v1.FoundBranch.$Properties;
export type AttemptFields = cairn.peer.v1.Attempt.$Properties;
export type RetryFields = cairn.peer.v1.Retry.$Properties;
export type AgeFields = cairn.peer.v1.Age.$Properties;

/**
 * The tag of each field on the wire: number * 8 + wire type. The hand-written encoder and decoder
 * share them; the numbers are those of proto/peer.proto.
 */
export const TAG = {
  frame: {
    messages: 0x0a,
    heartbeats: 0x12,
    heartbeatReplies: 0x1a,
    requests: 0x22,
    answers: 0x2a,
    ping: 0x32,
    pong: 0x3a,
    bulkChunk: 0x5a,
    part: 0x7a,
    appends: 0x82,
    appendReplies: 0x8a,
  },
  message: {
    type: 0x08,
    group: 0x10,
    from: 0x18,
    to: 0x20,
    term: 0x28,
    index: 0x30,
    logTerm: 0x38,
    commit: 0x40,
    token: 0x48,
    clock: 0x51,
    hintIndex: 0x58,
    entries: 0x62,
    refused: 0x68,
    granted: 0x70,
    pre: 0x78,
    transfer: 0x80,
    lost: 0x88,
    snapshot: 0x92,
  },
  entry: { term: 0x08, kind: 0x10, revision: 0x19, data: 0x22 },
  heartbeats: { token: 0x08, clock: 0x11, confirmedClock: 0x19, rows: 0x22 },
  heartbeatReplies: { token: 0x08, clock: 0x11, rows: 0x1a },
  request: { id: 0x08, body: 0x12, timeoutMs: 0x18, rpc: 0x20 },
  answer: { id: 0x08, body: 0x12, status: 0x18 },
  ping: { id: 0x08, clock: 0x11, logPosition: 0x18 },
  bulkChunk: { data: 0x0a },
  part: { totalBytes: 0x08, data: 0x12 },
} as const;

/**
 * Reads 64-bit fields as numbers and refuses those above 2^53 - 1, also when the library `long` is
 * installed. Drops unknown fields.
 */
class PeerReader extends protobuf.Reader {
  constructor(bytes: Uint8Array) {
    super(bytes);
    this.discardUnknown = true;
  }

  // The base class declares Long; the generated code (--force-number) expects numbers.
  override uint64(): never {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 8; i++) {
      if (this.pos >= this.len) throw new RangeError('a message from another node ends in the middle of an integer');
      const byte = this.buf[this.pos++]!;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return checked(value) as never;
      scale *= 0x80;
    }
    throw new RangeError('a message from another node has an integer that is not below 2^53');
  }

  override fixed64(): never {
    const low = this.fixed32();
    const value = this.fixed32() * 0x1_0000_0000 + low;
    if (value > MAX_PEER_REVISION)
      throw new RangeError(
        `another node sent an invalid revision: expected at most revision ${MAX_PEER_REVISION}, found ${value}`,
      );
    return value as never;
  }
}

function checked(value: number): number {
  if (value > Number.MAX_SAFE_INTEGER)
    throw new RangeError(
      `a message between nodes has an invalid number: expected an integer below 2^53, found ${value}`,
    );
  return value;
}

/** Decodes the body of a frame. Throws `protocol_error`. Byte fields are views of `bytes`. */
export function decodePeerFrame(bytes: Uint8Array, start: number, end: number): PeerFrame {
  return decode(peerWire.PeerFrame, bytes, start, end, PeerReader);
}

/** Decodes a message that travels as an opaque body. Throws `protocol_error`. */
export function decodePeerMessage<T>(type: { decode(reader: protobuf.Reader): T }, bytes: Uint8Array): T {
  return decode(type, bytes, 0, bytes.length, PeerReader);
}

export function encodeSnapshotFields(fields: SnapshotFields): Uint8Array {
  return peerWire.Snapshot.encode(fields).finish();
}

/** Encodes a whole frame, header and body. For rare frames. */
export function encodePeerFields(fields: PeerFrameFields): Uint8Array {
  return encodePeerFrame(peerWire.PeerFrame.encode(fields).finish());
}
