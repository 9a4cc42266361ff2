import type { CairnError } from '../../base/errors.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { ItemView } from '../../encoding/codec/versions.ts';
import type { ItemSource, Scan, ScanOptions, TakeItem } from '../reads/scan.ts';
import type { WatchFilter } from './watch-filters.ts';

type OpenScan = (options: ScanOptions) => Promise<Scan>;

/** Reads the initial state of a watch: the keys and values of several ranges at one read timestamp. */
export class StateScan implements ItemSource {
  readonly revision: Revision;
  readonly #openScan: OpenScan;
  readonly #filter: WatchFilter | null;
  /** The first scan stays open until `close`, because it pins the read timestamp. */
  readonly #first: Scan;
  #scan: Scan;
  #later: readonly KeyRange[];
  #isClosed = false;
  #refusal: CairnError | null = null;

  private constructor(first: Scan, later: readonly KeyRange[], openScan: OpenScan, filter: WatchFilter | null) {
    this.#filter = filter;
    this.revision = first.revision;
    this.#first = this.#scan = first;
    this.#later = later;
    this.#openScan = openScan;
  }

  /** If `at` is 0, the scan takes a new read timestamp. */
  static async open(
    [first, ...later]: readonly KeyRange[],
    openScan: OpenScan,
    at: Revision = 0,
    filter: WatchFilter | null = null,
  ): Promise<StateScan> {
    const scan = await openScan({ ...first!, reverse: false, keysOnly: false, at, everywhere: later.length > 0 });
    return new StateScan(scan, later, openScan, filter);
  }

  get done(): boolean {
    return this.#scan.done && this.#later.length === 0;
  }

  /**
   * With a filter, the limits apply to the examined items, so a read may return no item although the scan
   * is not done.
   */
  async read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    if (this.#filter === null) return this.#readAll(limit, maxBytes, take);
    // The items are copied, because an expensive filter yields to the event loop, which a scan's callback cannot do.
    const items: ItemView[] = [];
    await this.#readAll(limit, maxBytes, (item) => items.push(copyOf(item)));
    const matches = await this.#filter.items(items);
    if (this.#refusal !== null) throw this.#refusal;
    for (const item of matches) take(item);
  }

  async #readAll(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    let isEmpty = true;
    // A closed scan returns no items and may never be done, so the loop also checks `#isClosed`.
    while (isEmpty && !this.done && !this.#isClosed) {
      if (this.#scan.done) await this.#openNext();
      await this.#scan.read(limit, maxBytes, (item) => {
        isEmpty = false;
        take(item);
      });
    }
    // Without this error, the caller would keep reading a scan that never ends.
    if (this.#refusal !== null) throw this.#refusal;
  }

  /** Ends the scan because the client has lost its permission. */
  end(refusal: CairnError): void {
    this.#refusal ??= refusal;
    this.close();
  }

  close(): void {
    this.#isClosed = true;
    this.#later = [];
    this.#scan.close();
    this.#first.close();
  }

  async #openNext(): Promise<void> {
    const [next, ...later] = this.#later;
    this.#later = later;
    const scan = await this.#openScan({ ...next!, reverse: false, keysOnly: false, at: this.revision });
    if (this.#scan !== this.#first) this.#scan.close();
    this.#scan = scan;
    if (this.#isClosed) scan.close();
  }
}

function copyOf(item: ItemView): ItemView {
  const { key, keyStart, keyLength, bytes, start, length, revision, expiresAtMs, contentType } = item;
  const copy = Buffer.allocUnsafe(keyLength + length);
  copy.set(key.subarray(keyStart, keyStart + keyLength));
  copy.set(bytes.subarray(start, start + length), keyLength);
  return {
    key: copy,
    keyStart: 0,
    keyLength,
    bytes: copy,
    start: keyLength,
    length,
    revision,
    expiresAtMs,
    contentType,
  };
}
