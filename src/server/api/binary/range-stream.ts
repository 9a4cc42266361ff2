import { invalidRequest } from '../../../base/errors.ts';
import { copyBytes } from '../../../base/bytes.ts';
import { maxPageFrameBytes, writePageFrame, writePageItem } from '../../../encoding/codec/client-hot-codec.ts';
import type { Request } from '../../../encoding/codec/client-protocol.ts';
import type { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { writeItemLines } from '../../../encoding/codec/items/item-line.ts';
import { MAX_VARINT_BYTES, varintBytes, writeVarint } from '../../../encoding/codec/varint.ts';
import type { ItemView, StoredItem } from '../../../encoding/codec/versions.ts';
import { countItems, giveItem } from '../../../database/reads/scan-items.ts';
import type { Scan, ScanOptions, TakeItem } from '../../../database/reads/scan.ts';
import { shortBound } from '../../../database/reads/user-keys.ts';
import type { Service } from '../../../database/service/service.ts';
import { SMALL_MESSAGE_BYTES, type MemoryShare } from '../../../ports/memory-budget.ts';
import {
  MAX_PAGE_WAIT_MS,
  reserve,
  withResponseMemory,
  type Recipient,
  type ResponseMemory,
} from '../../../ports/response-memory.ts';
import { KeyBuffer } from '../../../storage/lsm/key-buffer.ts';
import { takeWithin } from '../budgeted-reads.ts';
import { projectedScan, requestedFields } from '../projected-reads.ts';
import type { TcpLimits } from './limits.ts';
import { ServerPageStream, type PageFrame, type StreamOwner, type Workload } from './page-stream.ts';
import { checkBounds, readOptionsOf, stalenessField } from './requests.ts';

const TAG_LINES = 0x2a;
const TAG_LINE_COUNT = 0x30;
const TAG_LAST_KEY = 0x3a;
const HEAD_BYTES = 1 + MAX_VARINT_BYTES;
/** Escapes make a JSON value up to three times as long, so the line of a larger value may not fit a frame. */
export const MAX_LINE_VALUE_BYTES = 4 << 20;

export type RangeFields = NonNullable<Request['range']>;

export interface RangeOwner extends StreamOwner, Recipient {
  /** Takes over the share. */
  sendPage(id: number, page: PageFrame, share?: MemoryShare): void;
}

/** One range under way. */
export class RangeStream extends ServerPageStream<RangeOwner> {
  readonly #pageItems: number;
  readonly #pageBytes: number;
  readonly #countOnly: boolean;
  /** Null: the range sends items. */
  readonly #lines: { readonly keysOnly: boolean } | null;
  /** An item that is too large for a line, and is the next page. */
  #large: StoredItem | null = null;
  #scan: Scan | null = null;
  #openScan!: () => Promise<Scan>;
  #remaining: number;
  /** Null before the first page. */
  #lastPageBytes: number | null = null;

  constructor(id: number, fields: RangeFields, owner: RangeOwner, limits: TcpLimits) {
    super(id, fields.credits ?? 0, owner);
    this.#pageItems = Math.min(fields.pageItems || limits.rangePageItems, limits.rangePageItems);
    this.#pageBytes = limits.rangePageBytes;
    this.#countOnly = fields.countOnly ?? false;
    this.#lines = fields.lines ? { keysOnly: fields.keysOnly ?? false } : null;
    this.#remaining = fields.limit && !this.#countOnly ? fields.limit : Number.MAX_SAFE_INTEGER;
  }

  override get workload(): Workload {
    return 'scan';
  }

  /** A count needs all its pages. */
  override get hasResult(): boolean {
    return super.hasResult && !this.#countOnly;
  }

  start(service: Service, fields: RangeFields): void {
    this.begin(async () => {
      const options = readOptionsOf(fields);
      checkBounds(fields.delimiter);
      if (fields.lines && (fields.countOnly || fields.delimiter?.length)) {
        throw invalidRequest('a range request cannot combine the field "lines" with "count_only" or "delimiter"');
      }
      const keysOnly = this.#countOnly || (fields.keysOnly ?? false);
      const paths = requestedFields(fields, keysOnly);
      const scan: ScanOptions = {
        startKey: shortBound(fields.startKey ?? new Uint8Array(0)),
        endKey: fields.endKey ? shortBound(fields.endKey) : null,
        reverse: fields.reverse ?? false,
        keysOnly,
        ...(this.#countOnly && { countOnly: true }),
        ...(fields.delimiter?.length && { groups: { delimiter: fields.delimiter, from: fields.groupFrom ?? 0 } }),
        ...(fields.lines && !fields.limit && !fields.pageItems && paths === undefined && { lines: true }),
        expectedItems: Math.min(this.#remaining, this.#pageItems),
        ...options,
      };
      this.#openScan = async () => projectedScan(await service.openScan(scan), paths);
      this.#scan = await this.#openScan();
    });
  }

  protected override sendPage(): Promise<boolean> {
    const { owner } = this;
    return withResponseMemory(owner, 2 * this.#pageBytes, async (memory) => {
      const expectedBytes = this.#lastPageBytes ?? 0;
      if (expectedBytes > SMALL_MESSAGE_BYTES) await reserve(owner, memory.share, expectedBytes, MAX_PAGE_WAIT_MS);
      if (this.isStopped) return false;
      this.#scan ??= await this.#openScan();
      const writer = owner.writers.take();
      try {
        return await this.#sendWith(writer, memory);
      } finally {
        owner.writers.giveBack(writer);
      }
    });
  }

  /** Without memory, the first page starts again. A later page cannot, so it has reserved the size of the last page. */
  async #sendWith(writer: ByteWriter, memory: ResponseMemory): Promise<boolean> {
    const scan = this.#scan!;
    const budgeted = (each: TakeItem): TakeItem => (this.#lastPageBytes === null ? takeWithin(memory, each) : each);
    let count = 0;
    const take = (item: ItemView): void => {
      writePageItem(writer, item);
      count++;
    };
    const limit = Math.min(this.#remaining, this.#pageItems);
    let lines: PageLines | null = null;
    if (this.#countOnly) for (const item of await countItems(scan)) giveItem(item, take);
    else if (this.#lines === null) await scan.read(limit, this.#pageBytes, budgeted(take));
    else if (this.#large !== null) giveItem(this.#large, take);
    else {
      lines = new PageLines(writer, this.#lines.keysOnly);
      await scan.read(limit, this.#pageBytes, budgeted(lines.take));
      count = lines.count;
    }
    if (this.isStopped) return false;
    if (memory.isRefused) this.close();
    memory.check();
    this.#remaining -= count;
    this.#lastPageBytes = writer.length;
    this.#large = lines?.large ?? null;
    const { revision } = scan;
    const stalenessMs = stalenessField(scan.stalenessMs);
    const done = (scan.done && this.#large === null) || this.#remaining <= 0;
    const items = lines?.end() ?? writer.view();
    const page: PageFrame = {
      maxBytes: maxPageFrameBytes(items.length),
      write: (target, offset) => writePageFrame(target, offset, this.id, items, revision, done, stalenessMs),
    };
    this.owner.sendPage(this.id, page, memory.share);
    return done;
  }

  protected override close(): void {
    this.#scan?.close();
    this.#scan = null;
  }
}

/** Writes the fields `lines`, `line_count` and `last_key` of one RangePage (proto/client.proto). */
class PageLines {
  count = 0;
  /** An item that is too large for a line. It exceeds the size of a page, so it is the last item of a read. */
  large: StoredItem | null = null;
  readonly #writer: ByteWriter;
  readonly #keysOnly: boolean;
  readonly #lastKey = new KeyBuffer();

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
    if (item.count === undefined && item.length > MAX_LINE_VALUE_BYTES) {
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
    const key = this.#lastKey.view();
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
