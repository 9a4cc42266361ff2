import { copyInto, writeUint53 } from '../../base/bytes.ts';
import { MAX_FRAME_ITEMS, TAG } from '../../encoding/codec/peer-protocol.ts';
import { MAX_VARINT_BYTES, writeVarint } from '../../encoding/codec/varint.ts';
import type { Entry } from '../raft/entry.ts';
import type { AppendMessage, CommitMessage } from '../raft/message.ts';
import { PACKED_HEAD_BYTES, type FrameBuilder } from './frame-builder.ts';
import { ENTRY_KINDS } from './message-writer.ts';

const REVISION_BYTES = 8;
/** The maximum sizes of a row without its entries, and of an entry without its data. */
const MAX_ROW_BYTES = 8 * MAX_VARINT_BYTES;
const MAX_ENTRY_BYTES = 2 * MAX_VARINT_BYTES + 1 + REVISION_BYTES;
const NO_ENTRIES: readonly Entry[] = [];

/**
 * Adds the message to the item that all groups share (PEER-PROTOCOL.md, "Packed appends"). Writes nothing and returns
 * false if the message may need more than `room` bytes.
 */
export function packAppend(frame: FrameBuilder, message: AppendMessage | CommitMessage, room: number): boolean {
  const entries = message.type === 'append' ? message.entries : NO_ENTRIES;
  let maxBytes = MAX_ROW_BYTES;
  for (const { data } of entries) maxBytes += MAX_ENTRY_BYTES + data.length;
  if (PACKED_HEAD_BYTES + maxBytes > room || entries.length >= MAX_FRAME_ITEMS / 2) return false;
  frame.items += 1 + entries.length;
  frame.beginRow(TAG.frame.appends, maxBytes);
  const { bytes } = frame;
  let at = writeVarint(bytes, frame.at, message.group);
  at = writeVarint(bytes, at, message.from);
  at = writeVarint(bytes, at, message.to);
  at = writeVarint(bytes, at, message.term);
  at = writeVarint(bytes, at, message.commit);
  if (message.type === 'commit') bytes[at++] = 0;
  else {
    at = writeVarint(bytes, at, 1 + entries.length);
    at = writeVarint(bytes, at, message.prevIndex);
    at = writeVarint(bytes, at, message.prevTerm);
    for (const entry of entries) at = packEntry(bytes, at, entry);
  }
  frame.endRow(at);
  return true;
}

function packEntry(bytes: Uint8Array, offset: number, { term, kind, revision, data }: Entry): number {
  let at = writeVarint(bytes, offset, term);
  bytes[at++] = kind === 'normal' ? 0 : ENTRY_KINDS.indexOf(kind);
  writeUint53(bytes, at, revision);
  at = writeVarint(bytes, at + REVISION_BYTES, data.length);
  copyInto(bytes, at, data);
  return at + data.length;
}
