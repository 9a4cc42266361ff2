// Stores changes of the source in one partition, with the source's revisions.
//
// A change may arrive twice: a new replicator begins at the watermark, while the old replicator may still be sending.
// But a row must never be written below the newest version of its key. So each partition has a row that records its
// highest source revision. A change above that revision is new. For any other change, the step reads the key, and skips
// the change unless it is newer than the stored version.
//
// The same row records a *generation*. A copy or a promotion *seals* all partitions: it begins a new generation, after
// which the steps of earlier replicators are rejected. A late step could otherwise restore a key that the copy has
// deleted, or change the data of the new source.

import { equalRanges, readUint53, writeUint53 } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { ETCD_KEYS } from '../../base/etcd-keys.ts';
import type { Revision } from '../../base/times.ts';
import { applyChange, maxChangeBytes, staleRowsOf } from '../../database/commands/apply-change.ts';
import type { Outcome } from '../../database/commands/command.ts';
import { applyEtcdChange, moveAttachment } from '../../database/commands/etcd/change.ts';
import { NO_LEASE } from '../../database/commands/etcd/layout.ts';
import { EXPIRY_KEY_BYTES, writeExpiryKey } from '../../database/commands/expiry-rows.ts';
import type { IndexSet } from '../../database/commands/index-set.ts';
import { hashKey, keyName, systemKey, type Key } from '../../database/commands/key.ts';
import {
  NOT_HERE,
  type NeedsFetch,
  type State,
  type ValueToStore,
  type Version,
} from '../../database/commands/state.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { Group } from '../../replication/groups/group.ts';
import { RowReader, type RowWriter } from '../../replication/groups/rows.ts';
import {
  hasEtcdFields,
  isTombstone,
  recordContentType,
  recordEtcdFields,
  recordExpiresAt,
  recordPayloadStart,
  type EtcdFields,
} from '../../storage/lsm/record.ts';
import { CLUSTER_DATA, EXPIRIES, LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import { isWorthCleaning } from '../../database/writes/expiry-cleanup.ts';
import { PARTITION_ROW, readPartitionRow } from '../../database/writes/mirror-partition-row.ts';
import { Step, type Evaluation } from '../../database/writes/step.ts';
import { openRows } from './row-list.ts';

interface SourceChange {
  readonly key: Key;
  readonly revision: Revision;
  /** Null deletes the key. */
  readonly value: ValueToStore | null;
  readonly expiresAt: Revision;
  readonly fields: EtcdFields | null;
}

/** What the steps of one request have in common. */
export interface Application {
  /** A list of rows (row-list.ts). The changes of one key are in the order of their revisions. */
  readonly changes: Uint8Array;
  readonly partitionCount: number;
  readonly generation: number;
  /** The log entries must get revisions above this revision. */
  readonly above: Revision;
  /** For a former source: its own writes, which no step has recorded, go up to this revision. */
  readonly highest: Revision;
  /** All steps must be appended in this Raft term, so that the commit of the last step implies the commit of all. */
  readonly term: number;
  /**
   * Changes up to this revision are skipped: the mirror has them, and compactions may have dropped their tombstones.
   */
  readonly doneUpTo: () => Revision;
  /** The revision of the copy, if these rows belong to a copy with `isComparing`. Otherwise 0. */
  readonly copyRevision?: Revision;
  readonly indexSet: () => IndexSet;
}

/** The engine reserves the worst case for each row of an entry, so entries stay small. */
const MAX_STEP_CHANGES = 256;
const MAX_STEP_BYTES = 256 << 10;
const MAX_STEP_INDEX_ROWS = 2000;
/** An entry keeps this much room for the partition's row, and for what the writer adds. */
const SPARE_BYTES = 128;

const reader = new RowReader();

/** The highest source revision that a replica has applied. */
export async function readHighestRevision(engine: Pick<Engine, 'read'>, { replicaId }: Group): Promise<Revision> {
  const found = await engine.read(spaceOf(replicaId, CLUSTER_DATA), PARTITION_ROW.bytes, PARTITION_ROW.hash, LATEST);
  return found === null ? 0 : readUint53(found.record, recordPayloadStart(found.record, 0, found.record.length) + 8);
}

/** The generation and the entry's revision of the last step that a replica has applied. Both are 0 before any step. */
export async function lastStepIn(
  engine: Pick<Engine, 'read'>,
  { replicaId }: Group,
): Promise<{ generation: number; revision: Revision }> {
  const found = await engine.read(spaceOf(replicaId, CLUSTER_DATA), PARTITION_ROW.bytes, PARTITION_ROW.hash, LATEST);
  if (found === null) return { generation: 0, revision: 0 };
  const { record, revision } = found;
  return { generation: readUint53(record, recordPayloadStart(record, 0, record.length)), revision };
}

/** Returns the highest revision of the rows that have a record. Throws a CorruptionError. */
export function checkRows(bytes: Uint8Array): Revision {
  let highest = 0;
  for (const rows = openRows(bytes); rows.next();) {
    if (rows.recordLength === 0) continue;
    recordPayloadStart(bytes, rows.recordStart, rows.recordLength);
    highest = Math.max(highest, rows.revision);
  }
  return highest;
}

function changeAt(row: RowReader, partitionCount: number): SourceChange {
  const { bytes, keyStart, recordStart, recordLength, revision } = row;
  const payload = bytes.subarray(recordPayloadStart(bytes, recordStart, recordLength), recordStart + recordLength);
  const contentType = recordContentType(bytes, recordStart);
  return {
    key: hashKey(bytes.subarray(keyStart, recordStart), partitionCount),
    revision,
    value: isTombstone(bytes, recordStart) ? null : { value: payload, contentType },
    expiresAt: recordExpiresAt(bytes, recordStart),
    fields: hasEtcdFields(bytes, recordStart) ? recordEtcdFields(bytes, recordStart) : null,
  };
}

/** Whether the row is a put without derived rows, which can be copied into the entry unchanged. */
function isPlainPut(row: RowReader, indexes: IndexSet): boolean {
  const { bytes, namespace, keyStart, recordStart, recordLength } = row;
  if (namespace !== USER_DATA || recordLength === 0 || isEtcdKey(row)) return false;
  if (isTombstone(bytes, recordStart) || recordExpiresAt(bytes, recordStart) > 0) return false;
  return indexes.all.length === 0 || indexes.covering(bytes.subarray(keyStart, recordStart)).length === 0;
}

/** The key's previous version may have a lease, even if this row has none of etcd's fields. */
function isEtcdKey({ bytes, keyStart, keyLength }: RowReader): boolean {
  const prefix = ETCD_KEYS.startKey;
  return keyLength > prefix.length && equalRanges(bytes, keyStart, prefix, 0, prefix.length);
}

/** Writes a change with its derived rows. For an etcd key, `version` must be the stored version. */
function storeChange(rows: RowWriter, state: State, change: SourceChange, version: Version | null): void {
  const { key, revision, value, expiresAt, fields } = change;
  const isStored = version !== null && version !== NOT_HERE;
  const previousLease = isStored ? recordEtcdFields(version.bytes, version.recordStart).lease : NO_LEASE;
  if (fields !== null) {
    applyEtcdChange(rows, state.indexes, { key, value, fields, previousLease }, revision, revision);
  } else {
    applyChange(rows, state, key, value, expiresAt, staleRowsOf(key, version), revision, revision);
    moveAttachment(rows, key, previousLease, NO_LEASE);
  }
}

/**
 * A deletion that did not read the value leaves its expiry row behind. The same value returns if its prefix is added
 * again.
 */
function hasExpiryRow(state: State, { key, revision, expiresAt }: SourceChange): boolean | NeedsFetch {
  if (expiresAt <= revision) return false;
  const expiryKey = new Uint8Array(EXPIRY_KEY_BYTES);
  writeExpiryKey(expiryKey, key, expiresAt, revision);
  return state.read(systemKey(expiryKey), EXPIRIES) === NOT_HERE ? 'needs-fetch' : state.lastChange > 0;
}

/** `applyChange` would store the expiry row a second time at one revision, which the engine does not allow. */
function putWithoutExpiryRow(rows: RowWriter, state: State, { key, revision, value, expiresAt }: SourceChange): void {
  rows.put(USER_DATA, key, value!.value, expiresAt, value!.contentType, revision);
  state.indexes.change(rows, key, value, expiresAt, revision, revision);
}

/** Writes as many changes as fit into one log entry. A step without changes only begins the generation. */
export class ApplyStep extends Step {
  /** After the evaluation: the offset of the first change that is left for the next step. */
  next: number;
  /** After the evaluation: the highest source revision in the partition. */
  highest: Revision = 0;
  readonly #application: Application;
  readonly #first: number;
  readonly #onAppended: () => void;

  constructor(application: Application, first: number, onAppended: () => void) {
    super();
    this.#application = application;
    this.next = this.#first = first;
    this.#onAppended = onAppended;
  }

  override get above(): Revision {
    return this.#application.above;
  }

  /** A full mirror still stores deletions, and still begins the generation of a promotion. */
  override addsData(): boolean {
    for (const row = this.#rowsLeft(); row.next();) {
      if (row.recordLength > 0 && !isTombstone(row.bytes, row.recordStart)) return true;
    }
    return false;
  }

  override refusal({ raft, name }: Group): CairnError | null {
    return raft.term === this.#application.term
      ? null
      : new CairnError(
          'not_ready',
          `${name} got a new leader before the source's changes were stored; the mirror retries automatically`,
        );
  }

  evaluate(evaluation: Evaluation): Outcome | NeedsFetch {
    const { state, rows, limits, revision } = evaluation;
    const { generation } = this.#application;
    const stored = readPartitionRow(state);
    if (stored === 'needs-fetch') return stored;
    if (stored.generation > generation) {
      return new CairnError(
        'mirror_refused',
        "a delayed batch of the source's changes was discarded, " +
          `because this mirror has since restarted its replication (the batch is from run ${generation}, ` +
          `and the current run is ${stored.generation})`,
      );
    }
    // The size of index rows is known only when they are written.
    for (let most = MAX_STEP_CHANGES; ;) {
      const taken = this.#take(evaluation, most, stored.highest);
      if (taken === 'needs-fetch') return taken;
      if (rows.length + SPARE_BYTES <= limits.maxEntryBytes || taken <= 1) break;
      most = taken - 1;
      rows.clear();
      state.indexes.dropped();
    }
    const payload = new Uint8Array(16);
    writeUint53(payload, 0, generation);
    writeUint53(payload, 8, this.highest);
    rows.put(CLUSTER_DATA, PARTITION_ROW, payload, 0, '');
    return { revision };
  }

  /** Writes at most `most` changes, and returns how many were written or skipped. */
  #take({ state, rows, limits }: Evaluation, most: number, storedHighest: Revision): number | NeedsFetch {
    const { partitionCount, copyRevision = 0 } = this.#application;
    const indexes = this.#application.indexSet();
    const doneUpTo = this.#application.doneUpTo();
    // A copy may bring values of any age for an added prefix. No later deletion exists until the watermark reaches the
    // copy.
    const wantedAbove = doneUpTo < copyRevision ? 0 : doneUpTo;
    const maxBytes = Math.min(MAX_STEP_BYTES, limits.maxEntryBytes - SPARE_BYTES);
    // Index rows and attachments are derived from the version before the entry, so an entry changes such a key once.
    const changedOnce = new Set<string>();
    let isWhole = true;
    let taken = 0;
    this.highest = Math.max(storedHighest, this.#application.highest);
    for (this.next = this.#first; taken < most; taken++) {
      taken += this.#copyPlainPuts(rows, most - taken, Math.max(doneUpTo, storedHighest), maxBytes);
      const row = this.#rowsLeft();
      if (taken === most || !row.next()) break;
      if (row.recordLength > 0 && row.revision > wantedAbove) {
        const change = changeAt(row, partitionCount);
        const { key, revision, value, expiresAt } = change;
        const isFull = rows.length + maxChangeBytes(key, value, expiresAt > 0) > maxBytes;
        if (rows.count > 0 && (isFull || state.indexes.rowCount > MAX_STEP_INDEX_ROWS)) break;
        const isEtcd = isEtcdKey(row);
        const hasDerivedRows = isEtcd || indexes.covering(key.bytes).length > 0;
        if (hasDerivedRows && changedOnce.size === changedOnce.add(keyName(key.bytes)).size) break;
        const mayBeOld = revision <= storedHighest;
        const needsVersion = mayBeOld || isEtcd || isWorthCleaning(expiresAt - revision, row.recordLength);
        const hasExpiry = mayBeOld && copyRevision > 0 && hasExpiryRow(state, change);
        // Any other previous version is looked up only in memory, so that its expiry row can be removed.
        const version = needsVersion || expiresAt > 0 || value === null ? state.read(key) : null;
        if (hasExpiry === 'needs-fetch' || (needsVersion && version === NOT_HERE)) isWhole = false;
        else if (!mayBeOld || state.lastChange < revision) {
          if (hasExpiry) putWithoutExpiryRow(rows, state, change);
          else storeChange(rows, state, change, version);
          this.highest = Math.max(this.highest, revision);
        }
      }
      this.next = row.recordStart + row.recordLength;
    }
    return isWhole ? taken : 'needs-fetch';
  }

  /** Copies the next changes in one piece, as long as they are plain puts above `newAbove`. Returns their number. */
  #copyPlainPuts(rows: RowWriter, most: number, newAbove: Revision, maxBytes: number): number {
    const indexes = this.#application.indexSet();
    const start = this.next;
    let count = 0;
    for (const row = this.#rowsLeft(); count < most && row.next(); count++) {
      const end = row.recordStart + row.recordLength;
      if (row.revision <= newAbove || rows.length + end - start > maxBytes || !isPlainPut(row, indexes)) break;
      this.highest = Math.max(this.highest, row.revision);
      this.next = end;
    }
    if (count === 0) return 0;
    rows.reserve(this.next - start + SPARE_BYTES);
    rows.putEncoded(this.#application.changes.subarray(start, this.next), count);
    return count;
  }

  #rowsLeft(): RowReader {
    const { changes } = this.#application;
    return reader.open(changes, this.next, changes.length - this.next, 0);
  }

  override appended(): void {
    this.#onAppended();
  }
}
