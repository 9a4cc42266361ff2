// A range over several nodes moves more items than it returns, and an object with two buffers for each item would
// cost more than reading it. So the items of a page stay encoded, as the field `items` of PartAnswer
// (proto/peer.proto), and are read in place.

import { writeUint53 } from '../../base/bytes.ts';
import type { ByteWriter } from './items/byte-writer.ts';
import { FieldReader } from './peer-fields.ts';
import { MAX_VARINT_BYTES, bytesFieldBytes, varintFieldBytes, writeVarintField } from './varint.ts';
import type { ItemView } from './versions.ts';

const TAG_ITEM = 0x0a;
const TAG_DONE = 0x10;
const TAG_KEY = 0x0a;
const TAG_VALUE = 0x12;
const TAG_REVISION = 0x19;
const TAG_EXPIRES_AT = 0x20;
const TAG_CONTENT_TYPE = 0x2a;
const TAG_COUNT = 0x30;
const REVISION_FIELD_BYTES = 9;

/** Follows the items of the last page. */
export const DONE_FIELD: Uint8Array = Uint8Array.of(TAG_DONE, 1);

export function writePartItem(writer: ByteWriter, item: ItemView): void {
  const { keyLength, length, expiresAtMs, contentType, count = 0 } = item;
  const itemBytes =
    bytesFieldBytes(keyLength) +
    bytesFieldBytes(length) +
    REVISION_FIELD_BYTES +
    varintFieldBytes(expiresAtMs) +
    bytesFieldBytes(contentType.length) +
    varintFieldBytes(count);
  const target = writer.room(1 + MAX_VARINT_BYTES + itemBytes);
  let at = writeVarintField(target, writer.length, TAG_ITEM, itemBytes);
  writer.length = writeVarintField(target, at, TAG_KEY, keyLength);
  writer.bytes(item.key, item.keyStart, keyLength);
  writer.length = writeVarintField(target, writer.length, TAG_VALUE, length);
  writer.bytes(item.bytes, item.start, length);
  target[writer.length] = TAG_REVISION;
  writeUint53(target, writer.length + 1, item.revision);
  at = writeVarintField(target, writer.length + REVISION_FIELD_BYTES, TAG_EXPIRES_AT, expiresAtMs);
  writer.length = writeVarintField(target, at, TAG_CONTENT_TYPE, contentType.length);
  writer.ascii(contentType);
  writer.length = writeVarintField(target, writer.length, TAG_COUNT, count);
}

/** A cursor over encoded items, which starts at the first item. Throws `protocol_error` at a malformed item. */
export class PartItems extends FieldReader implements ItemView {
  declare bytes: Uint8Array;
  readonly key: Uint8Array;
  /** False after the last item. The other members then still show the last item. */
  valid = false;
  keyStart = 0;
  keyLength = 0;
  start = 0;
  length = 0;
  revision = 0;
  expiresAtMs = 0;
  contentType = '';
  count: number | undefined = undefined;
  #isDone = false;

  constructor(bytes: Uint8Array) {
    super();
    this.bytes = bytes;
    this.key = bytes;
    this.end = bytes.length;
    this.next();
  }

  next(): void {
    this.valid = this.#findItem();
    if (this.valid) this.#readItem();
  }

  /** Skips the remaining items without decoding them. Returns the field `done` of the PartAnswer. */
  readDone(): boolean {
    while (this.#findItem()) this.#skipBytes();
    this.valid = false;
    return this.#isDone;
  }

  #findItem(): boolean {
    while (this.at < this.end) {
      const tag = this.tag();
      if (tag === TAG_ITEM) return true;
      if (tag === TAG_DONE) this.#isDone = this.varint() !== 0;
      else this.skip(tag);
    }
    return false;
  }

  #readItem(): void {
    const outer = this.enter();
    this.keyLength = this.length = this.revision = this.expiresAtMs = 0;
    this.contentType = '';
    this.count = undefined;
    while (this.at < this.end) {
      const tag = this.tag();
      if (tag === TAG_KEY) {
        this.keyStart = this.#skipBytes();
        this.keyLength = this.at - this.keyStart;
      } else if (tag === TAG_VALUE) {
        this.start = this.#skipBytes();
        this.length = this.at - this.start;
      } else if (tag === TAG_REVISION) this.revision = this.fixed64();
      else if (tag === TAG_EXPIRES_AT) this.expiresAtMs = this.varint();
      else if (tag === TAG_CONTENT_TYPE) this.contentType = Buffer.from(this.view()).toString();
      else if (tag === TAG_COUNT) this.count = this.varint() || undefined;
      else this.skip(tag);
    }
    this.leave(outer);
  }

  /** Returns where the bytes of the field start. */
  #skipBytes(): number {
    const outer = this.enter();
    const start = this.at;
    this.at = this.end;
    this.leave(outer);
    return start;
  }
}
