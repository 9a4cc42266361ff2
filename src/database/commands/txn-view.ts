import { expiryMsOf, NO_STEPS, type ClockSteps } from '../../base/clock-steps.ts';
import type { CairnError } from '../../base/errors.ts';
import { copyBytes } from '../../base/bytes.ts';
import { SmallMap } from '../../base/small-map.ts';
import type { Revision } from '../../base/times.ts';
import { digitsOf } from '../../encoding/json/increment.ts';
import { parsePatch, type ParsedPatch } from '../../encoding/json/parse-patch.ts';
import { LATEST } from '../../storage/lsm/row-key.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { isNever, type Answer, type Append, type Compare, type Patch, type TxnOperation } from './command.ts';
import { keyIsTaken, nextNumber, numberedKey } from './append.ts';
import { holds } from './compare.ts';
import {
  contentOf,
  expiryClockOf,
  expiryOf,
  patchedContent,
  type Content,
  type FoundContent,
  type OperationResult,
} from './content.ts';
import { applyChange, dropIfTooLarge, maxChangeBytes, staleRowsOf } from './apply-change.ts';
import { tooLarge, type WriteLimits } from './write-limits.ts';
import { NOT_HERE, type State } from './state.ts';
import { BY_KEY_BYTES, type Key } from './key.ts';
import { Effort } from './effort.ts';
import { matchesFilter } from './filter-compare.ts';
import { incremented } from './increment.ts';

/** What a transaction leaves under a key. */
export interface Change {
  readonly key: Key;
  /** Null deletes the key. */
  readonly content: Content | null;
}

/** A change, and whether it has a new value that must be checked against its schema. */
interface ViewChange extends Change {
  readonly isNew: boolean;
}

/** The keys of a partition before a transaction. */
export interface Stored {
  /** The value is valid until the next call. */
  find(key: Key): FoundContent | null;
  readonly violation: State['violation'];
  /** A snapshot read compares no ranges. */
  readonly ranges?: Pick<State, 'unchangedUntil'>;
}

function foundIn(state: State, key: Key): FoundContent | null {
  const version = state.read(key);
  // Only the key of an append can be missing in memory. `missesAppendedKey` then tells the caller.
  if (version === null || version === NOT_HERE) return null;
  const content = contentOf(version);
  return foundOf(content, content.value, version.revision);
}

/** A spread that adds a member takes V8's slow path. */
function foundOf({ contentType, expiry, expiresAt }: Content, value: Uint8Array, revision: Revision): FoundContent {
  return { value, contentType, expiry, expiresAt, revision };
}

/** `failedCompare` is -1 if no comparison is known to be false. */
export function txnAnswer(revision: Revision, succeeded: boolean, results: Answer[], failedCompare: number): Answer {
  return failedCompare === -1 ? { revision, succeeded, results } : { revision, succeeded, results, failedCompare };
}

export const WRITTEN: OperationResult = { kind: 'written' };

/** One partition as a transaction sees it: the stored state with its own writes on top. */
export class TxnView {
  /** The earliest expiry among the values that were read. Until then the reads stay valid. */
  ends: Revision = LATEST;
  /** The keys that appends have chosen. */
  readonly #appendedKeys: Key[] = [];
  readonly #stored: Stored;
  readonly #maxValueBytes: number;
  readonly #effort: Effort;
  readonly #changes = new SmallMap<Uint8Array, ViewChange>(BY_KEY_BYTES);
  #lastPatch: (Pick<Patch, 'format' | 'patch'> & { readonly parsed: ParsedPatch }) | null = null;

  constructor(stored: Stored, maxValueBytes: number, effort: Effort = new Effort()) {
    this.#stored = stored;
    this.#maxValueBytes = maxValueBytes;
    this.#effort = effort;
  }

  /** Creates a view of a partition's state. All keys that it reads must be in memory. */
  static over(state: State, { maxValueBytes }: WriteLimits, effort?: Effort): TxnView {
    const stored: Stored = {
      find: (key) => foundIn(state, key),
      violation: (key, value) => state.violation(key, value),
      ranges: state,
    };
    return new TxnView(stored, maxValueBytes, effort);
  }

  get changes(): readonly Change[] {
    return this.#changes.values;
  }

  /** Returns a copy, or null for an absent key. The value counts towards the limit of `use`. Throws `too_large`. */
  #find(key: Key, use: 'read' | 'compare' | 'patch'): FoundContent | null {
    const found = this.peek(key);
    if (found === null) return null;
    this.#effort[use](found.value.length);
    this.#effort.budget.allowFor(found.value.length);
    return { ...found, value: copyBytes(found.value) };
  }

  /**
   * Finds a key for callers that do not look at the value. The value is a view, valid until the
   * next call, and does not count towards the limit.
   */
  peek(key: Key): FoundContent | null {
    const change = this.#changes.get(key.bytes);
    if (change !== undefined) return change.content === null ? null : foundOf(change.content, change.content.value, 0);
    const found = this.#stored.find(key);
    if (found !== null && found.expiresAt !== 0 && found.expiresAt < this.ends) this.ends = found.expiresAt;
    return found;
  }

  /** The position of the first comparison that is false, or -1. */
  firstFailed(compares: readonly Compare[]): number {
    for (let i = 0; i < compares.length; i++) if (!this.#holds(compares[i]!)) return i;
    return -1;
  }

  #holds(compare: Compare): boolean {
    if (compare.target === 'filter' || compare.target === 'value') {
      const found = this.#find(compare.key, 'compare');
      return this.#effort.budget.run(() =>
        compare.target === 'filter' ? matchesFilter(compare, found) : holds(compare, found),
      );
    }
    if (compare.target !== 'range') return holds(compare, this.peek(compare.key));
    const ends = this.#stored.ranges!.unchangedUntil(compare);
    if (ends !== null && ends < this.ends) this.ends = ends;
    return ends !== null;
  }

  /** Throws the error for which the whole transaction must be refused. */
  run(operation: TxnOperation): OperationResult {
    const { key } = operation;
    switch (operation.kind) {
      case 'get':
        return { kind: 'found', found: this.#find(key, 'read') };
      case 'put': {
        const { value, contentType, expiry } = operation;
        this.#store(key, { value, contentType, expiry, expiresAt: 0 });
        return WRITTEN;
      }
      case 'delete': {
        const deleted = this.peek(key) !== null;
        if (deleted) this.#change(key, null);
        return { kind: 'deleted', deleted };
      }
      case 'patch': {
        const before = this.#find(key, 'patch');
        const patched = this.#effort.budget.run(() =>
          patchedContent(operation, this.#parsed(operation), before, this.#maxValueBytes),
        );
        if (patched.value !== before?.value) this.#effort.patch(patched.value.length);
        const after = withExpiryOf(before, patched);
        // A patch that only renews the expiry leaves the value as it is.
        if (after.value === before?.value) this.#change(key, after);
        else this.#store(key, after);
        return WRITTEN;
      }
      case 'increment': {
        const before = this.#find(key, 'patch');
        const { content, sum } = this.#effort.budget.run(() => incremented(operation, before, this.#maxValueBytes));
        const after = withExpiryOf(before, content);
        this.#store(key, after);
        return { kind: 'found', found: foundOf(after, digitsOf(sum), 0) };
      }
      case 'append':
        return this.#append(operation);
    }
  }

  /** A transaction often applies one patch to many keys, and parsing a patch costs more than applying it. */
  #parsed({ format, patch }: Patch): ParsedPatch {
    const last = this.#lastPatch;
    if (last?.format === format && Buffer.compare(last.patch, patch) === 0) return last.parsed;
    this.#lastPatch = { format, patch, parsed: parsePatch(format, patch) };
    return this.#lastPatch.parsed;
  }

  #append(append: Append): OperationResult {
    const before = this.#find(append.key, 'patch');
    const number = this.#effort.budget.run(() => nextNumber(append, before));
    const key = numberedKey(append, number);
    this.#appendedKeys.push(key);
    if (this.peek(key) !== null) throw keyIsTaken(append, key);
    const { expiry = null, expiresAt = 0 } = before ?? {};
    const counter = { value: digitsOf(number), contentType: '', expiry, expiresAt };
    this.#store(append.key, counter);
    const { put } = append;
    this.#store(key, { value: put.value, contentType: put.contentType, expiry: put.expiry, expiresAt: 0 });
    return { kind: 'found', found: foundOf(counter, counter.value, 0) };
  }

  /** The keys of appends are known only after the operations have run. If one is not in memory, they must run again. */
  missesAppendedKey(state: State): boolean {
    return this.#appendedKeys.some((key) => state.read(key) === NOT_HERE);
  }

  /** Writes the rows of all changes. Their index rows count against the budget. Throws `too_large`. */
  write(state: State, revision: Revision, rows: RowWriter, maxEntryBytes: number): void {
    try {
      this.#effort.budget.run(() => writeChanges(this.changes, state, revision, rows, maxEntryBytes));
    } catch (error) {
      rows.clear();
      state.indexes.dropped();
      throw error;
    }
  }

  /** The value is checked when all operations have run. */
  #store(key: Key, content: Content): void {
    this.#changes.set(key.bytes, { key, content, isNew: true });
  }

  /** Returns the first resulting value that violates its schema. */
  violation(): { readonly key: Key; readonly error: CairnError } | null {
    for (const { key, content, isNew } of this.#changes.values) {
      const error = content === null || !isNew ? null : this.#stored.violation(key, content);
      if (error !== null) return { key, error };
    }
    return null;
  }

  #change(key: Key, content: Content | null): void {
    const isNew = this.#changes.get(key.bytes)?.isNew === true;
    this.#changes.set(key.bytes, { key, content, isNew });
  }
}

/**
 * Content without an expiry inherits the expiry of the previous content. If a put of this transaction wrote
 * the previous content, that expiry is a ttl which has not started yet.
 */
function withExpiryOf(before: Content | null, content: Content): Content {
  return content.expiry === null && before !== null && before.expiry !== null
    ? { ...content, expiry: before.expiry }
    : content;
}

/**
 * Writes one version of each key, as an entry can't hold two. `state` has the versions that they
 * replace. `own` is described at `applyChange`. Throws `too_large`.
 */
export function writeChanges(
  changes: readonly Change[],
  state: State,
  revision: Revision,
  rows: RowWriter,
  maxEntryBytes: number,
  own: Revision = 0,
): void {
  const bytes = changesBytes(changes);
  if (bytes > maxEntryBytes) throw tooLarge(bytes, maxEntryBytes);
  rows.reserve(bytes);
  for (const { key, content } of changes) {
    const expiresAt = content === null ? 0 : expiryOf(content, revision, state);
    const stale = content === null || expiresAt !== 0 ? staleRowsOf(key, state.read(key)) : null;
    applyChange(rows, state, key, content, expiresAt, stale, revision, own);
  }
  const problem = dropIfTooLarge(rows, state.indexes, maxEntryBytes);
  if (problem !== null) throw problem;
}

/** The most bytes that the rows of these changes take, beside their index rows. */
export function changesBytes(changes: readonly Change[]): number {
  let sum = 0;
  for (const { key, content } of changes) {
    const expires = content !== null && (content.expiry === null ? content.expiresAt !== 0 : !isNever(content.expiry));
    sum += maxChangeBytes(key, content, expires);
  }
  return sum;
}

/** Completes the result of an operation, once the transaction's `revision` is known. */
export function answerOf(result: OperationResult, revision: Revision, clockSteps: ClockSteps = NO_STEPS): Answer {
  if (result.kind === 'written') return { revision };
  if (result.kind === 'deleted') return { revision, deleted: result.deleted };
  const { found } = result;
  if (found === null) return { revision: 0, found: null };
  const foundAt = found.revision || revision;
  const expiresAt = expiryOf(found, foundAt, expiryClockOf(clockSteps));
  const { value, contentType } = found;
  const expiresAtMs = found.expiresAtMs ?? expiryMsOf(clockSteps, expiresAt, foundAt);
  return { revision: foundAt, found: { value, contentType, revision: foundAt, expiresAtMs } };
}
