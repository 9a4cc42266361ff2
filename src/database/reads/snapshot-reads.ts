// Snapshot reads: ranges and multi-gets that show several partitions at one read timestamp.
//
// The partitions lie on different nodes and change during the read. The LSM tree keeps old versions
// (MVCC), so the read pins one timestamp and reads every partition at it: here if the replica has
// applied enough, otherwise on another node. It takes no locks. It waits only for the intents of
// transactions that may have committed at or below its timestamp.

import { copyBytes } from '../../base/bytes.ts';
import type { Revision } from '../../base/times.ts';
import type { PinnedTimestamp } from './timestamps/read-timestamps.ts';
import { partitionOfRange } from '../../base/placement.ts';
import type { PartRange } from '../../encoding/codec/part-protocol.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';
import type { ResponseMemory } from '../../ports/response-memory.ts';
import { ABSENT, BLOCKED, type Engine } from '../../storage/engine/engine.ts';
import { isAbsentAt } from '../../storage/lsm/record.ts';
import { spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Clock } from '../../ports/clock.ts';
import { isCorruption } from '../../storage/engine/damage/read-errors.ts';
import type { Group } from '../../replication/groups/group.ts';
import { readAt, type TimestampPins } from './timestamp-pins.ts';
import type { ReplicaReads, WantedKey } from './replica-reads/replica-reads.ts';
import { ReplicaScan } from './replica-reads/replica-scan.ts';
import { ReplicaSource } from './replica-reads/replica-source.ts';
import { mustBeKept } from '../../storage/engine/history-gone.ts';
import { RecordView, VersionCopies } from './record-view.ts';
import { readVersion } from './read-version.ts';
import { TableReads, type TableReadsOptions } from './table-reads.ts';
import type { MultiGetResult, ReadOptions, Scan, ScanOptions } from './scan.ts';
import type { Gate } from '../transactions/intent-gate.ts';
import { keyName, type Key } from '../commands/key.ts';

export interface SnapshotReadsOptions extends Pick<TableReadsOptions, 'readChunk'> {
  readonly groups: readonly Group[];
  readonly engine: Engine;
  readonly clock: Clock;
  readonly timestamps: TimestampPins;
  /** Reads partitions from other nodes. */
  readonly replicaReads: ReplicaReads;
  /** Makes the read wait for the intents of transactions. */
  readonly gate: Gate;
}

type HashedWantedKey = WantedKey & Pick<Key, 'hash'>;
type GetOptions = Pick<ReadOptions, 'everywhere' | 'user' | 'memory'>;

/** Larger values are read with a promise, because the reads of a turn then share their copies. */
const MAX_SMALL_RECORD_BYTES = 2 << 10;
/** A multi-get of more keys takes its turn among the scans. */
const MAX_SHORT_GET_KEYS = 64;
/** The default of `expectedItems`: how many items a scan reads ahead. */
const EXPECTED_ITEMS = 100;

/** Reads several partitions at one read timestamp, here and on other nodes. */
export class SnapshotReads {
  readonly #options: SnapshotReadsOptions;
  readonly #allPartitions: readonly number[];
  readonly #view = new RecordView();
  readonly #copies = new VersionCopies();

  constructor(options: SnapshotReadsOptions) {
    this.#options = options;
    this.#allPartitions = options.groups.map(({ partition }) => partition);
  }

  /**
   * Reads keys at `at`, or at a read timestamp during this call if that is 0. The keys must not
   * change. `everywhere` takes the timestamp of all partitions.
   */
  get(wanted: readonly HashedWantedKey[], at: Revision, options: GetOptions = {}): Promise<MultiGetResult> {
    const partitions = this.#partitionsOf(wanted);
    const pinned = options.everywhere === true && at === 0 ? this.#allPartitions : partitions;
    return readAt(this.#options, at, pinned, (timestamp) => {
      const here = this.#partitionsHere(timestamp, partitions);
      const waiting = this.#passIntents(timestamp, here, wanted) ?? this.#awaitTurn(wanted);
      if (waiting === null) return this.#getAt(timestamp, wanted, here, options);
      // A replica may have left meanwhile. A replica that has just caught up was not checked for intents.
      return waiting.then(() => this.#getAt(timestamp, wanted, this.#partitionsHere(timestamp, here), options));
    });
  }

  #awaitTurn(wanted: readonly WantedKey[]): Promise<void> | null {
    const { scheduler } = this.#options.replicaReads.options;
    return wanted.length > MAX_SHORT_GET_KEYS && scheduler?.isOver === true ? scheduler.wait() : null;
  }

  /** Reads the keys of the partitions in `here` on this node. Needs no promise if all keys are in memory. */
  #getAt(
    timestamp: PinnedTimestamp,
    wanted: readonly HashedWantedKey[],
    here: readonly number[],
    { user, memory }: GetOptions,
  ): MultiGetResult | Promise<MultiGetResult> {
    const { engine, replicaReads } = this.#options;
    const { revision } = timestamp;
    if (here.length > 0) mustBeKept(engine, revision);
    const hasAll = here === this.#allPartitions;
    const elsewhere: WantedKey[] = [];
    const damaged: WantedKey[] = [];
    const reads: Promise<void>[] = [];
    for (const each of wanted) {
      if (!hasAll && !here.includes(each.partition)) elsewhere.push(each);
      else if (!this.#tryHere(each, revision, memory)) reads.push(this.#readHere(each, revision, damaged, memory));
    }
    if (elsewhere.length > 0) reads.push(replicaReads.get(timestamp, elsewhere, user, memory));
    if (reads.length === 0) return resultOf(timestamp, wanted, memory);
    return Promise.all(reads).then(async () => {
      if (damaged.length > 0 && memory?.isRefused !== true) await replicaReads.get(timestamp, damaged, user);
      return resultOf(timestamp, wanted, memory);
    });
  }

  /** Returns the same array if all these partitions can be read on this node. */
  #partitionsHere(timestamp: PinnedTimestamp, partitions: readonly number[]): readonly number[] {
    const isHere = (partition: number): boolean => this.#isHere(timestamp, partition);
    return partitions.every(isHere) ? partitions : partitions.filter(isHere);
  }

  #partitionsOf(wanted: readonly WantedKey[]): readonly number[] {
    if (this.#allPartitions.length === 1 && wanted.length > 0) return this.#allPartitions;
    return [...new Set(wanted.map(({ partition }) => partition))];
  }

  /** Reads a small value from memory, without a promise. Returns false if `#readHere` has to read the key. */
  #tryHere(wanted: HashedWantedKey, at: Revision, memory: ResponseMemory | undefined): boolean {
    const { groups, engine } = this.#options;
    const { key, hash, partition } = wanted;
    try {
      const code = engine.lookup(spaceOf(groups[partition]!.replicaId, USER_DATA), key, 0, key.length, hash, at);
      const { bytes, start, length, revision } = engine.hit;
      if (code === BLOCKED || (code !== ABSENT && length > MAX_SMALL_RECORD_BYTES)) return false;
      const isAbsent = code === ABSENT || isAbsentAt(bytes, start, at);
      if (!isAbsent) this.#view.set(bytes, start, length, revision, engine.clockSteps);
      keepWithin(memory, wanted, isAbsent ? null : this.#copies.of(this.#view));
      return true;
    } catch (error) {
      if (isCorruption(error)) return false;
      throw error;
    }
  }

  async #readHere(wanted: WantedKey, at: Revision, damaged: WantedKey[], memory?: ResponseMemory): Promise<void> {
    const { groups, engine } = this.#options;
    try {
      keepWithin(memory, wanted, await readVersion(engine, groups[wanted.partition]!, wanted.key, at));
    } catch (error) {
      if (!isCorruption(error)) throw error;
      damaged.push(wanted);
    }
  }

  openScan(options: ScanOptions): Promise<Scan> {
    const { replicaReads } = this.#options;
    const { reverse, keysOnly, expectedItems = EXPECTED_ITEMS } = options;
    const startKey = copyBytes(options.startKey);
    const endKey = options.endKey === null ? null : copyBytes(options.endKey);
    const { countOnly, stored, groups, user } = options;
    const range: PartRange = {
      startKey,
      endKey,
      reverse,
      keysOnly,
      ...(countOnly && { countOnly }),
      ...(stored && { stored }),
      ...(groups && { groups: { ...groups, delimiter: copyBytes(groups.delimiter) } }),
      ...(user !== undefined && { user }),
    };
    const only = partitionOfRange(startKey, endKey, this.#allPartitions.length);
    const partitions = only < 0 ? this.#allPartitions : [only];
    const isWide = options.everywhere === true && options.at === 0;
    return readAt(this.#options, options.at, isWide ? this.#allPartitions : partitions, (timestamp) => {
      const scan = new ReplicaScan(
        timestamp,
        new ReplicaSource(replicaReads, timestamp, partitions, range, options.lines),
      );
      if (this.#partitionsHere(timestamp, partitions) === partitions) return scan;
      return scan.begin(countOnly ? 1 : expectedItems).then(() => scan);
    });
  }

  /** All keys at a read timestamp during this call. The caller must `close` it. */
  async openTables(): Promise<TableReads> {
    return new TableReads(this.#options, await this.#options.timestamps.pin(0, this.#allPartitions));
  }

  /** Waits for the intents in the partitions that are read here. Other nodes do the same for theirs. */
  #passIntents(
    timestamp: PinnedTimestamp,
    partitions: readonly number[],
    wanted: readonly WantedKey[],
  ): Promise<void> | null {
    const { groups, gate } = this.#options;
    // Most reads meet no intent and need no set.
    let names: ReadonlySet<string> | null = null;
    const isWanted = (key: Uint8Array): boolean => {
      names ??= new Set(wanted.map((each) => keyName(each.key)));
      return names.has(keyName(key));
    };
    return gate.pass(
      partitions.map((partition) => groups[partition]!),
      timestamp.revision,
      isWanted,
    );
  }

  /** Whether the local replica has all that the timestamp shows. */
  #isHere({ indexes }: PinnedTimestamp, partition: number): boolean {
    const { appliedIndex, awaitsRepair } = this.#options.groups[partition]!;
    return appliedIndex >= indexes.get(partition)! && !awaitsRepair;
  }
}

/** Releases the timestamp. Throws instead if some values have found no memory. */
function resultOf(timestamp: PinnedTimestamp, wanted: readonly WantedKey[], memory?: ResponseMemory): MultiGetResult {
  memory?.check();
  timestamp.release();
  return { revision: timestamp.revision, versions: wanted.map(({ found }) => found) };
}

function keepWithin(memory: ResponseMemory | undefined, wanted: WantedKey, found: StoredVersion | null): void {
  if (memory?.tryAdd(found?.value.length ?? 0) !== false) wanted.found = found;
}
