import { copyBytes } from '../../../base/bytes.js';
import type { ByteWriter } from '../../../encoding/codec/items/byte-writer.js';
import { writeItemLines } from '../../../encoding/codec/items/item-line.js';
import { MAX_VARINT_BYTES, varintBytes, writeVarint } from '../../../encoding/codec/varint.js';
import type { ItemView, StoredItem } from '../../../encoding/codec/versions.js';
import { LastKey } from '../../../database/reads/scan-items.js';

const TAG_LINES = 0x2a;
const TAG_LINE_COUNT = 0x30;
const TAG_LAST_KEY = 0x3a;
const HEAD_BYTES = 1 + MAX_VARINT_BYTES;
/** Base64 makes a raw value longer by a third, so the line of a larger one may not fit a frame. */
const MAX_RAW_BYTES = 8 << 20;

/** Writes the fields `lines`, `line_count` and `last_key` of one RangePage (proto/client.proto). */
export class PageLines {
  count = 0;
  /** An item that is too large for a line. Such an item is always the last item of a read. */
  large: StoredItem | null = null;
  readonly #writer: ByteWriter;
  readonly #keysOnly: boolean;
  readonly #lastKey = new LastKey();

  /** `writer` is empty. */
  constructor(writer: ByteWriter, keysOnly: boolean) {
    this.#writer = writer;
    this.#keysOnly = keysOnly;
    // The length of the lines stands before them, and is known only at the end.
    writer.room(HEAD_BYTES);
    writer.length = HEAD_BYTES;
  }

  readonly take = (item: ItemView): void => {
    const { revision, expiresAtMs, contentType } = item;
    if (contentType !== '' && item.length > MAX_RAW_BYTES) {
      const key = copyBytes(item.key, item.keyStart, item.keyLength);
      this.large = { key, value: copyBytes(item.bytes, item.start, item.length), revision, expiresAtMs, contentType };
      return;
    }
    this.count += writeItemLines(this.#writer, item, this.#keysOnly);
    this.#lastKey.keep(item);
  };

  /** Returns the fields as a view of the writer. */
  end(): Uint8Array {
    const writer = this.#writer;
    if (this.count === 0) return writer.view().subarray(HEAD_BYTES);
    const linesBytes = writer.length - HEAD_BYTES;
    const key = this.#lastKey.bytes;
    const target = writer.room(2 * HEAD_BYTES + key.length);
    const start = HEAD_BYTES - 1 - varintBytes(linesBytes);
    writeField(target, start, TAG_LINES, linesBytes);
    const behindCount = writeField(target, writer.length, TAG_LINE_COUNT, this.count);
    const keyStart = writeField(target, behindCount, TAG_LAST_KEY, key.length);
    target.set(key, keyStart);
    return target.subarray(start, keyStart + key.length);
  }
}

function writeField(target: Uint8Array, offset: number, tag: number, value: number): number {
  target[offset] = tag;
  return writeVarint(target, offset + 1, value);
}
