import { unreachable } from '../../base/assert.ts';
import { writeUint53 } from '../../base/bytes.ts';
import { MAX_FRAME_ITEMS, TAG, encodeSnapshotFields, peerWire } from '../../encoding/codec/peer-protocol.ts';
import {
  bytesFieldBytes,
  varintBytes,
  varintFieldBytes,
  writeVarint,
  writeVarintField,
} from '../../encoding/codec/varint.ts';
import type { Entry } from '../raft/entry.ts';
import type {
  AppendMessage,
  AppendReply,
  CommitMessage,
  HeartbeatMessage,
  HeartbeatReply,
  Message,
  SnapshotMessage,
  TailMessage,
} from '../raft/message.ts';
import type { FrameBuilder } from './frame-builder.ts';

/**
 * Messages that are a RaftMessage of proto/peer.proto. The others are packed (heartbeat-packer.ts, append-packer.ts).
 */
export type SingleMessage = Exclude<
  Message,
  HeartbeatMessage | HeartbeatReply | AppendMessage | AppendReply | CommitMessage
>;

const T = TAG.message;
const { RaftMessageType, MemberRole } = peerWire;
export const ENTRY_KINDS: readonly Entry['kind'][] = ['normal', 'noop', 'config'];
export const MEMBER_ROLES = ['none', 'learner', 'voter'] as const;
/**
 * The maximum size of a message without entries and snapshot: 10 integers of 9 bytes, and flags. This length fits into
 * a one-byte varint.
 */
const MAX_PLAIN_BYTES = 120;
const MAX_LENGTH_BYTES = 5;
/** Up to about this length a loop is faster than `set`. */
const SHORT_COPY_BYTES = 64;

/**
 * Encodes the message by hand into the frame, so that entries are copied only once. Writes nothing
 * and returns false if the message may need more than `room` bytes.
 */
export function writeMessage(frame: FrameBuilder, message: SingleMessage, room: number): boolean {
  if (message.type === 'tail') return writeTail(frame, message, room);
  if (message.type === 'snapshot') return writeSnapshot(frame, message, room);
  if (room < 2 + MAX_PLAIN_BYTES) return false;
  frame.items++;
  frame.reserve(2 + MAX_PLAIN_BYTES);
  const { bytes } = frame;
  const start = frame.at;
  bytes[start] = TAG.frame.messages;
  const end = writePlain(bytes, start + 2, message);
  bytes[start + 1] = end - start - 2;
  frame.at = end;
  return true;
}

type PlainMessage = Exclude<SingleMessage, TailMessage | SnapshotMessage>;

function writePlain(bytes: Uint8Array, offset: number, message: PlainMessage): number {
  switch (message.type) {
    case 'append_reject': {
      let at = writeEnvelope(bytes, offset, RaftMessageType.APPEND_REJECT, message);
      at = writeVarintField(bytes, at, T.index, message.rejectedIndex);
      at = writeVarintField(bytes, at, T.logTerm, message.hintTerm);
      at = writeFixed(bytes, at, T.clock, message.clock);
      at = writeVarintField(bytes, at, T.hintIndex, message.hintIndex);
      return writeLateFlag(bytes, at, T.lost, message.lost);
    }
    case 'vote': {
      let at = writeEnvelope(bytes, offset, RaftMessageType.VOTE, message);
      at = writeVarintField(bytes, at, T.index, message.lastIndex);
      at = writeVarintField(bytes, at, T.logTerm, message.lastTerm);
      at = writeVarintField(bytes, at, T.pre, message.pre ? 1 : 0);
      return writeLateFlag(bytes, at, T.transfer, message.transfer);
    }
    case 'vote_reply': {
      let at = writeEnvelope(bytes, offset, RaftMessageType.VOTE_REPLY, message);
      at = writeFixed(bytes, at, T.clock, message.clock);
      at = writeVarintField(bytes, at, T.granted, message.granted ? 1 : 0);
      return writeVarintField(bytes, at, T.pre, message.pre ? 1 : 0);
    }
    case 'timeout_now':
      return writeEnvelope(bytes, offset, RaftMessageType.TIMEOUT_NOW, message);
    case 'read': {
      const at = writeEnvelope(bytes, offset, RaftMessageType.READ, message);
      return writeVarintField(bytes, at, T.token, message.token);
    }
    case 'read_reply': {
      let at = writeEnvelope(bytes, offset, RaftMessageType.READ_REPLY, message);
      at = writeVarintField(bytes, at, T.index, message.index);
      at = writeVarintField(bytes, at, T.token, message.token);
      at = writeFixed(bytes, at, T.clock, message.clock);
      return writeVarintField(bytes, at, T.refused, message.refused ? 1 : 0);
    }
    case 'damaged':
      return writeEnvelope(bytes, offset, RaftMessageType.DAMAGED, message);
    case 'repair': {
      const at = writeEnvelope(bytes, offset, RaftMessageType.REPAIR, message);
      return writeVarintField(bytes, at, T.token, message.token);
    }
    case 'repair_reply': {
      let at = writeEnvelope(bytes, offset, RaftMessageType.REPAIR_REPLY, message);
      at = writeVarintField(bytes, at, T.index, message.lastIndex);
      return writeVarintField(bytes, at, T.token, message.token);
    }
    case 'term_notice':
      return writeEnvelope(bytes, offset, RaftMessageType.TERM_NOTICE, message);
    default:
      return unreachable(message);
  }
}

function writeTail(frame: FrameBuilder, message: TailMessage, room: number): boolean {
  const { entries } = message;
  const entriesBytes = entries.reduce((sum, entry) => sum + entryItemBytes(entryBodyBytes(entry)), 0);
  const maxBytes = 1 + MAX_LENGTH_BYTES + MAX_PLAIN_BYTES + entriesBytes;
  if (maxBytes > room || entries.length >= MAX_FRAME_ITEMS / 2) return false;
  const plain = new Uint8Array(MAX_PLAIN_BYTES);
  let plainBytes = writeEnvelope(plain, 0, RaftMessageType.TAIL, message);
  plainBytes = writeVarintField(plain, plainBytes, T.index, message.prevIndex);
  plainBytes = writeVarintField(plain, plainBytes, T.logTerm, message.prevTerm);
  frame.items += 1 + entries.length;
  frame.reserve(maxBytes);
  const { bytes } = frame;
  bytes[frame.at] = TAG.frame.messages;
  let at = writeVarint(bytes, frame.at + 1, plainBytes + entriesBytes);
  bytes.set(plain.subarray(0, plainBytes), at);
  at += plainBytes;
  for (const entry of entries) at = writeEntry(bytes, at, entry);
  frame.at = at;
  return true;
}

function entryBodyBytes(entry: Entry): number {
  const fixedBytes = (entry.kind === 'normal' ? 0 : 2) + (entry.revision === 0 ? 0 : 9);
  return varintFieldBytes(entry.term) + fixedBytes + bytesFieldBytes(entry.data.length);
}

function entryItemBytes(bodyBytes: number): number {
  return 1 + varintBytes(bodyBytes) + bodyBytes;
}

function writeEntry(bytes: Uint8Array, offset: number, entry: Entry): number {
  bytes[offset] = T.entries;
  let at = writeVarint(bytes, offset + 1, entryBodyBytes(entry));
  at = writeVarintField(bytes, at, TAG.entry.term, entry.term);
  if (entry.kind !== 'normal') at = writeVarintField(bytes, at, TAG.entry.kind, ENTRY_KINDS.indexOf(entry.kind));
  at = writeFixed(bytes, at, TAG.entry.revision, entry.revision);
  return writeBytes(bytes, at, TAG.entry.data, entry.data);
}

function writeSnapshot(frame: FrameBuilder, message: SnapshotMessage, room: number): boolean {
  const { snapshot } = message;
  const { configuration } = snapshot;
  const body = encodeSnapshotFields({
    index: snapshot.index,
    term: snapshot.term,
    revision: snapshot.revision,
    members: configuration.members.map(({ id, nodeId, incarnation, incoming, outgoing }) => ({
      id,
      nodeId,
      incarnation,
      incoming: incoming === 'voter' ? MemberRole.VOTER : incoming === 'learner' ? MemberRole.LEARNER : MemberRole.NONE,
      outgoing,
    })),
    joint: configuration.joint,
    configIndex: snapshot.configIndex,
    floor: snapshot.floor,
  });
  const plain = new Uint8Array(MAX_PLAIN_BYTES);
  const plainBytes = writeEnvelope(plain, 0, RaftMessageType.SNAPSHOT, message);
  const maxBytes = 2 + 2 * MAX_LENGTH_BYTES + plainBytes + 2 + body.length;
  if (maxBytes > room) return false;
  frame.items++;
  frame.reserve(maxBytes);
  const { bytes } = frame;
  bytes[frame.at] = TAG.frame.messages;
  let at = writeVarint(bytes, frame.at + 1, plainBytes + 2 + varintBytes(body.length) + body.length);
  bytes.set(plain.subarray(0, plainBytes), at);
  at += plainBytes;
  bytes[at++] = T.snapshot;
  bytes[at++] = 1;
  at = writeVarint(bytes, at, body.length);
  bytes.set(body, at);
  frame.at = at + body.length;
  return true;
}

function writeEnvelope(bytes: Uint8Array, offset: number, type: number, message: Message): number {
  bytes[offset] = T.type;
  bytes[offset + 1] = type;
  let at = writeVarintField(bytes, offset + 2, T.group, message.group);
  at = writeVarintField(bytes, at, T.from, message.from);
  at = writeVarintField(bytes, at, T.to, message.to);
  return writeVarintField(bytes, at, T.term, message.term);
}

export function writeFixed(bytes: Uint8Array, offset: number, tag: number, value: number): number {
  if (value === 0) return offset;
  bytes[offset] = tag;
  writeUint53(bytes, offset + 1, value);
  return offset + 9;
}

/** A flag whose field number is above 15: its tag has a second byte, which is 1 up to number 31. */
function writeLateFlag(bytes: Uint8Array, offset: number, tag: number, value: boolean): number {
  if (!value) return offset;
  bytes[offset] = tag;
  bytes[offset + 1] = 1;
  bytes[offset + 2] = 1;
  return offset + 3;
}

export function writeBytes(bytes: Uint8Array, offset: number, tag: number, value: Uint8Array): number {
  const { length } = value;
  if (length === 0) return offset;
  bytes[offset] = tag;
  const at = writeVarint(bytes, offset + 1, length);
  if (length <= SHORT_COPY_BYTES) for (let i = 0; i < length; i++) bytes[at + i] = value[i]!;
  else bytes.set(value, at);
  return at + length;
}
