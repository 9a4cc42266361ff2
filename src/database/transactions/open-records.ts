import { copyBytes, NO_BYTES } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { SmallMap } from '../../base/small-map.ts';
import type { Revision } from '../../base/times.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { Group } from '../../replication/groups/group.ts';
import { RowReader } from '../../replication/groups/rows.ts';
import { isTombstone, recordPayloadStart } from '../../storage/lsm/record.ts';
import { LATEST, spaceOf, TRANSACTIONS } from '../../storage/lsm/row-key.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Entry } from '../../replication/raft/entry.ts';
import { BY_KEY_BYTES, keyName } from '../commands/key.ts';
import { ATTEMPTS, type Attempt } from './attempt.ts';
import { OpenCommitRecord, OpenIntent } from './open-record.ts';
import { attemptOfRecord, kindOfRecord, type RecordKind } from './records.ts';

/** The intents and commit records of one partition. */
interface Records {
  readonly intents: SmallMap<Attempt, OpenIntent>;
  readonly byKey: SmallMap<Uint8Array, OpenIntent>;
  /** The intents in `byKey` that also lock ranges. */
  readonly withRanges: Set<OpenIntent>;
  /** No intent has a higher revision. */
  newestIntent: Revision;
  /** How many intents are not in `byKey` yet. On followers nearly all are resolved unread. */
  unindexedCount: number;
  readonly commitRecords: SmallMap<Attempt, OpenCommitRecord>;
  /** The row keys that entries have changed since the scan began. Null after the scan. */
  changed: Set<string> | null;
  /** Called when something has changed. */
  readonly waiting: Set<() => void>;
}

export interface OpenRecordsOptions extends Pick<ClusterContext, 'clock' | 'logger'> {
  readonly groups: readonly Group[];
  readonly engine: Pick<Engine, 'scan' | 'damage'>;
}

const FIRST_PAUSE_MS = 1000;
const LAST_PAUSE_MS = 60_000;

/**
 * The intents and commit records that the local replicas have applied, in memory. The rows are the
 * truth: they are read at the start and after a snapshot, and followed entry by entry.
 */
export class OpenRecords {
  /** The counts cover all partitions. */
  intentCount = 0;
  commitRecordCount = 0;
  /** Partitions whose rows are being read. */
  unreadCount = 0;
  /** Called when entries have changed the intents or commit records of a partition. */
  onChanged: (partition: number) => void = () => undefined;
  readonly #options: OpenRecordsOptions;
  readonly #records: readonly Records[];
  readonly #rows = new RowReader();
  #isClosed = false;

  private constructor(options: OpenRecordsOptions) {
    this.#options = options;
    this.#records = options.groups.map(() => ({
      intents: new SmallMap<Attempt, OpenIntent>(ATTEMPTS),
      byKey: new SmallMap<Uint8Array, OpenIntent>(BY_KEY_BYTES),
      withRanges: new Set<OpenIntent>(),
      newestIntent: 0,
      unindexedCount: 0,
      commitRecords: new SmallMap<Attempt, OpenCommitRecord>(ATTEMPTS),
      changed: null,
      waiting: new Set<() => void>(),
    }));
  }

  /** Returns how many keys are locked here, and the age of the oldest intent. */
  locked(): { readonly keys: number; readonly oldestMs: number } {
    const nowMs = this.#options.clock.monotonicMs();
    let [keys, sinceMs] = [0, nowMs];
    for (const [partition, { intents }] of this.#records.entries()) {
      keys += this.lockedKeyCount(partition);
      for (const intent of intents.values) sinceMs = Math.min(sinceMs, intent.sinceMs);
    }
    return { keys, oldestMs: nowMs - sinceMs };
  }

  /** Resolves after the first attempt to read the rows from disk. A failed read is retried in the background. */
  static async open(options: OpenRecordsOptions): Promise<OpenRecords> {
    const records = new OpenRecords(options);
    for (const group of options.groups) {
      group.onTransaction = (entry) => records.#follow(group, entry);
      group.onApplied({ entry: () => undefined, gap: () => void records.#readAgain(group) });
    }
    options.engine.damage.onChange(() => records.#readRepaired());
    if (bugPlanted('txn-locks-not-read')) return records;
    const unread = options.groups.filter(({ hasOpenTransactions }) => hasOpenTransactions);
    await Promise.all(unread.map((group) => records.#read(group)));
    return records;
  }

  /** Ends attempts to read rows. */
  close(): void {
    this.#isClosed = true;
  }

  of(partition: number): Pick<Records, 'intents' | 'newestIntent' | 'commitRecords'> {
    return this.#records[partition]!;
  }

  /** Whether the intents of the partition are known here. */
  isRead(partition: number): boolean {
    return this.#records[partition]!.changed === null;
  }

  /** Returns an error while the intents of the partition are not known here, otherwise null. */
  refusal(partition: number): CairnError | null {
    if (this.unreadCount === 0 || this.isRead(partition)) return null;
    return new CairnError('not_ready', `partition ${partition} is still loading its transaction locks; retry`);
  }

  /** Returns the intent that locks this key, or null. */
  holderOf(partition: number, key: Uint8Array): OpenIntent | null {
    return this.#byKey(partition).get(key) ?? null;
  }

  /** The intents that lock ranges. */
  withRanges(partition: number): ReadonlySet<OpenIntent> {
    this.#byKey(partition);
    return this.#records[partition]!.withRanges;
  }

  lockedKeyCount(partition: number): number {
    return this.#byKey(partition).size;
  }

  #byKey(partition: number): Records['byKey'] {
    const records = this.#records[partition]!;
    const { byKey } = records;
    const intents = records.intents.values;
    // New intents are mostly at the end.
    for (let i = intents.length - 1; records.unindexedCount > 0; i--) {
      const intent = intents[i]!;
      if (intent.isIndexed) continue;
      for (const key of intent.keys) byKey.set(key, intent);
      if (intent.ranges.length > 0) records.withRanges.add(intent);
      intent.isIndexed = true;
      records.unindexedCount--;
    }
    return byKey;
  }

  /** Calls back at the next change of the partition's records, unless `forget` is called. */
  onNextChange(partition: number, callback: () => void): { readonly forget: () => void } {
    const { waiting } = this.#records[partition]!;
    waiting.add(callback);
    return { forget: () => void waiting.delete(callback) };
  }

  // --- Rows.

  #follow(group: Group, { data, revision }: Entry): void {
    const records = this.#records[group.partition]!;
    const rows = this.#rows.open(data, 0, data.length, revision);
    while (rows.next()) {
      if (rows.namespace !== TRANSACTIONS) continue;
      const { bytes, keyStart, keyLength, recordStart, recordLength } = rows;
      records.changed?.add(keyName(bytes.subarray(keyStart, keyStart + keyLength)));
      const kind = kindOfRecord(bytes, keyStart);
      const attempt = attemptOfRecord(bytes, keyStart, keyLength);
      if (isTombstone(bytes, recordStart)) this.#remove(records, kind, attempt);
      else {
        const payload = recordPayloadStart(bytes, recordStart, recordLength);
        this.#add(records, kind, attempt, bytes.subarray(payload, recordStart + recordLength), rows.revision);
      }
    }
    this.#changed(group);
  }

  /** A repaired replica may lead at once, so its read does not wait for the next retry, which can be a minute away. */
  #readRepaired(): void {
    const { groups, engine } = this.#options;
    for (const group of groups) {
      if (!this.isRead(group.partition) && !engine.damage.replicas.has(group.replicaId)) void this.#read(group);
    }
  }

  /** Reads the rows again after a snapshot or a new replica has replaced the old data. */
  async #readAgain(group: Group): Promise<void> {
    const records = this.#records[group.partition]!;
    this.intentCount -= records.intents.size;
    this.commitRecordCount -= records.commitRecords.size;
    records.intents.clear();
    records.byKey.clear();
    records.withRanges.clear();
    records.unindexedCount = 0;
    records.commitRecords.clear();
    if (!bugPlanted('txn-lock-after-snapshot-lost')) await this.#read(group);
  }

  /**
   * Resolves after the first attempt. Until one succeeds, reads and writes of the partition wait or
   * are rejected, as they could miss a transaction.
   */
  async #read(group: Group): Promise<void> {
    const records = this.#records[group.partition]!;
    if (records.changed === null) this.unreadCount++;
    const changed = (records.changed = new Set<string>());
    const attempt = async (pauseMs: number): Promise<void> => {
      // If the partition's replica is replaced during the scan, `#read` is called again, and this call stops.
      const isCurrent = (): boolean => records.changed === changed && !this.#isClosed;
      if (!isCurrent()) return;
      try {
        await this.#scan(group, changed, isCurrent);
      } catch (error) {
        const { clock, logger } = this.#options;
        const text =
          'cannot read the locks of unfinished transactions, so the partition serves no writes; trying again';
        logger.error({ partition: group.partition, error: (error as Error).message }, text);
        void sleep(clock, pauseMs).then(() => attempt(Math.min(2 * pauseMs, LAST_PAUSE_MS)));
        return;
      }
      if (!isCurrent()) return;
      records.changed = null;
      this.unreadCount--;
      this.#changed(group);
    };
    await attempt(FIRST_PAUSE_MS);
  }

  async #scan(group: Group, changed: ReadonlySet<string>, isCurrent: () => boolean): Promise<void> {
    const spaces = [spaceOf(group.replicaId, TRANSACTIONS)];
    const cursor = this.#options.engine.scan({ spaces, startKey: NO_BYTES, endKey: null, at: LATEST });
    try {
      while (!cursor.seekToFirst()) await cursor.load();
      while (cursor.valid && isCurrent()) {
        const { value, valueStart, valueLength, revision } = cursor;
        const { key, keyStart, keyLength } = cursor;
        if (!changed.has(keyName(key.subarray(keyStart, keyStart + keyLength)))) {
          const payload = recordPayloadStart(value, valueStart, valueLength);
          const row = copyBytes(value, payload, valueStart + valueLength - payload);
          const attempt = attemptOfRecord(key, keyStart, keyLength);
          this.#add(this.#records[group.partition]!, kindOfRecord(key, keyStart), attempt, row, revision);
        }
        while (!cursor.next()) await cursor.load();
      }
    } finally {
      cursor.close();
    }
  }

  #add(records: Records, kind: RecordKind, attempt: Attempt, row: Uint8Array, revision: Revision): void {
    const { intents, commitRecords } = records;
    if ((kind === 'intent' ? intents : commitRecords).has(attempt)) return;
    const sinceMs = this.#options.clock.monotonicMs();
    if (kind === 'commit-record') {
      commitRecords.set(attempt, new OpenCommitRecord(attempt, row, revision, sinceMs));
      this.commitRecordCount++;
      return;
    }
    intents.set(attempt, new OpenIntent(attempt, row, revision, sinceMs));
    records.newestIntent = Math.max(records.newestIntent, revision);
    records.unindexedCount++;
    this.intentCount++;
  }

  #remove(records: Records, kind: RecordKind, attempt: Attempt): void {
    if (kind === 'commit-record') {
      if (records.commitRecords.delete(attempt) !== undefined) this.commitRecordCount--;
      return;
    }
    const intent = records.intents.delete(attempt);
    if (intent === undefined) return;
    this.intentCount--;
    const { byKey, withRanges } = records;
    if (withRanges.size > 0) withRanges.delete(intent);
    if (!intent.isIndexed) records.unindexedCount--;
    else for (const key of intent.keys) if (byKey.get(key) === intent) byKey.delete(key);
  }

  #changed(group: Group): void {
    const { partition } = group;
    const { changed, intents, commitRecords, waiting } = this.#records[partition]!;
    group.hasOpenTransactions = changed !== null || intents.size + commitRecords.size > 0;
    if (waiting.size > 0) {
      const notified = [...waiting];
      waiting.clear();
      for (const callback of notified) callback();
    }
    this.onChanged(partition);
  }
}
