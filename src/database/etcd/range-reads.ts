import { compareBytes } from '../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { detour } from '../../base/failpoints.ts';
import { immediateSuccessor, type KeyRange } from '../../base/key-ranges.ts';
import type { Principal } from '../../base/principal.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Revision } from '../../base/times.ts';
import type { RangeRequest, RangeResponse, ResponseHeader } from '../../encoding/codec/etcd-messages.ts';
import type { PartRange } from '../../encoding/codec/part-protocol.ts';
import type { ItemView } from '../../encoding/codec/versions.ts';
import type { SharedBytes } from '../../ports/grpc.ts';
import type { MemoryBudget } from '../../ports/memory-budget.ts';
import { SliceScheduler } from '../../ports/slice-scheduler.ts';
import { Slice, SLICE_MS } from '../../ports/slice.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { KeyRights } from '../commands/command-spec.ts';
import { etcdError } from '../commands/etcd/errors.ts';
import {
  copyKeyValue,
  etcdKeyOf,
  isOneKey,
  keyValueOf,
  MAX_ETCD_KEY_BYTES,
  userKeyOf,
  userRangeOf,
} from '../commands/etcd/layout.ts';
import { keyValueBytes, passesFilters } from '../commands/etcd/selection.ts';
import { systemKey } from '../commands/key.ts';
import type { Version } from '../commands/state.ts';
import { historyGone, mustBeKept, pinHistory } from '../../storage/engine/history-gone.ts';
import type { ReplicaReads } from '../reads/replica-reads/replica-reads.ts';
import { ReplicaSource } from '../reads/replica-reads/replica-source.ts';
import { scanReplicas } from '../reads/pool/pooled-scan.ts';
import type { Caller, ItemSource, TakeItem } from '../reads/scan.ts';
import type { EtcdKeyspace, Position } from './keyspace.ts';
import { RangeCounts } from './range-counts.ts';
import { RangeOutput } from './range-output.ts';

const PAGE_ITEMS = 4096;
const PAGE_BYTES = 1 << 20;
/** How many Ranges read a page at the same time. As many count their keys. */
const MAX_SCANS = 8;
/** How often a read of the latest revision begins again because that revision has left the history window. */
const MAX_RESTARTS = 3;
/** A single key up to this size needs no share, and leaves in one write with the rest of its response. */
const SMALL_KEY_BYTES = 4 << 10;
export const NOTHING_ENCODED: SharedBytes = { chunks: [], release() {} };

export interface Reader {
  /** Absent while authentication is off. Another node that serves the read checks this user's rights again. */
  readonly user?: Principal | undefined;
  readonly rights?: KeyRights | null;
  readonly caller?: Caller | undefined;
}

export interface RangeReadsOptions extends Pick<ClusterContext, 'engine' | 'clock'> {
  readonly replicaReads: ReplicaReads;
  readonly memory: MemoryBudget;
}

/** The receiver must release `encoded`, which has the keys that are not in `kvs`. */
export interface EncodedRange extends RangeResponse {
  readonly encoded: SharedBytes;
}

/** A revision, and a log index from which on a replica has that revision. */
interface Snapshot {
  readonly revision: Revision;
  /**
   * The revision of the scans. Without a quorum, a replica's last entry leaves the history window. The history floor
   * then shows the same keys, but only on that replica, and only until its next entry.
   */
  readonly scanRevision: Revision;
  readonly index: number;
  readonly header: ResponseHeader;
  readonly reader: Reader;
}

/** The keys behind the last key of a page, and the number of keys before them. */
interface Rest {
  readonly range: KeyRange;
  readonly passedKeys: number;
}

/** Serves etcd's Range from the local replica, or from another node's replica. The caller has checked the rights. */
export class RangeReads {
  readonly #keyspace: EtcdKeyspace;
  readonly #options: RangeReadsOptions;
  readonly #counts: RangeCounts;
  readonly #scheduler: SliceScheduler;
  readonly #pagePermits = new Semaphore(MAX_SCANS);
  readonly #countPermits = new Semaphore(MAX_SCANS);
  #isJournalStarting = false;

  constructor(keyspace: EtcdKeyspace, options: RangeReadsOptions) {
    this.#keyspace = keyspace;
    this.#options = options;
    this.#counts = new RangeCounts(keyspace.group);
    this.#scheduler = new SliceScheduler(options.clock, { budgetMs: SLICE_MS, accounting: 'elapsed' });
  }

  async read(request: RangeRequest, reader: Reader): Promise<EncodedRange> {
    if (request.limit > 0 || request.countOnly) void this.#startJournal();
    let position = await this.#keyspace.position(request.serializable);
    // A lagging replica cannot tell whether the revision is in the future.
    if (request.serializable && request.revision > position.revision) position = await this.#keyspace.position();
    for (let restarts = 0; ; restarts++) {
      const snapshot = this.#snapshotOf(request, position, reader);
      try {
        const response = this.#readAt(request, snapshot);
        return response instanceof Promise ? await response : response;
      } catch (error) {
        const { code, extra, message } = errorOrThrow(error);
        if (code !== 'history_gone') throw error;
        if (request.revision > 0) throw etcdError('compacted', extra);
        if (restarts === MAX_RESTARTS) throw new CairnError('unavailable', message, { cause: error });
      }
      position = await this.#keyspace.heartbeat();
    }
  }

  /** After a ReadIndex round, the replica has applied all restores that a release before 0.5.0 has left unmarked. */
  async #startJournal(): Promise<void> {
    const { journal } = this.#counts;
    const { group } = this.#keyspace;
    if (journal.isRunning || this.#isJournalStarting || !group.isCurrent) return;
    this.#isJournalStarting = true;
    const position = await this.#keyspace.position().catch(errorOrThrow);
    this.#isJournalStarting = false;
    if (!(position instanceof CairnError) && group.appliedIndex >= position.index) journal.start();
  }

  #snapshotOf(request: RangeRequest, position: Position, reader: Reader): Snapshot {
    const revision = revisionOf(request, position);
    const isLocal = request.serializable && revision === this.#keyspace.group.appliedRevision;
    const scanRevision = isLocal ? Math.max(revision, this.#options.engine.history.floor) : revision;
    return { revision, scanRevision, index: position.index, header: { revision: position.revision }, reader };
  }

  #readAt(request: RangeRequest, snapshot: Snapshot): EncodedRange | Promise<EncodedRange> {
    const { group } = this.#keyspace;
    const { generation } = group;
    if (!isOneKey(request) || request.key.length > MAX_ETCD_KEY_BYTES || group.appliedIndex < snapshot.index) {
      return this.#scan(request, snapshot);
    }
    const reading = this.#keyspace.readLocal(systemKey(userKeyOf(request.key)), snapshot.revision);
    if (!(reading instanceof Promise)) return this.#respondWithKey(request, snapshot, reading);
    return reading.catch(errorOrThrow).then((stored) => {
      // A scan tries other replicas.
      if (group.generation !== generation || stored instanceof CairnError) return this.#scan(request, snapshot);
      return this.#respondWithKey(request, snapshot, stored);
    });
  }

  #respondWithKey(
    request: RangeRequest,
    snapshot: Snapshot,
    stored: Version | null,
  ): EncodedRange | Promise<EncodedRange> {
    const { revision, header, reader } = snapshot;
    // The newest version of a key never leaves with the history.
    if (revision < this.#keyspace.group.appliedRevision) mustBeKept(this.#options.engine, revision);
    if (stored === null) return { header, kvs: [], more: false, count: 0, encoded: NOTHING_ENCODED };
    const found = keyValueOf(request.key, stored);
    if (keyValueBytes(found) <= SMALL_KEY_BYTES) {
      const kvs = !request.countOnly && passesFilters(found, request) ? [copyKeyValue(found, !request.keysOnly)] : [];
      return { header, kvs, more: false, count: 1, encoded: NOTHING_ENCODED };
    }
    const output = new RangeOutput(request, this.#options.memory, reader);
    // A scan waits for memory without holding the value.
    if (!output.selection.isInKeyOrder || !output.offer(found)) return this.#scan(request, snapshot);
    return { header, kvs: [], more: false, count: 1, encoded: output.finish() };
  }

  async #scan(request: RangeRequest, snapshot: Snapshot): Promise<EncodedRange> {
    const output = new RangeOutput(request, this.#options.memory, snapshot.reader);
    try {
      const count = await this.#selectRange(userRangeOf(request), snapshot, output);
      if (!output.selection.isInKeyOrder) await output.writeSorted(new Slice(this.#options.clock));
      return { header: snapshot.header, kvs: [], more: output.selection.more, count, encoded: output.finish() };
    } catch (error) {
      output.release();
      throw error;
    }
  }

  /** Resolves with the number of keys in the range. */
  async #selectRange(range: KeyRange, snapshot: Snapshot, output: RangeOutput): Promise<number> {
    if (compareBytes(range.startKey, range.endKey!) >= 0) return 0;
    const { revision, scanRevision, reader } = snapshot;
    const pin = pinHistory(this.#options.engine, scanRevision);
    try {
      const rest = await this.#collect(range, snapshot, output);
      if (rest === null) return output.selection.count;
      const count = await this.#counts.count(range, revision, {
        mayRead: (part) => !reader.rights?.rangeRefusal('read', part),
        scan: (part) => this.#count(part, snapshot),
      });
      if (rest.passedKeys > 0) this.#counts.rememberRest(rest.range, revision, count - rest.passedKeys);
      return count;
    } finally {
      pin.release();
    }
  }

  /** Offers keys for as long as the selection wants them. Resolves with null if it has offered the whole range. */
  async #collect(range: KeyRange, snapshot: Snapshot, output: RangeOutput): Promise<Rest | null> {
    const { selection } = output;
    const open = (startKey: Uint8Array): ItemSource =>
      this.#open({ startKey, endKey: range.endKey, reverse: false, keysOnly: false, stored: true }, snapshot);
    let rest: Rest = { range, passedKeys: 0 };
    let refusedKey: Uint8Array | null = null;
    const offer = ({ key, keyStart, keyLength, bytes, start, length, revision }: ItemView): void => {
      if (refusedKey !== null) return;
      const userKey = key.subarray(keyStart, keyStart + keyLength);
      const stored = { bytes, recordStart: start, recordLength: length, revision };
      const isTaken = !detour('etcd-range-waits') && output.offer(keyValueOf(etcdKeyOf(userKey), stored));
      if (!isTaken) refusedKey = Buffer.from(userKey);
      else if (selection.wanted === 1 && rest.passedKeys === 0) {
        rest = { range: { ...range, startKey: immediateSuccessor(userKey) }, passedKeys: selection.count };
      }
    };
    let source = open(range.startKey);
    try {
      while (!source.done && selection.wanted > 0) {
        // Pages grow while a filter removes keys.
        const items = Math.min(Math.max(selection.wanted, selection.removed), PAGE_ITEMS);
        await this.#readPage(source, items, offer, snapshot, this.#pagePermits);
        if (refusedKey === null) continue;
        // A waiting Range keeps no cursor and no page, because the budget does not cover them.
        source.close();
        source = open(refusedKey);
        refusedKey = null;
        await output.waitForMemory();
      }
      return source.done ? null : rest;
    } finally {
      source.close();
    }
  }

  async #count(range: KeyRange, snapshot: Snapshot): Promise<number> {
    const source = this.#open({ ...range, reverse: false, keysOnly: true, countOnly: true }, snapshot);
    let total = 0;
    const add: TakeItem = ({ count = 1 }) => void (total += count);
    try {
      while (!source.done) await this.#readPage(source, PAGE_ITEMS, add, snapshot, this.#countPermits);
      return total;
    } finally {
      source.close();
    }
  }

  async #readPage(
    source: ItemSource,
    items: number,
    take: TakeItem,
    snapshot: Snapshot,
    permits: Semaphore,
  ): Promise<void> {
    const { revision, scanRevision, reader } = snapshot;
    await permits.acquire(reader.user);
    try {
      if (this.#scheduler.isOver) await this.#scheduler.wait();
      mustBeWanted(snapshot);
      await source.read(items, PAGE_BYTES, take);
    } finally {
      permits.release();
    }
    if (scanRevision > revision && this.#keyspace.group.appliedRevision !== revision)
      throw historyGone(revision, scanRevision);
  }

  #open(range: PartRange, { revision, scanRevision, index, reader: { user } }: Snapshot): ItemSource {
    const { engine, clock, replicaReads } = this.#options;
    const { group } = this.#keyspace;
    if (scanRevision > revision) {
      const replica = { engine, clock, groups: [group], indexes: [index] };
      return scanReplicas(replicaReads.options.pool, { ...replica, scan: range, revision: scanRevision });
    }
    const timestamp = { revision, indexes: { get: () => index } };
    return new ReplicaSource(
      replicaReads,
      timestamp,
      [group.partition],
      user === undefined ? range : { ...range, user },
    );
  }
}

function revisionOf({ revision }: RangeRequest, position: Position): Revision {
  if (revision <= 0) return position.revision;
  if (revision > position.revision) throw etcdError('future_revision');
  if (revision < position.compactRevision) throw etcdError('compacted', { minRevision: position.compactRevision });
  return revision;
}

function mustBeWanted({ reader }: Snapshot): void {
  if (reader.caller?.isOpen === false)
    throw new CairnError('deadline_exceeded', 'the client has cancelled the request');
}
