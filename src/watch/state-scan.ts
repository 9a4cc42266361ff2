import type { CairnError } from '../base/errors.js';
import type { KeyRange } from '../base/key-ranges.js';
import type { Revision } from '../base/times.js';
import type { ItemSource, Scan, ScanOptions, TakeItem } from '../reads/scan.js';

type OpenScan = (options: ScanOptions) => Promise<Scan>;

/** What several ranges hold at one read timestamp. */
export class StateScan implements ItemSource {
  readonly revision: Revision;
  readonly #openScan: OpenScan;
  /** Stays open until the end, as it keeps the timestamp readable. */
  readonly #first: Scan;
  #scan: Scan;
  #later: readonly KeyRange[];
  #isClosed = false;
  #refusal: CairnError | null = null;

  private constructor(first: Scan, later: readonly KeyRange[], openScan: OpenScan) {
    this.revision = first.revision;
    this.#first = this.#scan = first;
    this.#later = later;
    this.#openScan = openScan;
  }

  static async open([first, ...later]: readonly KeyRange[], openScan: OpenScan): Promise<StateScan> {
    return new StateScan(await openScan({ ...first!, reverse: false, keysOnly: false, at: 0 }), later, openScan);
  }

  get done(): boolean {
    return this.#scan.done && this.#later.length === 0;
  }

  async read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    let isEmpty = true;
    // A scan that was closed meanwhile gives nothing, and is not done.
    while (isEmpty && !this.done && !this.#isClosed) {
      if (this.#scan.done) await this.#openNext();
      await this.#scan.read(limit, maxBytes, (item) => {
        isEmpty = false;
        take(item);
      });
    }
    // Otherwise the reader would ask again and again, as the state is not done.
    if (this.#refusal !== null) throw this.#refusal;
  }

  /** The client may not read on. */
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
