// Stores changes of the source in one partition, with the source's revisions.
//
// A change may come twice: a new follower begins at the mark, and the old one may still be sending.
// But a row must never go below the newest version of its key. So each partition has a row with the
// highest source revision in it. A change above that is new. For any other the step reads the key,
// and skips the change unless it is newer.
//
// The same row has a *generation*. A copy and a promotion each begin a new one in all partitions, and
// from then on the steps of earlier followers are refused. A late step could otherwise bring back a
// key that the copy has found deleted, or change the data of the new source.

import { readUint53, writeUint53 } from '../base/bytes.js';
import { CairnError } from '../base/errors.js';
import type { Revision } from '../base/times.js';
import { applyChange, maxChangeBytes, staleRowsOf } from '../commands/apply-change.js';
import type { Outcome } from '../commands/command.js';
import { hashKey, keyName, systemKey, type Key } from '../commands/key.js';
import { NOT_HERE, payloadOf, type NeedsFetch, type State, type ValueToStore } from '../commands/state.js';
import type { Engine } from '../engine/engine.js';
import type { Group } from '../groups/group.js';
import { isTombstone, recordContentType, recordExpiresAt, recordPayloadStart } from '../lsm/record.js';
import { CLUSTER_DATA, LATEST, spaceOf } from '../lsm/row-key.js';
import { Step, type Evaluation } from '../writes/step.js';
import { readRows } from './row-list.js';

export interface SourceChange {
  readonly key: Key;
  readonly revision: Revision;
  /** Null deletes the key. */
  readonly value: ValueToStore | null;
  readonly expiresAt: Revision;
}

/** What the steps of one request have in common. */
export interface Application {
  /** The changes of one key are in the order of their revisions. */
  readonly changes: readonly SourceChange[];
  readonly generation: number;
  /** The entries get revisions above this one. */
  readonly above: Revision;
  /** The partition has rows up to this revision that no step has stored. */
  readonly highest: Revision;
  /** The steps belong to one term. So if the last one commits, all have. */
  readonly term: number;
  /** The mirror has everything up to this revision, and compactions may have dropped tombstones there. */
  readonly doneUpTo: () => Revision;
  readonly isIndexed: (key: Uint8Array) => boolean;
}

/** The engine reserves the worst case for each row of an entry, so entries stay small. */
const MAX_STEP_CHANGES = 256;
const MAX_STEP_BYTES = 256 << 10;
const MAX_STEP_INDEX_ROWS = 2000;
/** An entry keeps this much room for the partition's row, and for what the writer adds. */
const SPARE_BYTES = 128;

/** Its payload is the generation and the highest source revision, each u64 little endian. */
const PARTITION_ROW = systemKey(Buffer.from('mirror'));

/** Returns the partition's generation and its highest source revision. Both are 0 before the first step. */
export function readPartitionRow(state: State): { generation: number; highest: Revision } | NeedsFetch {
  const row = state.read(PARTITION_ROW, CLUSTER_DATA);
  if (row === NOT_HERE) return 'needs-fetch';
  if (row === null) return { generation: 0, highest: 0 };
  const payload = payloadOf(row);
  return { generation: readUint53(payload, 0), highest: readUint53(payload, 8) };
}

/** The highest source revision that a replica has applied. */
export async function highestRevisionIn(engine: Pick<Engine, 'read'>, { replicaId }: Group): Promise<Revision> {
  const found = await engine.read(spaceOf(replicaId, CLUSTER_DATA), PARTITION_ROW.bytes, PARTITION_ROW.hash, LATEST);
  return found === null ? 0 : readUint53(found.record, recordPayloadStart(found.record, 0, found.record.length) + 8);
}

/** Decodes the rows that have a record. Throws a CorruptionError. */
export function changesIn(bytes: Uint8Array, partitionCount: number): SourceChange[] {
  const changes: SourceChange[] = [];
  for (const rows = readRows(bytes); rows.next();) {
    const { keyStart, keyLength, recordStart, recordLength, revision } = rows;
    if (recordLength === 0) continue;
    const payload = bytes.subarray(recordPayloadStart(bytes, recordStart, recordLength), recordStart + recordLength);
    const contentType = recordContentType(bytes, recordStart);
    changes.push({
      key: hashKey(bytes.subarray(keyStart, keyStart + keyLength), partitionCount),
      revision,
      value: isTombstone(bytes, recordStart) ? null : { value: payload, contentType },
      expiresAt: recordExpiresAt(bytes, recordStart),
    });
  }
  return changes;
}

/** Takes as many changes as fit one entry. Without changes it only begins the generation. */
export class ApplyStep extends Step {
  /** After the evaluation: the first change that it has left for the next step. */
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

  override refusal({ raft, name }: Group): CairnError | null {
    return raft.term === this.#application.term ? null : new CairnError('not_ready', `${name} has a new leader`);
  }

  evaluate(evaluation: Evaluation): Outcome | NeedsFetch {
    const { state, rows, limits, revision } = evaluation;
    const { changes, generation } = this.#application;
    const stored = readPartitionRow(state);
    if (stored === 'needs-fetch') return stored;
    if (stored.generation > generation) {
      return new CairnError('mirror_refused', `expected generation ${stored.generation} or later, found ${generation}`);
    }
    // The size of index rows is known only when they are written.
    for (let end = Math.min(changes.length, this.#first + MAX_STEP_CHANGES); ; end = this.next - 1) {
      if (!this.#take(evaluation, end, stored.highest)) return 'needs-fetch';
      if (rows.length + SPARE_BYTES <= limits.maxEntryBytes || this.next <= this.#first + 1) break;
      rows.clear();
      state.indexes.dropped();
    }
    const payload = new Uint8Array(16);
    writeUint53(payload, 0, generation);
    writeUint53(payload, 8, this.highest);
    rows.put(CLUSTER_DATA, PARTITION_ROW, payload, 0, '');
    return { revision };
  }

  /** Writes changes before `end`. Returns false if keys must be read from disk first. */
  #take({ state, rows, limits }: Evaluation, end: number, storedHighest: Revision): boolean {
    const { changes, isIndexed } = this.#application;
    const doneUpTo = this.#application.doneUpTo();
    const maxBytes = Math.min(MAX_STEP_BYTES, limits.maxEntryBytes - SPARE_BYTES);
    // Index rows follow from the value before the entry, so an indexed key changes once in each.
    const indexed = new Set<string>();
    let isWhole = true;
    this.highest = Math.max(storedHighest, this.#application.highest);
    for (this.next = this.#first; this.next < end; this.next++) {
      const { key, revision, value, expiresAt } = changes[this.next]!;
      if (revision <= doneUpTo) continue;
      const isFull = rows.length + maxChangeBytes(key, value, expiresAt > 0) > maxBytes;
      if (rows.count > 0 && (isFull || state.indexes.rowCount > MAX_STEP_INDEX_ROWS)) break;
      if (isIndexed(key.bytes) && indexed.size === indexed.add(keyName(key.bytes)).size) break;
      const mayBeOld = revision <= storedHighest;
      // As on the source, a value that may replace one with an expiry looks for that in memory.
      const version = mayBeOld || expiresAt > 0 || value === null ? state.read(key) : null;
      if (mayBeOld && version === NOT_HERE) isWhole = false;
      else if (!mayBeOld || state.lastChange < revision) {
        applyChange(rows, state.indexes, key, value, expiresAt, staleRowsOf(key, version), revision, revision);
        this.highest = Math.max(this.highest, revision);
      }
    }
    return isWhole;
  }

  override appended(): void {
    this.#onAppended();
  }
}
