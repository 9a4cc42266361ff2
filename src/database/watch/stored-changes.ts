// Reads the changes that are no longer in memory (recent-changes.ts), for a watch that resumes or lags.
//
// Cairn keeps no separate log of changes, so they are reconstructed from the engine's MVCC versions. The engine sorts
// versions by key, but a watch needs them by revision. One *pass* over the watched ranges therefore builds a *version
// index* (version-index.ts), from which many lists are read. An expiry writes no version. Expiries come from the
// *expiry index* instead, and count only if the value was not replaced before it expired.
//
// - A list has every requested change in (after, to], in revision order. It never splits the writes of one revision.
//   It may end among the expiries at `to`, and `within` then says where.
// - The caller ensures that `upTo` is resolved, and that the local replicas have applied all changes up to it.
// - Reading a list pins the history. A Raft snapshot may raise the history floor despite the pin, so the floor is
//   checked again after the read. Lost history causes `history_gone`, never a gap (rule watches-miss-nothing).
import { compareRanges, copyBytes, NO_BYTES } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { xxHash32 } from '../../base/hash.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { PayloadSlabs } from '../../base/payload-slabs.ts';
import { Semaphore } from '../../base/semaphore.ts';
import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import { BLOCKED, FOUND, type Engine } from '../../storage/engine/engine.ts';
import type { Lookup } from '../../storage/engine/lookup.ts';
import type { FoundRecord } from '../../storage/engine/point-read.ts';
import type { RevisionPin } from '../../storage/engine/tree/history.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';
import { isAbsentAt, recordPayloadStart } from '../../storage/lsm/record.ts';
import { EXPIRIES, LATEST, makeRowKey, SPACE_BYTES, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Clock } from '../../ports/clock.ts';
import { firstExpiryKey, readExpiryKey } from '../commands/expiry-rows.ts';
import { historyGone } from '../../storage/engine/history-gone.ts';
import { storedVersion } from '../reads/record-view.ts';
import { keyAfter } from '../reads/user-keys.ts';
import { Slice } from '../../ports/slice.ts';
import { bytesOfChange, keyOf, changeKindOf, type Change, type ChangeList, type IsAbandoned } from './change.ts';
import { firstRangeFrom, isInRanges } from './range-index.ts';
import type { IndexedVersion, VersionIndex } from './version-index.ts';
import { readAbandoned, VersionIndexes } from './version-indexes.ts';
import type { SpillOptions } from './version-spills.ts';

/** The assumed size of a change, for deriving the default of `maxChanges` from `maxBytes`. */
const BYTES_OF_CHANGE = 256;
/** This many records are read at the same time, as each may need a block from the disk. */
const READ_AT_ONCE = 64;
/** The limits of one batch of lookups whose records have unknown sizes. */
const FIRST_BATCH_READS = 8;
const MAX_BATCH_READS = 128;
const MAX_BATCH_BYTES = 512 << 10;
const SLAB_BYTES = 128 << 10;
const MAX_EXPIRIES = 2_000;
const MAX_PARTITION_SCANS = 8;
const MAX_ROUND_SCANS = 2;
/** A search for expiries begins this much earlier, so that its result serves all watches that have opened together. */
const CROWD_PERIOD: Revision = 10_000 * REVISIONS_PER_MS;
/** Such a scan merges all partitions that have expiries. */
const MAX_EXPIRY_SCANS = 1;

export interface StoredRequest {
  /** The ranges are sorted and do not overlap. */
  readonly ranges: readonly KeyRange[];
  /** The revision at which the previous list ended. */
  readonly after: Revision;
  /**
   * The expiry index key at which the previous list stopped, if it stopped among the expiries at `after`. Otherwise
   * null.
   */
  readonly within: Uint8Array | null;
  /** No further change can appear at or below this revision. */
  readonly upTo: Revision;
  /** The approximate maximum size of the list. The writes of one revision are never split. */
  readonly maxBytes: number;
  /** The approximate maximum number of writes in the list. The default is derived from `maxBytes`. */
  readonly maxChanges?: number;
  /** An abandoned read may reject with `unavailable`. */
  readonly isAbandoned?: IsAbandoned;
  /** The list is built only after this promise, which is requested once the version index is ready. */
  readonly beforeList?: () => Promise<void> | null;
  /** Returns false only if no key has expired between this revision and `upTo`. */
  readonly mayExpireAfter?: (partition: number, revision: Revision) => boolean;
}

export interface StoredChangesOptions extends SpillOptions {
  readonly engine: Engine;
  /** The memory limit for all version indexes together. */
  readonly indexBytes?: number;
  /** Indexed by partition. */
  readonly groups: readonly Group[];
}

/** Reads changes from memtables and tables. Rejects with `history_gone`. */
export class StoredChanges {
  readonly indexes: VersionIndexes;
  /** The number of versions and expiry rows that this node has examined since it started. */
  rowsRead = 0;
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #groups: readonly Group[];
  #readers = 0;
  /** A cursor holds a block of each table, so hundreds of new watches must not open their cursors at once. */
  readonly #cursors = {
    versions: new Semaphore(MAX_PARTITION_SCANS),
    expiries: new Semaphore(MAX_EXPIRY_SCANS),
    rounds: new Semaphore(MAX_ROUND_SCANS),
  };
  /** For each partition, the last resolved period in which no key has expired. */
  readonly #withoutExpiries = new Map<number, { replicaId: number; from: Revision; upTo: Revision }>();

  constructor(options: StoredChangesOptions) {
    const { engine, clock, groups, indexBytes } = options;
    this.#engine = engine;
    this.#clock = clock;
    this.#groups = groups;
    this.indexes = new VersionIndexes(options, indexBytes);
  }

  /** Lists the writes, oldest first, up to `listUpTo` at most. A later list continues with the rest. */
  versions(partitions: readonly number[], request: StoredRequest, listUpTo = request.upTo): Promise<ChangeList> {
    const { ranges, after, upTo, maxBytes, isAbandoned, maxChanges = maxBytes / BYTES_OF_CHANGE } = request;
    return this.#pinning(after, async (pin) => {
      if (upTo <= after) return { changes: [], to: upTo, within: null };
      const replicas = new Map(partitions.map((partition) => [partition, this.#groups[partition]!.replicaId]));
      const slice = this.#slice();
      const fill = async (empty: VersionIndex): Promise<void> => {
        for (const partition of partitions) {
          if (empty.to > after)
            await this.#withCursor('versions', () => this.#addVersions(partition, empty, slice, pin));
        }
      };
      const scope = { replicas, ranges, after, upTo };
      let index = await this.indexes.covering(scope, maxBytes, fill, isAbandoned);
      await request.beforeList?.();
      // Another reader's pass may have halved the index meanwhile, or its spill may have failed.
      while (index.to <= after) index = await this.indexes.covering(scope, maxBytes, fill, isAbandoned);
      const { versions, to } = index.read(partitions, { ranges, after, upTo: listUpTo, maxChanges, maxBytes });
      await this.#complete(versions, slice, pin);
      return { changes: versions, to, within: null };
    });
  }

  /** Lists the writes of one revision to these keys, with one lookup for each key. */
  versionsAt(partition: number, keys: readonly Uint8Array[], revision: Revision): Promise<ChangeList> {
    return this.#pinning(revision - 1, async () => {
      const changes: Change[] = [];
      for (const key of keys) {
        const found = await this.#read(partition, key, revision);
        if (found?.revision !== revision) continue;
        const bytes = Buffer.concat([key, found.record]);
        const layout = {
          keyStart: 0,
          keyLength: key.length,
          recordStart: key.length,
          recordLength: found.record.length,
        };
        changes.push({
          kind: changeKindOf(found.record, 0, revision),
          revision,
          partition,
          bytes,
          ...layout,
          position: null,
        });
      }
      return { changes, to: revision, within: null };
    });
  }

  async #addVersions(partition: number, index: VersionIndex, slice: Slice, pin: RevisionPin): Promise<void> {
    const { replicas, ranges, after } = index.scope;
    const space = spaceOf(replicas.get(partition)!, USER_DATA);
    const { endKey } = ranges.at(-1)!;
    const lower = makeRowKey(space, ranges[0]!.startKey);
    const upper = endKey === null ? makeRowKey(space + 1, NO_BYTES) : makeRowKey(space, endKey);
    if (index.isCancelled) throw readAbandoned();
    this.#mustKeep(pin);
    let cursor = this.#engine.cursor({ lower, upper, above: after });
    try {
      while (!cursor.seek(lower, LATEST)) await cursor.load();
      let memtable = this.#engine.activeMemtable;
      while (cursor.valid && compareRanges(cursor.key, cursor.keyStart, cursor.keyLength, upper, 0, upper.length) < 0) {
        if (index.isCancelled) throw readAbandoned();
        const { key, revision } = cursor;
        if (memtable !== this.#engine.activeMemtable) {
          // A cursor pins its memtables. A new cursor shows the same versions, because the history is pinned.
          const row = copyBytes(key, cursor.keyStart, cursor.keyLength);
          cursor.close();
          cursor = this.#engine.cursor({ lower: row, upper, above: after });
          while (!cursor.seek(row, revision)) await cursor.load();
          memtable = this.#engine.activeMemtable;
          continue;
        }
        this.rowsRead++;
        const start = cursor.keyStart + SPACE_BYTES;
        const length = cursor.keyLength - SPACE_BYTES;
        const { startKey } = ranges[firstRangeFrom(ranges, key, start, length)]!;
        if (compareRanges(key, start, length, startKey, 0, startKey.length) < 0) {
          const next = makeRowKey(space, startKey);
          while (!cursor.seek(next, LATEST)) await cursor.load();
        } else {
          if (revision > after && revision <= index.to && index.add(cursor))
            await this.indexes.endRun(index, partition);
          while (!cursor.next()) await cursor.load();
        }
        if (slice.step()) {
          await slice.turn();
          this.#mustKeep(pin);
        }
      }
      await this.indexes.endRun(index, partition);
    } finally {
      cursor.close();
    }
  }

  /**
   * Adds the records that the index omits, and copies each version, so that the list does not keep the index in memory.
   */
  async #complete(versions: readonly IndexedVersion[], slice: Slice, pin: RevisionPin): Promise<void> {
    const memory = new PayloadSlabs(versions.length < READ_AT_ONCE ? 0 : SLAB_BYTES);
    /** The versions whose record needs a block from the disk. */
    const missing: IndexedVersion[] = [];
    const readMissing = async (): Promise<void> => {
      const reads = missing.splice(0).map(async (version) => {
        moveTo(memory, version, await this.#readRecord(version, pin));
      });
      await Promise.all(reads);
    };
    for (let i = 0; i < versions.length; i++) {
      const version = versions[i]!;
      const record = version.recordLength > 0 ? null : this.#recordInMemory(version);
      if (version.recordLength > 0 || record !== null) moveTo(memory, version, record);
      else if (missing.push(version) >= READ_AT_ONCE) await readMissing();
      if (slice.step()) await slice.turn();
    }
    await readMissing();
  }

  /**
   * Returns a view that is valid until the engine's next read, or null. It avoids the copy and the promise of
   * `#readRecord`.
   */
  #recordInMemory({ partition, bytes, keyStart, keyLength, revision }: IndexedVersion): Uint8Array | null {
    const space = spaceOf(this.#groups[partition]!.replicaId, USER_DATA);
    const hash = xxHash32(bytes, keyStart, keyLength);
    const found = this.#engine.lookup(space, bytes, keyStart, keyLength, hash, revision);
    const { hit } = this.#engine;
    return found === FOUND && hit.revision === revision ? hit.bytes.subarray(hit.start, hit.start + hit.length) : null;
  }

  async #readRecord(version: IndexedVersion, pin: RevisionPin): Promise<Uint8Array> {
    const { partition, revision } = version;
    const found = await this.#read(partition, keyOf(version), revision);
    if (found?.revision === revision) return found.record;
    this.#mustKeep(pin);
    throw replicaLeft();
  }

  /** Lists the expiries. Nothing is written when a key expires, so only the expiry index knows them. */
  async expiries(partitions: readonly number[], request: StoredRequest): Promise<ChangeList> {
    const { ranges, after, within, upTo, maxBytes } = request;
    const changes: Change[] = [];
    let bytes = 0;
    const slice = this.#slice();
    let list: ChangeList = { changes, to: upTo, within: null };
    const scan = async (pin: RevisionPin): Promise<void> => {
      this.#mustKeep(pin);
      const expiring: number[] = [];
      for (const partition of partitions) if (await this.#mayHaveExpiries(partition, request)) expiring.push(partition);
      if (expiring.length === 0) return;
      const cursor = this.#openExpiries(expiring, within === null ? firstExpiryKey(after + 1) : keyAfter(within));
      try {
        let last = within;
        let lastExpiry = after;
        while (!cursor.seekToFirst()) await cursor.load();
        for (let count = 0; cursor.valid; count++) {
          const { expiry, partition } = readExpiryKey(cursor.key, cursor.keyStart);
          if (expiry > upTo) return;
          if (count >= MAX_EXPIRIES || bytes >= maxBytes) {
            list = { changes, to: lastExpiry, within: expiry === lastExpiry ? last : null };
            return;
          }
          this.rowsRead++;
          last = copyBytes(cursor.key, cursor.keyStart, cursor.keyLength);
          lastExpiry = expiry;
          const key = expiringKey(cursor);
          if (isInRanges(ranges, key, 0, key.length)) {
            changes.push(changeOfExpiry(key, expiry, partition, last));
            bytes += key.length;
          }
          while (!cursor.next()) await cursor.load();
          if (slice.step()) {
            await slice.turn();
            this.#mustKeep(pin);
          }
        }
      } finally {
        cursor.close();
      }
    };
    // Resuming among the expiries at `after` needs the history just before `after`, where those values still exist.
    await this.#pinning(within === null ? after : after - 1, (pin) =>
      this.#withCursor('expiries', async () => {
        await scan(pin);
        list = { ...list, changes: await this.#withoutReplaced(changes, slice) };
      }),
    );
    return list;
  }

  /**
   * Calls `expire` for at most `limit` keys that may expire in (after, upTo]. Returns the next expiry that was not
   * reported, or LATEST.
   */
  async eachExpiring(
    partitions: readonly number[],
    after: Revision,
    upTo: Revision,
    limit: number,
    expire: (partition: number, key: Uint8Array, expiry: Revision) => void,
  ): Promise<Revision> {
    const slice = this.#slice();
    let [count, next] = [0, LATEST];
    await this.#cursors.rounds.run(async () => {
      for (const partition of partitions) {
        await this.#withExpiriesOf(partition, firstExpiryKey(after + 1), async (cursor) => {
          for (; cursor.valid; count++) {
            const { expiry } = readExpiryKey(cursor.key, cursor.keyStart);
            if (expiry > upTo || count === limit) {
              next = Math.min(next, expiry);
              return;
            }
            expire(partition, expiringKey(cursor), expiry);
            while (!cursor.next()) await cursor.load();
            if (slice.step()) await slice.turn();
          }
        });
      }
    });
    return next;
  }

  async #mayHaveExpiries(partition: number, { after, upTo, mayExpireAfter }: StoredRequest): Promise<boolean> {
    const { replicaId } = this.#groups[partition]!;
    const known = this.#withoutExpiries.get(partition);
    if (known?.replicaId === replicaId && known.from <= after) {
      if (upTo <= known.upTo || mayExpireAfter?.(partition, known.upTo) === false) return false;
    }
    const from = Math.max(0, after - CROWD_PERIOD);
    let first = LATEST;
    await this.#withExpiriesOf(partition, firstExpiryKey(from), (cursor) => {
      if (cursor.valid) first = readExpiryKey(cursor.key, cursor.keyStart).expiry;
    });
    if (first > upTo) this.#withoutExpiries.set(partition, { replicaId, from, upTo });
    return first <= upTo;
  }

  /** Even without expiries, a cursor holds adjacent blocks, which can be hundreds of megabytes for all partitions. */
  async #withExpiriesOf(
    partition: number,
    startKey: Uint8Array,
    use: (cursor: Cursor) => Promise<void> | void,
  ): Promise<void> {
    const cursor = this.#openExpiries([partition], startKey);
    try {
      while (!cursor.seekToFirst()) await cursor.load();
      await use(cursor);
    } finally {
      cursor.close();
    }
  }

  /**
   * Adds the previous version to as many changes as `maxBytes` allows. If the limit falls within a
   * revision, the remaining changes of that revision follow. With `inParts` they follow without previous
   * versions. With `asRecords`, the value of a previous version is its whole record.
   */
  async withPrevious(list: ChangeList, maxBytes: number, inParts: boolean, asRecords = false): Promise<ChangeList> {
    const [first] = list.changes;
    if (first === undefined) return list;
    const changes: Change[] = [];
    let bytes = 0;
    const slice = this.#slice();
    await this.#pinning(first.revision - 1, async () => {
      let batch: (FoundRecord | null)[] = [];
      for (const change of list.changes) {
        const last = changes.at(-1);
        if (bytes >= maxBytes && (change.revision > last!.revision || last!.position !== null)) return;
        const isLeftOut = inParts && bytes >= maxBytes && change.position === null;
        if (!isLeftOut && batch.length === 0) batch = await this.#readBatch(list.changes, changes.length, -1);
        const found = batch.shift() ?? null;
        changes.push(isLeftOut ? change : this.#addPrevious(change, found, asRecords));
        bytes += bytesOfChange(changes.at(-1)!);
        if (slice.step()) await slice.turn();
      }
    });
    const next = list.changes[changes.length];
    if (next === undefined) return { ...list, changes };
    const { revision, position } = changes.at(-1)!;
    return next.revision > revision
      ? { changes, to: next.revision - 1, within: null }
      : { changes, to: revision, within: position };
  }

  #addPrevious(change: Change, found: FoundRecord | null, asRecord: boolean): Change {
    const before = change.revision - 1;
    if (found === null || isAbsentAt(found.record, 0, before)) return { ...change, previous: null };
    const previous = storedVersion(found.record, found.revision, this.#engine.clockSteps);
    return { ...change, previous: asRecord ? { ...previous, value: found.record } : previous };
  }

  /** Keeps the expiries whose value was still the key's newest version when it expired. */
  async #withoutReplaced(expiries: readonly Change[], slice: Slice): Promise<Change[]> {
    const kept: Change[] = [];
    let batch: (FoundRecord | null)[] = [];
    for (const [i, expiry] of expiries.entries()) {
      if (batch.length === 0) batch = await this.#readBatch(expiries, i, 0);
      const { written } = readExpiryKey(expiry.position!, 0);
      if (batch.shift()?.revision === written || bugPlanted('watch-replaced-value-expires')) kept.push(expiry);
      if (slice.step()) await slice.turn();
    }
    return kept;
  }

  /**
   * Reads the keys of one or more changes from the index `from` on, each at its revision plus `offset`. A read from the
   * disk takes a whole loop turn, so consecutive reads could not keep up with the writes of a busy node.
   */
  #readBatch(changes: readonly Change[], from: number, offset: number): Promise<(FoundRecord | null)[]> {
    const engine = this.#engine;
    const reads: Promise<FoundRecord | null>[] = [];
    // The estimate misses a large value behind a small newer version. So batches start small, and grow fourfold.
    const end = Math.min(changes.length, from + MAX_BATCH_READS, FIRST_BATCH_READS + 4 * from);
    for (let i = from, bytes = 0; i < end && bytes < MAX_BATCH_BYTES; i++) {
      const { partition, revision } = changes[i]!;
      const key = keyOf(changes[i]!);
      const space = spaceOf(this.#groups[partition]!.replicaId, USER_DATA);
      const hash = xxHash32(key, 0, key.length);
      const found = engine.lookup(space, key, 0, key.length, hash, revision + offset);
      if (found === FOUND) bytes += engine.hit.length;
      else if (found === BLOCKED) bytes += missingBlockBytes(engine.hit);
      const read = engine.read(space, key, hash, revision + offset);
      // If a later lookup throws, nobody waits for this read. Its failure must not end the process.
      if (found === BLOCKED) read.catch(() => undefined);
      reads.push(read);
    }
    return Promise.all(reads);
  }

  #read(partition: number, key: Uint8Array, at: Revision): ReturnType<Engine['read']> {
    const space = spaceOf(this.#groups[partition]!.replicaId, USER_DATA);
    return this.#engine.read(space, key, xxHash32(key, 0, key.length), at);
  }

  #openExpiries(partitions: readonly number[], startKey: Uint8Array): Cursor {
    const spaces = partitions.map((partition) => spaceOf(this.#groups[partition]!.replicaId, EXPIRIES));
    // With `expiryAt: 0` the cursor also shows what has expired.
    return this.#engine.scan({ spaces, startKey, endKey: null, at: LATEST, expiryAt: 0 });
  }

  /** Keeps all changes above `after` from compaction while `read` runs. */
  async #pinning<T>(after: Revision, read: (pin: RevisionPin) => Promise<T>): Promise<T> {
    this.#mustKeep({ revision: after });
    const pin = this.#engine.history.pin(Math.max(after, this.#engine.history.floor));
    this.#readers++;
    try {
      const result = await read(pin);
      this.#mustKeep(pin);
      return result;
    } finally {
      this.#readers--;
      pin.release();
    }
  }

  /** A reader has no share of the time slice while it waits for its cursor. */
  #withCursor(kind: 'versions' | 'expiries', scan: () => Promise<void>): Promise<void> {
    this.#readers--;
    return this.#cursors[kind].run(() => {
      this.#readers++;
      return scan();
    });
  }

  #slice(): Slice {
    return new Slice(this.#clock, { sharers: () => this.#readers });
  }

  /**
   * Throws `history_gone` if the history floor has passed the pin. A Raft snapshot waits only a few seconds for pins.
   */
  #mustKeep({ revision }: Pick<RevisionPin, 'revision'>): void {
    const floor = this.#engine.history.floor;
    if (revision < floor && !bugPlanted('watch-lost-history-ignored')) throw historyGone(revision, floor);
  }
}

export function replicaLeft(): CairnError {
  return new CairnError('not_ready', 'a replica was removed from this node while its changes were being read; retry');
}

/** Copies the version into `memory`. `record` is null if the index contains the record. */
function moveTo(memory: PayloadSlabs, version: IndexedVersion, record: Uint8Array | null): void {
  const { bytes: source, keyStart: from, keyLength, recordLength: keptLength } = version;
  const recordLength = record?.length ?? keptLength;
  const keyStart = memory.reserve(keyLength + recordLength);
  memory.take(keyLength + recordLength);
  const { bytes } = memory;
  const recordStart = keyStart + keyLength;
  bytes.set(source.subarray(from, from + keyLength + keptLength), keyStart);
  if (record !== null) bytes.set(record, recordStart);
  version.bytes = bytes;
  version.keyStart = keyStart;
  version.recordStart = recordStart;
  version.recordLength = recordLength;
  version.kind = changeKindOf(bytes, recordStart, version.revision);
}

/** Estimates the uncompressed size of the block that a lookup needs. */
function missingBlockBytes({ table, block }: Lookup): number {
  const { index, properties } = table!.meta;
  const { offsets } = index.arrays;
  return ((offsets[block + 1]! - offsets[block]!) * properties.rawBytes) / index.dataBytes;
}

/** The user's key in an expiry row. */
function expiringKey({ value, valueStart, valueLength }: Cursor): Uint8Array {
  const start = recordPayloadStart(value, valueStart, valueLength);
  return copyBytes(value, start, valueStart + valueLength - start);
}

function changeOfExpiry(key: Uint8Array, revision: Revision, partition: number, position: Uint8Array): Change {
  return {
    kind: 'expire',
    revision,
    partition,
    bytes: key,
    keyStart: 0,
    keyLength: key.length,
    recordStart: key.length,
    recordLength: 0,
    position,
  };
}
