import type { ClockSteps } from '../../base/clock-steps.ts';
import { compareBytes } from '../../base/bytes.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';
import { isAbsentAt, isTombstone } from '../../storage/lsm/record.ts';

/** The approximate maximum size of a list. A list exceeds it rather than split the writes of one revision. */
export const LIST_BYTES = 1 << 20;
/** A list ends after this many changes were examined, even if few of them are in the requested ranges. */
export const MAX_LOOKED_AT = 20_000;

/** The approximate memory of a change, without its key and values. */
const CHANGE_OVERHEAD_BYTES = 128;

/** `leave` occurs only with a filter: a put has replaced a matching value by a value that does not match. */
export type ChangeKind = 'put' | 'delete' | 'expire' | 'leave';

/** One change of one key. The bytes that it refers to are never overwritten. */
export interface Change {
  readonly kind: ChangeKind;
  readonly revision: Revision;
  readonly partition: number;
  /** The key is `bytes[keyStart .. keyStart + keyLength)`. */
  readonly bytes: Uint8Array;
  readonly keyStart: number;
  readonly keyLength: number;
  /** The record (storage/lsm/record.ts) that was stored. Only a put needs it. */
  readonly recordStart: number;
  readonly recordLength: number;
  /** For an expiry, the key of its row in the expiry index (commands/expiry-rows.ts). Null for a write. */
  readonly position: Uint8Array | null;
  /**
   * The key's previous version: null if the key was absent, undefined if it was not requested. Also
   * undefined if it did not fit into the list, as one revision may replace any number of large values.
   * `ChangeReader.previous` then adds it.
   */
  readonly previous?: StoredVersion | null;
  /** Converts the revision and the expiry to times. A watch adds the steps on delivery, if the change needs them. */
  readonly clockSteps?: ClockSteps;
}

/** The key is `bytes[start .. start + length)`. */
export type ChangedKey = (bytes: Uint8Array, start: number, length: number, revision: Revision) => void;

export interface ChangeListener {
  /** A key has changed. The change can be read when its revision is resolved. */
  readonly onChange: ChangedKey;
  /** Any key may have changed up to this revision. */
  readonly onUnknown: (revision: Revision) => void;
}

/** Changes in the order of their revisions. */
export interface ChangeList {
  readonly changes: readonly Change[];
  /** The list has all changes up to this revision. */
  readonly to: Revision;
  /**
   * Any number of keys may expire at the same revision. If the list ends among those that expire at
   * `to`, this is the expiry index key of the last one. Otherwise null.
   */
  readonly within: Uint8Array | null;
  /** Present only for a watch that requested packed changes. `changes` is then empty. */
  readonly packed?: PackedChanges;
}

/**
 * The writes to all keys, without expiry events. They are grouped by partition, and sorted by revision within each
 * group.
 */
export interface PackedChanges {
  /** Each row has a revision of its own (replication/groups/rows.ts). The watch's next list overwrites them. */
  readonly rows: Uint8Array;
  readonly count: number;
}

export interface ListRequest {
  /** The ranges are sorted and do not overlap. */
  readonly ranges: readonly KeyRange[];
  readonly after: Revision;
  readonly upTo: Revision;
  /** The list ends after about this many changes or bytes. */
  readonly maxChanges: number;
  readonly maxBytes: number;
}

/** Returns the event type of a write. A value that has already expired when it is written counts as an expiry. */
export function changeKindOf(bytes: Uint8Array, recordStart: number, revision: Revision): ChangeKind {
  if (isTombstone(bytes, recordStart)) return 'delete';
  return isAbsentAt(bytes, recordStart, revision) ? 'expire' : 'put';
}

export function keyOf({ bytes, keyStart, keyLength }: Change): Uint8Array {
  return bytes.subarray(keyStart, keyStart + keyLength);
}

export function bytesOfChange({ keyLength, recordLength, previous }: Change): number {
  return keyLength + recordLength + (previous?.value.length ?? 0);
}

/** The approximate memory of changes whose keys and values exist in this many copies. */
export function memoryOf(changes: readonly Change[], copies = 1): number {
  let bytes = 0;
  for (const change of changes) bytes += CHANGE_OVERHEAD_BYTES + copies * bytesOfChange(change);
  return bytes;
}

/** Merges lists of disjoint keys. The result ends where the list with the least progress ends. */
export function mergeLists(lists: readonly ChangeList[]): ChangeList {
  const [first, ...others] = lists;
  if (first !== undefined && others.length === 0) return first;
  let to = Infinity;
  let within: Uint8Array | null = null;
  for (const list of lists) {
    if (list.to > to) continue;
    if (list.to < to) within = null;
    to = list.to;
    if (list.within !== null && (within === null || compareBytes(list.within, within) < 0)) within = list.within;
  }
  const isCovered = ({ revision, position }: Change): boolean =>
    revision < to || (revision === to && (within === null || position === null || compareBytes(position, within) <= 0));
  const filled = lists.filter((list) => list.changes.length > 0);
  // Usually nothing has expired, and the writes are already in order.
  if (filled.length === 1 && isCovered(filled[0]!.changes.at(-1)!)) return { changes: filled[0]!.changes, to, within };
  const changes = ([] as Change[]).concat(...filled.map((list) => list.changes.filter(isCovered)));
  return { changes: bugPlanted('watch-unsorted') ? changes : changes.sort(inOrder), to, within };
}

/** At one revision, writes come before expiries. */
function inOrder(a: Change, b: Change): number {
  if (a.revision !== b.revision) return a.revision - b.revision;
  if (a.position === null || b.position === null) return Number(a.position !== null) - Number(b.position !== null);
  return compareBytes(a.position, b.position);
}

/** Returns true if nobody waits for a read any more, for example because its watch was closed. */
export type IsAbandoned = () => boolean;
