// A writer and a buffer for each message would cost more than encoding a small message. So the generated code writes
// small frames one behind the other into a shared slab, which is freed when none of its frames is referenced.

import protobuf from 'protobufjs/minimal.js';
import { copyBytes } from '../../base/bytes.ts';
import { FRAME_HEADER_BYTES, writeFrameHeader } from './frame.ts';

const SLAB_BYTES = 16 << 10;
/** A slab with less room is not used again. */
const MIN_ROOM_BYTES = 2 << 10;
/** A larger frame keeps the spare room of its buffer, because a copy would double its memory. */
const MAX_COPIED_FRAME_BYTES = 2 << 20;
/** A frame that fills this share of its buffer is not worth a copy. */
const MIN_FILLED_SHARE = 3 / 4;
const TRAILER_BYTES = 1 << 10;

/** Leaves room behind a large value. Otherwise the value would fill its buffer, and the next field would double it. */
class FrameWriter extends protobuf.BufferWriter {
  static override alloc(size: number): Buffer {
    return Buffer.allocUnsafe(size + TRAILER_BYTES);
  }
}

/** The writer whose slab has room. It is null while a message is being written, so an error cannot leave it in use. */
let spare: protobuf.Writer | null = null;

/** Returns the message with its length in front. */
export function encodeFrame<T>(type: { encode(fields: T, writer: protobuf.Writer): unknown }, fields: T): Uint8Array {
  const writer = spare ?? newWriter();
  spare = null;
  const { buf: slab, pos: start } = writer;
  writer.pos += FRAME_HEADER_BYTES;
  type.encode(fields, writer);
  const { buf, pos: end } = writer;
  writeFrameHeader(buf, start, end - start - FRAME_HEADER_BYTES);
  // The writer moves a message that outgrows the slab into a larger buffer.
  if (buf !== slab && end - start <= Math.min(MAX_COPIED_FRAME_BYTES, MIN_FILLED_SHARE * buf.length)) {
    return copyBytes(buf, start, end - start);
  }
  if (buf === slab && SLAB_BYTES - end >= MIN_ROOM_BYTES) spare = writer;
  return new Uint8Array(buf.buffer, buf.byteOffset + start, end - start);
}

function newWriter(): protobuf.Writer {
  const writer = new FrameWriter();
  writer.buf = Buffer.allocUnsafeSlow(SLAB_BYTES);
  return writer;
}
