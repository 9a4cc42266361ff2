// Point-in-time recovery needs the state at one revision: a full backup with the later changes
// applied. That state may be larger than memory. So the incremental files are read once, to learn
// the last revision of each changed key. Then the full backup is streamed without these keys, and
// the incremental files are streamed again for their last changes.
import { compareBytes } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import type { KeyRange } from '../../../base/key-ranges.ts';
import type { BackupFile } from '../../../ports/backup-target.ts';
import { readFiles, type PastItem, type ReaderOptions } from '../format/file-reader.ts';
import { KeyRevisions } from './key-revisions.ts';
import type { RestorePlan } from './restore-plan.ts';

const PARTS_AHEAD = 2;
/** How many incremental files are read ahead. The files are many and small, and a store may have a high latency. */
const CHANGES_AHEAD = 16;
/** With these limits, the changed keys take at most 640 MiB. */
const MAX_CHANGED = 25_000_000;
const MAX_CHANGED_BYTES = 500 << 20;

export interface PastOptions extends ReaderOptions {
  /** Limits the keys in `changed`; at least 1. */
  readonly maxChanged?: number;
}

/** A page may be empty. */
export type PastPages = AsyncGenerator<readonly PastItem[], void, undefined>;

/**
 * The keys and values of a backup at one revision. Only the keys that have changed since the full backup are kept in
 * memory. If there are too many, `span` covers only the start of the requested range, and `rest` continues after it.
 */
export class PastState {
  /** Keys that have changed since the full backup, and the revision of the last change. */
  readonly changed: KeyRevisions;
  readonly plan: RestorePlan;
  readonly span: KeyRange;
  readonly #options: PastOptions;
  readonly #wanted: KeyRange;

  private constructor(
    plan: RestorePlan,
    options: PastOptions,
    wanted: KeyRange,
    span: KeyRange,
    changed: KeyRevisions,
  ) {
    this.plan = plan;
    this.#options = options;
    this.#wanted = wanted;
    this.span = span;
    this.changed = changed;
  }

  /** Reads the changes once. Throws `corruption` for a damaged file. */
  static async open(
    plan: RestorePlan,
    options: PastOptions,
    wanted: KeyRange,
    changed = new KeyRevisions(),
  ): Promise<PastState> {
    const { maxChanged = MAX_CHANGED } = options;
    let end = wanted.endKey;
    for await (const page of changesWithin(plan, options, wanted)) {
      for (const { key, revision } of page) {
        if (end !== null && compareBytes(key, end) >= 0) continue;
        changed.raise(key, revision);
        if (changed.size > maxChanged || changed.bytes > MAX_CHANGED_BYTES) end = changed.removeHighest();
      }
    }
    return new PastState(plan, options, wanted, { startKey: wanted.startKey, endKey: end }, changed);
  }

  /**
   * Returns the state of the keys after this span, or null if the span covers all requested keys. The new state takes
   * over the memory of `changed`, so this state must not be used again.
   */
  async rest(): Promise<PastState | null> {
    const { endKey } = this.span;
    if (endKey === null || endKey === this.#wanted.endKey) return null;
    this.changed.clear();
    return PastState.open(this.plan, this.#options, { ...this.#wanted, startKey: endKey }, this.changed);
  }

  /** Yields the items that have not changed since the full backup, in key order. */
  async *unchanged(): PastPages {
    const { parts, fullCount, uncounted } = this.plan;
    const { startKey: start, endKey: end } = this.span;
    const first = start.length === 0 ? 0 : await this.#partWith(start);
    let [count, last]: [number, Buffer | null] = [0, null];
    let part = first;
    for await (const { name, pages } of readFiles(parts.slice(first), this.#options, PARTS_AHEAD)) {
      const isCounted = part++ >= uncounted;
      for (const page of pages) {
        checkSortedPuts(name, page, last);
        last = page.at(-1)!.key;
        if (isCounted) count += page.length;
        yield page.filter(({ key }) => isWithin(this.span, key) && this.changed.get(key) === 0);
        if (end !== null && compareBytes(last, end) >= 0) return;
      }
    }
    if (first <= uncounted && count !== fullCount) {
      const where = parts.at(-1)?.name ?? `the full backup at revision ${this.plan.fullRevision}`;
      throw new CorruptionError(
        where,
        `${fullCount} keys in ${uncounted === 0 ? 'all' : `the last ${parts.length - uncounted}`} parts`,
        String(count),
      );
    }
  }

  /** The last change of each key that has changed since the full backup, in the order of the revisions. */
  async *lastChanges(): PastPages {
    if (this.changed.size === 0) return;
    for await (const page of changesWithin(this.plan, this.#options, this.span)) {
      yield page.filter(({ key, revision }) => this.changed.get(key) === revision);
    }
  }

  /** Finds the last part that begins at or below the key. The parts are sorted, so only a few are read. */
  async #partWith(key: Uint8Array): Promise<number> {
    let [low, high] = [0, this.plan.parts.length];
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      const first = await this.#firstKeyOf(this.plan.parts[middle]!);
      if (first !== null && compareBytes(first, key) <= 0) low = middle;
      else high = middle;
    }
    return low;
  }

  async #firstKeyOf(part: BackupFile): Promise<Uint8Array | null> {
    for await (const { pages } of readFiles([part], this.#options, 1)) {
      for (const page of pages) return page[0]!.key;
    }
    return null;
  }
}

/** Yields each key of the requested range once, in no particular order. Some items are deletes. */
export async function* allPages(first: PastState): PastPages {
  for (let past: PastState | null = first; past !== null; past = await past.rest()) {
    yield* past.unchanged();
    yield* past.lastChanges();
  }
}

/** `last` is the key before the page. */
function checkSortedPuts(name: string, page: readonly PastItem[], last: Buffer | null): void {
  for (const { key, value } of page) {
    if (value === null) throw new CorruptionError(name, 'no delete in a full backup', `a delete of ${shown(key)}`);
    if (last !== null && compareBytes(last, key) >= 0) {
      throw new CorruptionError(name, `a key above ${shown(last)}`, shown(key));
    }
    last = key;
  }
}

/** Yields each change after the full backup once, even if two writers have written it. */
async function* changesWithin(plan: RestorePlan, options: ReaderOptions, span: KeyRange): PastPages {
  let known = plan.fullRevision;
  let next = 0;
  for await (const { name, pages } of readFiles(plan.changes, options, CHANGES_AHEAD)) {
    const { from, to } = plan.changes[next++]!;
    for (const page of pages) {
      const stray = page.find(({ revision }) => revision <= from || revision > to);
      if (stray !== undefined)
        throw new CorruptionError(name, `revisions above ${from} up to ${to}`, String(stray.revision));
      yield page.filter(({ key, revision }) => revision > known && revision <= plan.revision && isWithin(span, key));
    }
    known = to;
  }
}

function isWithin({ startKey, endKey }: KeyRange, key: Uint8Array): boolean {
  return compareBytes(key, startKey) >= 0 && (endKey === null || compareBytes(key, endKey) < 0);
}

function shown(key: Buffer): string {
  return JSON.stringify(key.toString());
}
