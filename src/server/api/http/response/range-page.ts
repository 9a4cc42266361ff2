import { GroupedKeys } from '../../../../base/key-groups.js';
import type { ItemView } from '../../../../encoding/codec/versions.js';
import { LastKey } from '../../../../database/reads/scan-items.js';
import type { ByteWriter } from '../../../../encoding/codec/items/byte-writer.js';
import { groupElement, writeListItem } from '../../../../encoding/codec/items/list-item.js';
import { MAX_PAGE_BYTES } from '../request/pages.js';
import type { RangeRequest } from '../request/range-query.js';

/** Writes the members `items` and `prefixes` of a page. */
export class RangePage {
  readonly lastKey = new LastKey();
  readonly #writer: ByteWriter;
  readonly #range: RangeRequest;
  readonly #groups: GroupedKeys | null;
  readonly #prefixes: string[] = [];
  #prefixBytes = 0;
  #items = 0;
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

  readonly take = (item: ItemView): void => {
    if (this.isCut) return;
    const { key, keyStart, keyLength } = item;
    const group = this.#groups?.next(key.subarray(keyStart, keyStart + keyLength)) ?? null;
    if (group === 'again') return;
    const { count } = this;
    const writer = this.#writer;
    const before = writer.length;
    const prefix = group === null ? '' : groupElement(group);
    if (group === null) {
      if (this.#items > 0) writer.ascii(',');
      writeListItem(writer, item, this.#range.scan.keysOnly);
    }
    // Escapes and base64 make items longer than the scan counted. Each page has at least one item.
    if (count === this.#range.limit || (count > 0 && this.bytesLeft < prefix.length)) {
      writer.length = before;
      this.isCut = true;
      return;
    }
    if (group === null) this.#items++;
    else {
      this.#prefixes.push(prefix);
      this.#prefixBytes += prefix.length + 1;
    }
    this.lastKey.keep(item);
  };

  end(): void {
    this.#writer.ascii(']');
    if (this.#groups !== null) this.#writer.utf8(`,"prefixes":[${this.#prefixes.join()}]`);
  }
}
