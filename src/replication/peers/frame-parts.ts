import { allocateUnfilled } from '../../base/allocate-unfilled.ts';
import { malformed } from '../../encoding/codec/peer-fields.ts';
import { PEER_HEADER_BYTES, writePeerHead } from '../../encoding/codec/peer-frame.ts';
import { TAG } from '../../encoding/codec/peer-protocol.ts';
import { varintBytes, writeVarint, writeVarintField } from '../../encoding/codec/varint.ts';

/** A part of the body of a long frame, which travels in a frame of its own. */
export interface FramePart {
  /** Length of the whole body in its first part, 0 in the others. */
  readonly totalBytes: number;
  readonly data: Uint8Array;
}

/** Header, tags, two lengths, the total. */
const MAX_HEAD_BYTES = PEER_HEADER_BYTES + 20;

/** The bytes of a part's frame in front of its data. */
export function partHead({ totalBytes, data }: FramePart): Uint8Array {
  const head = new Uint8Array(MAX_HEAD_BYTES);
  const totalField = totalBytes === 0 ? 0 : 1 + varintBytes(totalBytes);
  const length = totalField + 1 + varintBytes(data.length) + data.length;
  head[PEER_HEADER_BYTES] = TAG.frame.part;
  let at = writeVarint(head, PEER_HEADER_BYTES + 1, length);
  at = writeVarintField(head, at, TAG.part.totalBytes, totalBytes);
  head[at] = TAG.part.data;
  at = writeVarint(head, at + 1, data.length);
  writePeerHead(head, at, data);
  return head.subarray(0, at);
}

/** Joins the parts of a long frame's body. */
export class FrameParts {
  readonly #maxBytes: number;
  #parts: Uint8Array[] = [];
  #totalBytes = 0;
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** The whole body after its last part, else null. Throws `protocol_error`. */
  add({ totalBytes, data }: FramePart): Uint8Array | null {
    if (totalBytes > 0 !== (this.#totalBytes === 0)) throw malformed('a part that follows the last one', 'another');
    if (totalBytes > this.#maxBytes) throw malformed(`at most ${this.#maxBytes} bytes in parts`, `${totalBytes}`);
    if (totalBytes > 0) this.#totalBytes = totalBytes;
    this.#parts.push(data);
    this.#bytes += data.length;
    if (data.length === 0 || this.#bytes > this.#totalBytes) {
      throw malformed(`${this.#totalBytes} bytes in parts`, `an empty part, or ${this.#bytes} bytes`);
    }
    if (this.#bytes < this.#totalBytes) return null;
    const body = allocateUnfilled(this.#totalBytes);
    let at = 0;
    for (const part of this.#parts) {
      body.set(part, at);
      at += part.length;
    }
    this.#parts = [];
    this.#totalBytes = 0;
    this.#bytes = 0;
    return body;
  }
}
