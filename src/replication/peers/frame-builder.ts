import { PooledBuffer } from '../../base/pooled-buffer.ts';
import { PEER_HEADER_BYTES, writePeerHeader } from '../../encoding/codec/peer-frame.ts';
import { writeVarint } from '../../encoding/codec/varint.ts';

/** The length of a packed item is a varint that is padded to this size, so that the item can grow in place. */
const LENGTH_BYTES = 4;
/** The tag and the length of a packed item. */
export const PACKED_HEAD_BYTES: number = 2 + LENGTH_BYTES;

/** Builds the next frame of one connection. `at` is the length of the frame so far, with its header. */
export class FrameBuilder extends PooledBuffer {
  /** Items in the frame, entries included. */
  items = 0;
  /** The tag of the frame's last packed item, or 0, and the offsets of its rows within the frame. */
  #packedTag = 0;
  #rowsStart = 0;
  #rowsEnd = 0;

  override reserve(size: number): void {
    const headerBytes = this.at === 0 ? PEER_HEADER_BYTES : 0;
    super.reserve(headerBytes + size);
    this.at += headerBytes;
  }

  /** Makes room at `at` for a row of a packed item. Begins a new item unless the frame ends with one of this tag. */
  beginRow(tag: number, maxBytes: number): void {
    this.reserve(PACKED_HEAD_BYTES + maxBytes);
    if (tag === this.#packedTag && this.at === this.#rowsEnd) return;
    this.at = writeVarint(this.bytes, this.at, tag) + LENGTH_BYTES;
    this.#packedTag = tag;
    this.#rowsStart = this.at;
  }

  /** Adds the row that ends at `end` to its item. */
  endRow(end: number): void {
    this.at = end;
    this.#rowsEnd = this.at;
    const { bytes } = this;
    const length = this.#rowsEnd - this.#rowsStart;
    const at = end - length - LENGTH_BYTES;
    bytes[at] = length | 0x80;
    bytes[at + 1] = (length >>> 7) | 0x80;
    bytes[at + 2] = (length >>> 14) | 0x80;
    bytes[at + 3] = length >>> 21;
  }

  /** The finished frame, which the caller must release. Null when there is nothing in it. */
  take(): PooledBuffer | null {
    if (this.at === 0) return null;
    writePeerHeader(this.bytes, 0, this.at);
    this.items = 0;
    this.#packedTag = 0;
    return this.detach();
  }

  /** Drops the frame so far. */
  clear(): void {
    this.release();
    this.items = 0;
    this.#packedTag = 0;
  }
}
