// Point-in-time recovery needs the state at one revision: a full backup with the later changes
// applied. That state may be larger than memory. So the incremental files are read once, to learn
// the last revision of each changed key. Then the full backup is streamed without these keys, and
// the incremental files are streamed again for their last changes.
import { compareBytes } from '../../../base/bytes.js';
import { CorruptionError } from '../../../base/errors.js';
import type { KeyRange } from '../../../base/key-ranges.js';
import type { BackupFile } from '../../../ports/backup-target.js';
import { readFiles, type ReaderOptions } from '../format/file-reader.js';
import type { LinePut, OperationLine } from '../format/line-reader.js';
import type { RestorePlan } from './restore-plan.js';

const PARTS_AHEAD = 2;
/** How many incremental files are read ahead. The files are many and small, and a store may have a high latency. */
const CHANGES_AHEAD = 16;
/** This many changed keys take some 500 MB. A Map has room for 16.7 million. */
const MAX_CHANGED = 5_000_000;
const SAMPLES = 1000;

export interface PastItem {
  readonly key: Buffer;
  readonly revision: number;
  /** Null: the key was deleted. */
  readonly value: PastValue | null;
}

export type PastValue = Pick<LinePut, 'bytes' | 'contentType' | 'expiresAt'>;

export interface PastOptions extends ReaderOptions {
  /** Limits the keys in `changed`; at least 1. */
  readonly maxChanged?: number;
}

type Changed = ReadonlyMap<string, number>;

/** A key as text, for maps. */
export function nameOf(key: Buffer): string {
  return key.toString('latin1');
}

/**
 * The keys and values of a backup at one revision. It keeps in memory only the keys that have
 * changed since the full backup, about 100 bytes for each. If too many have changed, its span ends
 * earlier than wanted, and `rest` has the others.
 */
export class PastState {
  /** Keys that have changed since the full backup, and the revision of the last change. */
  readonly changed: Changed;
  readonly plan: RestorePlan;
  readonly span: KeyRange;
  readonly #options: PastOptions;
  readonly #wanted: KeyRange;

  private constructor(plan: RestorePlan, options: PastOptions, wanted: KeyRange, span: KeyRange, changed: Changed) {
    this.plan = plan;
    this.#options = options;
    this.#wanted = wanted;
    this.span = span;
    this.changed = changed;
  }

  /** Reads the changes once. Throws `corruption` for a damaged file. */
  static async open(plan: RestorePlan, options: PastOptions, wanted: KeyRange): Promise<PastState> {
    const { maxChanged = MAX_CHANGED } = options;
    const changed = new Map<string, number>();
    let end = wanted.endKey;
    for await (const { key, revision } of changesWithin(plan, options, wanted)) {
      if (end !== null && compareBytes(key, end) >= 0) continue;
      const name = nameOf(key);
      if (revision > (changed.get(name) ?? 0)) changed.set(name, revision);
      if (changed.size > maxChanged) end = removeUpperHalf(changed);
    }
    return new PastState(plan, options, wanted, { startKey: wanted.startKey, endKey: end }, changed);
  }

  /** Returns the state of the keys after this span, or null if the span covers all requested keys. */
  async rest(): Promise<PastState | null> {
    const { endKey } = this.span;
    if (endKey === null || endKey === this.#wanted.endKey) return null;
    return PastState.open(this.plan, this.#options, { ...this.#wanted, startKey: endKey });
  }

  /** What has not changed since the full backup, in the order of the keys. */
  async *unchanged(): AsyncGenerator<PastItem, void, undefined> {
    const { parts, fullCount, uncounted } = this.plan;
    const { startKey: start, endKey: end } = this.span;
    const first = start.length === 0 ? 0 : await this.#partWith(start);
    let [count, last]: [number, Buffer | null] = [0, null];
    let part = first;
    for await (const { name, lines } of readFiles(parts.slice(first), this.#options, PARTS_AHEAD)) {
      const isCounted = part++ >= uncounted;
      for (const line of lines) {
        const item = itemOf(line);
        if (item.value === null)
          throw new CorruptionError(name, 'no delete in a full backup', `one of ${shown(item.key)}`);
        if (last !== null && compareBytes(last, item.key) >= 0) {
          throw new CorruptionError(name, `a key above ${shown(last)}`, shown(item.key));
        }
        last = item.key;
        if (isCounted) count++;
        if (end !== null && compareBytes(item.key, end) >= 0) return;
        if (compareBytes(item.key, start) >= 0 && !this.#hasChanged(item.key)) yield item;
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

  #hasChanged(key: Buffer): boolean {
    return this.changed.size > 0 && this.changed.has(nameOf(key));
  }

  /**
   * The last change of each key that has changed since the full backup, in the order of the
   * revisions.
   */
  async *lastChanges(): AsyncGenerator<PastItem, void, undefined> {
    for await (const item of changesWithin(this.plan, this.#options, this.span)) {
      if (this.changed.get(nameOf(item.key)) === item.revision) yield item;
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
    for await (const { lines } of readFiles([part], this.#options, 1)) {
      for (const line of lines) return itemOf(line).key;
    }
    return null;
  }
}

/** Returns the lowest removed key. The lowest key of the map always stays, so that each pass makes progress. */
function removeUpperHalf(changed: Map<string, number>): Buffer {
  const step = Math.ceil(changed.size / SAMPLES);
  const sample: Buffer[] = [];
  let i = 0;
  for (const name of changed.keys()) if (i++ % step === 0) sample.push(Buffer.from(name, 'latin1'));
  const middle = sample.sort(compareBytes)[sample.length >> 1]!;
  const lowest = nameOf(middle);
  // Text in Latin-1 has the order of its bytes.
  for (const name of changed.keys()) if (name >= lowest) changed.delete(name);
  return middle;
}

/** Yields each change after the full backup once, even if two writers have written it. */
async function* changesWithin(
  { changes, fullRevision, revision }: RestorePlan,
  options: ReaderOptions,
  { startKey: start, endKey: end }: KeyRange,
): AsyncGenerator<PastItem, void, undefined> {
  let known = fullRevision;
  let next = 0;
  for await (const { name, lines } of readFiles(changes, options, CHANGES_AHEAD)) {
    const { from, to } = changes[next++]!;
    for (const line of lines) {
      if (line.revision <= from || line.revision > to) {
        throw new CorruptionError(name, `revisions above ${from} up to ${to}`, String(line.revision));
      }
      if (line.revision <= known || line.revision > revision) continue;
      const item = itemOf(line);
      if (compareBytes(item.key, start) >= 0 && (end === null || compareBytes(item.key, end) < 0)) yield item;
    }
    known = to;
  }
}

function itemOf({ operation, revision }: OperationLine): PastItem {
  if ('delete' in operation) return { key: Buffer.from(operation.delete), revision, value: null };
  const { put, bytes, contentType, expiresAt } = operation;
  const value = expiresAt === undefined ? { bytes, contentType } : { bytes, contentType, expiresAt };
  return { key: Buffer.from(put), revision, value };
}

function shown(key: Buffer): string {
  return JSON.stringify(key.toString());
}
