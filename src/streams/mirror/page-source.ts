// The source's end of a stream: it turns a watch into pages of rows. Records are sent in their stored form, because
// converting an expiry to milliseconds would round it. Expiry events are omitted, because the mirror derives them from
// its own expiry index.

import { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import { keyOf, type Change } from '../../database/watch/change.ts';
import type { Watch } from '../../database/watch/watch.ts';
import type { Page } from './page-queue.ts';
import { NO_ROWS, openRows, RowList } from './row-list.ts';

const PAGE_BYTES = 256 << 10;
const PAGE_KEYS = 4000;

export class PageSource {
  /**
   * A timeline token that the mirror must not get. The copy is newer than the source's last write, so with this token
   * the mirror would mistake a restart of the source for a rewind.
   */
  withheldTimeline: string | null = null;
  readonly #watch: Watch;
  readonly #valuesAbove: Revision;
  readonly #isOfLineage: () => boolean;
  readonly #pageBytes: number;
  #isCopying: boolean;
  /** The changes of the last event that no page has taken yet. */
  #changes: readonly Change[] = [];
  #next = 0;
  /** The pages of the last packed changes that were not taken yet. */
  #packed: Page[] = [];

  /**
   * `valuesAbove` is null if the stream begins without a copy. A copy omits the values up to that revision, which the
   * mirror has.
   */
  constructor(watch: Watch, valuesAbove: Revision | null, isOfLineage: () => boolean, pageBytes: number = PAGE_BYTES) {
    this.#isOfLineage = isOfLineage;
    this.#pageBytes = pageBytes;
    this.#watch = watch;
    this.#isCopying = valuesAbove !== null;
    this.#valuesAbove = valuesAbove ?? 0;
  }

  /**
   * Waits for the next page, whose rows are valid until the next call. Resolves with null after `close`. Rejects with
   * the errors of `Watch.next`.
   */
  async next(): Promise<Page | null> {
    const page = await this.#nextPage();
    if (page === null) return null;
    // A watch survives a promotion. A mirror that stored the later changes under the old lineage would diverge.
    if (!this.#isOfLineage())
      throw new CairnError(
        'unavailable',
        'the source was replaced, for example by a promoted standby, so the mirror must connect again',
      );
    return page;
  }

  async #nextPage(): Promise<Page | null> {
    if (this.#isCopying) return this.#copyPage();
    while (this.#next === this.#changes.length && this.#packed.length === 0) {
      const before = this.#watch.deliveredRevision;
      const event = await this.#watch.next();
      if (event === null) return null;
      if (event.kind === 'progress')
        this.#packed = this.#pagesOf(event.packed?.rows ?? NO_ROWS, before, event.revision);
      if (event.kind === 'changes') [this.#changes, this.#next] = [event.changes, 0];
    }
    return this.#packed.shift() ?? this.#changesPage();
  }

  /** Packed rows are grouped by partition, so only the last page advances the revision. */
  #pagesOf(bytes: Uint8Array, before: Revision, upTo: Revision): Page[] {
    const pages: Page[] = [];
    let start = 0;
    for (const row = openRows(bytes); bytes.length - start > this.#pageBytes && row.next();) {
      const end = row.recordStart + row.recordLength;
      if (end - start < this.#pageBytes || end === bytes.length) continue;
      pages.push({ kind: 'changes', rows: bytes.subarray(start, end), revision: before });
      start = end;
    }
    return [...pages, { kind: 'changes', rows: bytes.subarray(start), revision: upTo }];
  }

  /** The mirror is waiting for this revision, so the watch reports progress as soon as it reaches the revision. */
  hurry(revision: Revision): void {
    this.#watch.hurry(revision);
  }

  close(): void {
    this.#watch.close();
  }

  async #copyPage(): Promise<Page | null> {
    const { state, from } = this.#watch;
    const rows = new RowList();
    await state?.read(PAGE_KEYS, this.#pageBytes, ({ key, keyStart, keyLength, bytes, start, length, revision }) => {
      const record = revision > this.#valuesAbove ? bytes.subarray(start, start + length) : NO_ROWS;
      rows.add(key.subarray(keyStart, keyStart + keyLength), revision, record);
    });
    // A closed scan also reports `done`, which must not be mistaken for the end of the copy.
    if (this.#watch.isClosed) return this.#watch.next().then(() => null);
    this.#isCopying = state !== null && !state.done;
    return { kind: this.#isCopying ? 'copy' : 'copy-end', rows: rows.bytes, revision: from };
  }

  #changesPage(): Page {
    const changes = this.#changes;
    const rows = new RowList();
    while (this.#next < changes.length && rows.length < this.#pageBytes) {
      const change = changes[this.#next++]!;
      const { bytes, recordStart, recordLength, revision, position } = change;
      if (position === null) rows.add(keyOf(change), revision, bytes.subarray(recordStart, recordStart + recordLength));
    }
    const following = changes[this.#next];
    if (following === undefined) [this.#changes, this.#next] = [[], 0];
    const revision = following === undefined ? this.#watch.deliveredRevision : following.revision - 1;
    return { kind: 'changes', rows: rows.bytes, revision };
  }
}
