import { readUint32, writeUint32 } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { crc32c } from './crc32c.ts';
import { FRAME_HEADER_BYTES, FrameSplitter } from './frame.ts';

/**
 * A frame between nodes: the length of the rest, the CRC32C of the body (both u32 little endian),
 * the body. The length includes the checksum, so `FrameSplitter` can read these frames too.
 */
const CHECKSUM_BYTES = 4;
export const PEER_HEADER_BYTES: number = FRAME_HEADER_BYTES + CHECKSUM_BYTES;

/** Writes the header of the frame `bytes[start .. end)`. The body is already there. */
export function writePeerHeader(bytes: Uint8Array, start: number, end: number): void {
  const body = start + PEER_HEADER_BYTES;
  writeUint32(bytes, start, end - body + CHECKSUM_BYTES);
  writeUint32(bytes, start + FRAME_HEADER_BYTES, crc32c(bytes.subarray(body, end)));
}

/** Writes the header of a frame in `head`. The body is `head` up to `end`, then `rest`. */
export function writePeerHead(head: Uint8Array, end: number, rest: Uint8Array): void {
  writeUint32(head, 0, end - PEER_HEADER_BYTES + rest.length + CHECKSUM_BYTES);
  writeUint32(head, FRAME_HEADER_BYTES, crc32c(rest, crc32c(head.subarray(PEER_HEADER_BYTES, end))));
}

export function encodePeerFrame(body: Uint8Array): Uint8Array {
  const frame = new Uint8Array(PEER_HEADER_BYTES + body.length);
  frame.set(body, PEER_HEADER_BYTES);
  writePeerHeader(frame, 0, frame.length);
  return frame;
}

/** Finds frames in a stream of chunks and checks them. */
export class PeerFrameSplitter {
  /** The body that `next` found: `bytes[start .. end)`. It is never overwritten. */
  bytes: Uint8Array = new Uint8Array(0);
  start = 0;
  end = 0;
  /** Frames that `next` found so far. */
  taken = 0;
  readonly #splitter: FrameSplitter;

  constructor(maxBodyBytes: number) {
    this.#splitter = new FrameSplitter(maxBodyBytes + CHECKSUM_BYTES);
  }

  /** A longer frame is refused before memory is allocated. */
  set maxBodyBytes(bytes: number) {
    this.#splitter.maxFrameBytes = bytes + CHECKSUM_BYTES;
  }

  /** True while only a part of a frame has arrived. */
  get inFrame(): boolean {
    return this.#splitter.inFrame;
  }

  push(chunk: Uint8Array): void {
    this.#splitter.push(chunk);
  }

  /** False when the next frame is incomplete. Throws `too_large`, `corruption` (wrong checksum). */
  next(): boolean {
    const splitter = this.#splitter;
    if (!splitter.next()) return false;
    const { bytes, start, end } = splitter;
    const length = end - start;
    if (length < CHECKSUM_BYTES) {
      throw new CairnError(
        'corruption',
        'a message from another node is truncated: ' +
          `its ${length} bytes cannot hold a checksum of ${CHECKSUM_BYTES} bytes`,
      );
    }
    const expected = readUint32(bytes, start);
    const found = crc32c(bytes.subarray(start + CHECKSUM_BYTES, end));
    if (found !== expected) {
      throw new CairnError(
        'corruption',
        `a message from another node was damaged in transit: expected the checksum ${expected}, found ${found}`,
      );
    }
    this.bytes = bytes;
    this.start = start + CHECKSUM_BYTES;
    this.end = end;
    this.taken++;
    return true;
  }
}
