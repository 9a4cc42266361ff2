import { copyBytes } from '../../../../base/bytes.ts';
import { GroupedKeys } from '../../../../base/key-groups.ts';
import type { ItemView } from '../../../../encoding/codec/versions.ts';
import type { ByteWriter } from '../../../../encoding/codec/items/byte-writer.ts';
import { groupElement, LIST_ITEM_KEY_OFFSET, writeListItem } from '../../../../encoding/codec/items/list-item.ts';
import { MAX_PAGE_BYTES } from '../request/pages.ts';
import type { RangeRequest } from '../request/range-query.ts';

const COMMA = 0x2c;

/** Writes the members `items` and `prefixes` of a page. */
export class RangePage {
  readonly #writer: ByteWriter;
  readonly #range: RangeRequest;
  readonly #groups: GroupedKeys | null;
  readonly #prefixes: string[] = [];
  #prefixBytes = 0;
  #items = 0;
  /** Where the writer has the last key, so that no item needs a copy of its key. */
  #keyStart = 0;
  #keyEnd = 0;
  /** The last key, if the writer does not have it unchanged. */
  #copiedKey: Uint8Array | null = null;
  /** Something was left out, so there is another page. */
  isCut = false;

  constructor(range: RangeRequest, writer: ByteWriter) {
    this.#range = range;
    this.#writer = writer;
    this.#groups = range.scan.groups === undefined ? null : new GroupedKeys(range.scan.groups);
    writer.ascii('{"items":[');
  }

  /** Items and prefixes. */
  get count(): number {
    return this.#items + this.#prefixes.length;
  }

  /** With groups, a full page reads one more item, because the remaining keys may all belong to its last group. */
  get itemsLeft(): number {
    if (this.isCut) return 0;
    return Math.max(this.#groups === null ? 0 : 1, this.#range.limit - this.count);
  }

  get bytesLeft(): number {
    return MAX_PAGE_BYTES - this.#writer.length - this.#prefixBytes;
  }

  /** The key of the last item or group. Valid until the writer changes. */
  get lastKey(): Uint8Array {
    return this.#copiedKey ?? this.#writer.view().subarray(this.#keyStart, this.#keyEnd);
  }

  readonly take = (item: ItemView): void => {
    if (this.isCut) return;
    const { key, keyStart, keyLength } = item;
    const group = this.#groups?.next(key.subarray(keyStart, keyStart + keyLength)) ?? null;
    if (group === null) this.#addItem(item);
    else if (group !== 'again') this.#addPrefix(item, groupElement(group));
  };

  end(): void {
    this.#writer.ascii(']');
    if (this.#groups !== null) this.#writer.utf8(`,"prefixes":[${this.#prefixes.join()}]`);
  }

  #addItem(item: ItemView): void {
    const writer = this.#writer;
    const before = writer.length;
    if (this.#items > 0) writer.byte(COMMA);
    const keyStart = writer.length + LIST_ITEM_KEY_OFFSET;
    const isPlain = writeListItem(writer, item, this.#range.scan.keysOnly);
    this.isCut = !this.#hasRoom(0);
    if (this.isCut) {
      writer.length = before;
      return;
    }
    this.#items++;
    this.#keyStart = keyStart;
    this.#keyEnd = keyStart + item.keyLength;
    this.#copiedKey = isPlain ? null : copyBytes(item.key, item.keyStart, item.keyLength);
  }

  #addPrefix({ key, keyStart, keyLength }: ItemView, prefix: string): void {
    this.isCut = !this.#hasRoom(prefix.length);
    if (this.isCut) return;
    this.#prefixes.push(prefix);
    this.#prefixBytes += prefix.length + 1;
    this.#copiedKey = copyBytes(key, keyStart, keyLength);
  }

  /** Escapes and base64 make items longer than the scan counted. Each page has at least one item. */
  #hasRoom(bytes: number): boolean {
    const { count } = this;
    return count < this.#range.limit && (count === 0 || this.bytesLeft >= bytes);
  }
}
