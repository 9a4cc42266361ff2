import { PEER_HEADER_BYTES, writePeerHeader } from '../../encoding/codec/peer-frame.js';
import { writeVarint } from '../../encoding/codec/varint.js';

const SLAB_BYTES = 64 << 10;
/** The length of a packed item is a varint that is padded to this size, so that the item can grow in place. */
const LENGTH_BYTES = 4;
/** The tag and the length of a packed item. */
export const PACKED_HEAD_BYTES: number = 2 + LENGTH_BYTES;
/** With less room than this left a new frame begins in a new slab. */
const MIN_ROOM_BYTES = 4 << 10;

/**
 * Builds the next frame of one connection. Items are encoded directly into a slab, so their bytes are copied only once.
 * A finished frame is never overwritten: the next frame follows it in the slab.
 */
export class FrameBuilder {
  bytes: Uint8Array = new Uint8Array(0);
  /** Where the next item begins. */
  at = 0;
  /** Items in the frame, entries included. */
  items = 0;
  #start = 0;
  /** The tag of the frame's last packed item, or 0, and the offsets of its rows within the frame. */
  #packedTag = 0;
  #rowsStart = 0;
  #rowsEnd = 0;

  /** Length of the frame so far, with its header. */
  get pendingBytes(): number {
    return this.at - this.#start;
  }

  /** Makes sure that `size` bytes fit at `at`. */
  reserve(size: number): void {
    const isFirst = this.at === this.#start;
    const needed = isFirst ? PEER_HEADER_BYTES + Math.max(size, MIN_ROOM_BYTES) : size;
    if (this.bytes.length - this.at < needed) {
      const pending = this.pendingBytes;
      const slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, 2 * pending, pending + needed));
      slab.set(this.bytes.subarray(this.#start, this.at));
      // A plain Uint8Array, not a Buffer: the writers are faster when they see only one class of
      // arrays.
      this.bytes = new Uint8Array(slab.buffer);
      this.#start = 0;
      this.at = pending;
    }
    if (isFirst) this.at += PEER_HEADER_BYTES;
  }

  /** Makes room at `at` for a row of a packed item. Begins a new item unless the frame ends with one of this tag. */
  beginRow(tag: number, maxBytes: number): void {
    this.reserve(PACKED_HEAD_BYTES + maxBytes);
    if (tag === this.#packedTag && this.pendingBytes === this.#rowsEnd) return;
    this.at = writeVarint(this.bytes, this.at, tag) + LENGTH_BYTES;
    this.#packedTag = tag;
    this.#rowsStart = this.pendingBytes;
  }

  /** Adds the row that ends at `end` to its item. */
  endRow(end: number): void {
    this.at = end;
    this.#rowsEnd = this.pendingBytes;
    const { bytes } = this;
    const length = this.#rowsEnd - this.#rowsStart;
    const at = end - length - LENGTH_BYTES;
    bytes[at] = length | 0x80;
    bytes[at + 1] = (length >>> 7) | 0x80;
    bytes[at + 2] = (length >>> 14) | 0x80;
    bytes[at + 3] = length >>> 21;
  }

  /** The finished frame, or null when there is nothing in it. */
  take(): Uint8Array | null {
    if (this.at === this.#start) return null;
    const frame = this.bytes.subarray(this.#start, this.at);
    writePeerHeader(this.bytes, this.#start, this.at);
    this.#start = this.at;
    this.items = 0;
    this.#packedTag = 0;
    return frame;
  }

  /** Drops the frame so far. */
  clear(): void {
    this.bytes = new Uint8Array(0);
    this.at = 0;
    this.items = 0;
    this.#start = 0;
    this.#packedTag = 0;
  }
}
