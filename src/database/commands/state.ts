import type { ClockSteps } from '../../base/clock-steps.ts';
import type { CairnError } from '../../base/errors.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { ParsedPatch } from '../../encoding/json/parse-patch.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { recordPayloadStart } from '../../storage/lsm/record.ts';
import type { Index } from './index-rows.ts';
import type { Key } from './key.ts';

/** The latest state of one partition, unapplied writes included, at the time of the evaluation. */
export interface State {
  /**
   * The revision for an answer that writes nothing, at least 1. At this revision all keys are as
   * `read` has returned them.
   */
  readonly revision: Revision;
  /** The Raft term of the evaluating leader. */
  readonly term: number;
  /**
   * Returns the key's version, null if it is absent, or NOT_HERE if it must be read from disk
   * first. The version is valid until the next call. The default `namespace` is USER_DATA.
   */
  read(key: Key, namespace?: number): Version | null;
  /** Returns all rows of a range. The rows are valid for the whole evaluation. */
  readRange(range: WantedRange): RangeRows | NeedsFetch;
  /** Prepares `unchangedUntil` for the ranges of a transaction. Returns false if they must be scanned first. */
  checkRanges(ranges: readonly ReadRange[]): boolean;
  /**
   * Returns null if the range has changed. Otherwise returns when its first key expires, or LATEST. Throws if the range
   * cannot be checked. If one range has changed, the other ranges may seem unchanged.
   */
  unchangedUntil(range: ReadRange): Revision | null;
  /** The index of a range of etcd keys, or null until `readRange` has read the range with `isQueue`. */
  readQueue(range: KeyRange): Queue | null;
  /** The revision of the partition's last entry. After this call, an answer waits until that entry is applied. */
  logRevision(): Revision;
  /** The revision of the newest version or tombstone that the last `read` met, or 0. */
  readonly lastChange: Revision;
  /** Returns the error for a value that violates the schema of its key's prefix, or null. */
  violation(key: Key, value: ValueToStore): CairnError | null;
  /** The epoch of the schemas that `violation` checks with. */
  readonly schemaEpoch: number;
  /** How far the revisions lag behind the wall clock. Each ttl is extended by this much. */
  readonly clockLag: Revision;
  /** The known steps of the wall clock. They can be a tick old. */
  readonly clockSteps: ClockSteps;
  /** Looks at the wall clock first. After an unnoticed step back, an `expiresAt` would seem to be in the past. */
  currentClockSteps(): ClockSteps;
  /** The time from which the retention of a retry's record counts (rule retries-meet-their-record). */
  retentionStart(revision: Revision): Revision;
  readonly indexes: IndexUpkeep;
  /** Null except in the partition of the etcd keyspace. */
  readonly etcd: EtcdUpkeep | null;
}

/** A range that a transaction has read at the revision `since`. */
export interface ReadRange extends KeyRange {
  readonly since: Revision;
}

export interface WantedRange extends KeyRange {
  readonly namespace: number;
  /** If false, each record has only its header. With 'first', only the first few MiB of records have their values. */
  readonly withValues: boolean | 'first';
  /** Reads the rows at this revision, which must not be above `logRevision()`. The default is the latest state. */
  readonly at?: Revision;
  /** The leader may keep an index of the latest rows for `readQueue`. */
  readonly isQueue?: boolean;
}

/** The etcd keys of a range, in the order of their `create_revision`. It is valid for one evaluation. */
export interface Queue {
  readonly length: number;
  /** Returns `count` of the user keys up to `maxCreateRevision`, and all keys that were created together with those. */
  keysAtEnd(end: 'oldest' | 'newest', count: number, maxCreateRevision: Revision): Uint8Array[];
}

export interface RangeRow extends Version {
  readonly key: Uint8Array;
  /** The size of the value if the record has only its header, and otherwise 0. */
  readonly omittedBytes: number;
}

export interface RangeRows {
  /** In the order of their keys. */
  readonly rows: readonly RangeRow[];
  /** False if the range exceeds the limits of a write. `rows` then has only some of its rows. */
  readonly isWhole: boolean;
  /** True if `at` is below the history floor. */
  readonly isHistoryGone?: boolean;
}

/** Applies the rules of the etcd keyspace to Cairn's own commands (etcd/native-writes.ts). */
export interface EtcdUpkeep {
  /** As `etcdKindOf`, but null for every key until the keyspace is enabled. */
  kindOf(key: Key): 'key' | 'reserved' | null;
  /** Writes the change, or has the evaluation repeated or rejected. Returns false for a key outside the keyspace. */
  change(rows: RowWriter, key: Key, value: ValueToStore | null, expiresAt: Revision, revision: Revision): boolean;
}

/**
 * Writes the rows of secondary indexes during one evaluation. It reads stored values by itself, and
 * has the evaluation repeated if one is on disk. A call invalidates the version of `State.read`.
 */
export interface IndexUpkeep {
  /** The index rows that were written so far, deletions included. */
  readonly rowCount: number;
  /** The limit of `rowCount` for this write. */
  readonly maxRows: number;
  /** True if rows are missing, because the earlier keys of this write have used up `MAX_INDEX_STEPS`. */
  readonly isOverBudget: boolean;
  /** Turns the rows of the key's stored value into those of `value`. Only `applyChange` calls it. */
  change(
    rows: RowWriter,
    key: Key,
    value: ValueToStore | null,
    expiresAt: Revision,
    revision: Revision,
    own: Revision,
  ): void;
  /** Reports that the rows written so far were discarded. */
  dropped(): void;
  /** Makes further changes of this evaluation ignore the indexes that were created after `epoch`. */
  leaveOutAfter(epoch: number): void;
  /**
   * The most bytes that `change` writes at `revision` or later, if the key is not written meanwhile. Null
   * means that no index covers the key.
   */
  worstChangeBytes(key: Key, value: ValueToStore | null, revision: Revision): number | null;
  /**
   * Writes the rows of the key's stored value in one index. If they would grow an entry that has
   * rows beyond `maxBytes`, or if the evaluation has parsed enough, it writes nothing and returns false.
   */
  build(rows: RowWriter, index: Index, key: Key, revision: Revision, maxBytes: number): boolean;
  /** Writes one row of the value of `key` at `revision`, or with 0 at the entry's. The row must have no later version. */
  buildRow(rows: RowWriter, row: Uint8Array, key: Uint8Array, expiresAt: Revision, revision: Revision): void;
  /** Deletes a row of an index that no longer exists. */
  remove(rows: RowWriter, row: Uint8Array): void;
}

export interface ValueToStore {
  readonly value: Uint8Array;
  readonly contentType: string;
  /** Null if the write keeps the key's expiry. */
  readonly expiry?: object | null;
  /** Present if this patch has made the value from the stored object, and the expiry stays the same. */
  readonly madeBy?: Pick<ParsedPatch, 'mayChange'> | null;
}

export interface Version {
  readonly revision: Revision;
  /** The record (storage/lsm/record.ts) is `bytes[recordStart .. recordStart + recordLength)`. */
  readonly bytes: Uint8Array;
  readonly recordStart: number;
  readonly recordLength: number;
}

/**
 * Stands for a version that is not in memory. `evaluate` then returns 'needs-fetch'.
 */
export const NOT_HERE: Version = { revision: -1, bytes: new Uint8Array(0), recordStart: 0, recordLength: 0 };

/** Returns the record without its header, as a view that is valid as long as the version. */
export function payloadOf({ bytes, recordStart, recordLength }: Version): Uint8Array {
  return bytes.subarray(recordPayloadStart(bytes, recordStart, recordLength), recordStart + recordLength);
}

/** The caller must read keys from disk and evaluate the command again. */
export type NeedsFetch = 'needs-fetch';
