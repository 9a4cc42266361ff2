import { assert } from '../../base/assert.ts';
import { TAG } from '../../encoding/codec/peer-protocol.ts';
import { writeVarint, writeVarintField } from '../../encoding/codec/varint.ts';
import type { AppendReply, HeartbeatMessage, HeartbeatReply } from '../raft/message.ts';
import type { FrameBuilder } from './frame-builder.ts';
import { writeFixed } from './message-writer.ts';

/** The largest clock difference whose zigzag encoding stays below 2^53. A larger difference starts a new batch. */
const MAX_DIFFERENCE = 2 ** 51;
/**
 * A row has at most 7 numbers of 8 bytes; the head of a batch two tags, two lengths, one varint and
 * two fixed numbers.
 */
export const MAX_ROW_BYTES = 56;
const MAX_HEAD_BYTES = 48;
const MAX_ROWS = 4096;

/**
 * Collects the heartbeats and replies for one node during a loop turn, and writes them to the end
 * of the frame. All groups with the same round share one item. Each has a row of small numbers in
 * it, about 12 bytes instead of 40. Replies to appends are packed like replies to heartbeats.
 */
export class HeartbeatPacker {
  #heartbeats: HeartbeatMessage[] = [];
  #replies: HeartbeatReply[] = [];
  #appendReplies: AppendReply[] = [];

  /** An approximate upper bound on the bytes that `writeTo` writes. */
  get maxBytes(): number {
    return (this.#heartbeats.length + this.#replies.length + this.#appendReplies.length) * MAX_ROW_BYTES;
  }

  add(message: HeartbeatMessage | HeartbeatReply | AppendReply): void {
    if (message.type === 'heartbeat') this.#heartbeats.push(message);
    else if (message.type === 'append_reply') this.#appendReplies.push(message);
    else this.#replies.push(message);
  }

  writeTo(frame: FrameBuilder): void {
    if (this.maxBytes === 0) return;
    // These come first, because a leader answers a heartbeat reply by asking for missing acknowledgements.
    const appendReplies = this.#appendReplies;
    for (let from = 0; from < appendReplies.length;) from = writeReplies(frame, appendReplies, from);
    const heartbeats = this.#heartbeats;
    for (let from = 0; from < heartbeats.length;) from = writeHeartbeats(frame, heartbeats, from);
    const replies = this.#replies;
    for (let from = 0; from < replies.length;) from = writeReplies(frame, replies, from);
    this.clear();
  }

  clear(): void {
    this.#heartbeats = [];
    this.#replies = [];
    this.#appendReplies = [];
  }
}

/** Rows are encoded here first, because their total length precedes them in the frame. */
const scratch = new Uint8Array(MAX_ROWS * MAX_ROW_BYTES);

/** Writes the heartbeats from `from` on that can share an item. Returns the index after them. */
function writeHeartbeats(frame: FrameBuilder, heartbeats: readonly HeartbeatMessage[], from: number): number {
  const { token, clock, confirmedClock } = heartbeats[from]!;
  let length = 0;
  let at = from;
  for (; at < heartbeats.length && at - from < MAX_ROWS; at++) {
    const row = heartbeats[at]!;
    const above = row.clock - clock;
    const confirmedAbove = row.confirmedClock - confirmedClock;
    if (row.token !== token || !isSmall(above) || !isSmall(confirmedAbove)) break;
    length = writeVarint(scratch, length, row.group);
    length = writeVarint(scratch, length, row.from);
    length = writeVarint(scratch, length, row.to);
    length = writeVarint(scratch, length, row.term);
    length = writeVarint(scratch, length, row.commit);
    length = writeVarint(scratch, length, zigzag(above));
    length = writeVarint(scratch, length, zigzag(confirmedAbove));
  }
  const T = TAG.heartbeats;
  writeBatch(frame, TAG.frame.heartbeats, T.rows, at - from, length, (bytes, offset) => {
    const next = writeFixed(bytes, writeVarintField(bytes, offset, T.token, token), T.clock, clock);
    return writeFixed(bytes, next, T.confirmedClock, confirmedClock);
  });
  return at;
}

function writeReplies(
  frame: FrameBuilder,
  replies: readonly HeartbeatReply[] | readonly AppendReply[],
  from: number,
): number {
  const { type, clock } = replies[from]!;
  const token = tokenOf(replies[from]!);
  let length = 0;
  let at = from;
  for (; at < replies.length && at - from < MAX_ROWS; at++) {
    const row = replies[at]!;
    const above = row.clock - clock;
    if (tokenOf(row) !== token || !isSmall(above)) break;
    length = writeVarint(scratch, length, row.group);
    length = writeVarint(scratch, length, row.from);
    length = writeVarint(scratch, length, row.to);
    length = writeVarint(scratch, length, row.term);
    length = writeVarint(scratch, length, row.index);
    length = writeVarint(scratch, length, zigzag(above));
  }
  const T = TAG.heartbeatReplies;
  const tag = type === 'append_reply' ? TAG.frame.appendReplies : TAG.frame.heartbeatReplies;
  writeBatch(frame, tag, T.rows, at - from, length, (bytes, offset) =>
    writeFixed(bytes, writeVarintField(bytes, offset, T.token, token), T.clock, clock),
  );
  return at;
}

function tokenOf(reply: HeartbeatReply | AppendReply): number {
  return reply.type === 'append_reply' ? 0 : reply.token;
}

const head = new Uint8Array(MAX_HEAD_BYTES);

function writeBatch(
  frame: FrameBuilder,
  tag: number,
  rowsTag: number,
  rows: number,
  rowsBytes: number,
  writeHead: (bytes: Uint8Array, offset: number) => number,
): void {
  assert(rows > 0, 'a batch has at least one row');
  let headBytes = writeHead(head, 0);
  head[headBytes] = rowsTag;
  headBytes = writeVarint(head, headBytes + 1, rowsBytes);
  frame.items += rows;
  frame.reserve(MAX_HEAD_BYTES + headBytes + rowsBytes);
  const { bytes } = frame;
  const at = writeVarint(bytes, writeVarint(bytes, frame.at, tag), headBytes + rowsBytes);
  bytes.set(head.subarray(0, headBytes), at);
  bytes.set(scratch.subarray(0, rowsBytes), at + headBytes);
  frame.at = at + headBytes + rowsBytes;
}

function isSmall(difference: number): boolean {
  return difference > -MAX_DIFFERENCE && difference < MAX_DIFFERENCE;
}

function zigzag(difference: number): number {
  return difference >= 0 ? 2 * difference : -2 * difference - 1;
}

/** The inverse of `zigzag`. */
export function unzigzag(value: number): number {
  return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
}
