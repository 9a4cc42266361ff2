import { compareBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { disjoint } from '../../base/key-ranges.js';
import type { Revision } from '../../base/times.js';
import type { Group } from '../../replication/groups/group.js';
import { keyAfter } from '../reads/user-keys.js';
import { keyOf, LIST_BYTES, mergeLists, type Change, type ChangeList } from './change.js';
import type { RecentChanges } from './recent-changes.js';
import { replicaLeft, type StoredChanges, type StoredRequest } from './stored-changes.js';
import { readAbandoned } from './version-indexes.js';

export interface ChangesRequest extends Omit<StoredRequest, 'maxChanges'> {
  readonly partitions: readonly number[];
  readonly withPrevious: boolean;
  /**
   * The caller is a node that needs `previous` with each change of a list, however large that makes
   * it.
   */
  readonly needsAllPrevious?: boolean;
  /** The keys are in the etcd keyspace, so they never expire. The value of each `previous` is its whole record. */
  readonly isEtcd?: boolean;
  /** If all changes are in memory here, the list has only a small part of them. */
  readonly inSlices?: boolean;
  /** If all replicas are here, a list from tables has no more changes than one from memory. */
  readonly isShort?: boolean;
  /** Above this revision, the memory of this node has skipped no change of these ranges. */
  readonly recordedFrom?: Revision;
}

/**
 * For each partition the index up to which a replica must have applied to show all up to `upTo`.
 */
export type IndexOf = (partition: number) => number;

/** Reads changes from other nodes. */
export interface ChangesElsewhere {
  /** `here`: why this node can't read them itself. */
  read(request: ChangesRequest, indexOf: IndexOf, here?: CairnError): Promise<ChangeList>;
}

export interface ChangeReaderOptions {
  /** Indexed by partition. */
  readonly groups: readonly Group[];
  readonly recent: RecentChanges;
  readonly stored: StoredChanges;
  readonly elsewhere: ChangesElsewhere;
  /** False if certainly nothing in the partition expired after `after`, up to `upTo`. */
  readonly mayHaveExpired: (partition: number, after: Revision, upTo: Revision) => boolean;
}

/** A list of recent changes ends after about this many. */
const MAX_CHANGES = 1000;
/** `previous` asks for this many keys at once. */
const MAX_PREVIOUS = 256;
/** A slice has at least this many changes, which take a backup about 0.2 ms. */
const SLICE_CHANGES = 48;
/** A slice grows to this share of the backlog, so that the reader keeps up with any write rate. */
const SLICE_SHARE = 1 / 24;

/**
 * Reads the changes of some keys: from memory if they are recent, else from tables or other nodes.
 */
export class ChangeReader {
  readonly #options: ChangeReaderOptions;

  constructor(options: ChangeReaderOptions) {
    this.#options = options;
  }

  /** Rejects with `history_gone` if no replica has the history any more, or with `unavailable`. */
  async read(request: ChangesRequest, indexOf: IndexOf): Promise<ChangeList> {
    const { groups, elsewhere } = this.#options;
    const here = request.partitions.filter((partition) => groups[partition]!.appliedIndex >= indexOf(partition));
    const others = without(request.partitions, here);
    const lists: Promise<ChangeList>[] = [];
    // Lists are cut to the shortest one, so other nodes would send the same changes for each slice.
    const inSlices = request.inSlices === true && others.length === 0;
    const isShort = request.isShort === true && others.length === 0;
    if (here.length > 0) {
      lists.push(this.#readHereOrElsewhere({ ...request, partitions: here, inSlices, isShort }, indexOf));
    }
    if (others.length > 0) lists.push(elsewhere.read({ ...request, partitions: others, isShort }, indexOf));
    return mergeLists(await Promise.all(lists));
  }

  /** The request is for all keys. Returns a packed list if its changes are all in memory here, or null. */
  pack(request: ChangesRequest, indexOf: IndexOf, room: Uint8Array): ChangeList | null {
    const { groups, recent } = this.#options;
    const { partitions, after, within, upTo, recordedFrom } = request;
    const isInMemory = (partition: number): boolean =>
      groups[partition]!.appliedIndex >= indexOf(partition) && recent.hasAllAfter(partition, after, recordedFrom);
    return within === null && partitions.every(isInMemory) ? recent.pack(partitions, after, upTo, room) : null;
  }

  /**
   * A snapshot may replace the history here, or a replica may leave. Then another node may have it.
   */
  async #readHereOrElsewhere(request: ChangesRequest, indexOf: IndexOf): Promise<ChangeList> {
    try {
      return await this.readHere(request);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      // The local error must not escape, because `history_gone` means that no node has the history.
      if (request.isAbandoned?.() === true) throw readAbandoned();
      return this.#options.elsewhere.read(request, indexOf, error);
    }
  }

  /** Reads partitions whose replica here has applied what the request needs. */
  async readHere(request: ChangesRequest): Promise<ChangeList> {
    const { groups, recent, stored, mayHaveExpired } = this.#options;
    const { partitions, after, within, withPrevious, maxBytes, isEtcd = false } = request;
    // No etcd key has changed after the last entry, even if that entry is older than the history.
    if (isEtcd && partitions.every((partition) => groups[partition]!.appliedRevision <= after)) {
      return { changes: [], to: request.upTo, within: null };
    }
    const checkReplicas = this.#replicaCheck(partitions);
    if (isEtcd && asksOnlyForPrevious(request)) {
      // A revision may delete 100,000 keys. Examining all of them for each part would take quadratic time.
      const keys = request.ranges.map(({ startKey }) => startKey);
      const found = await stored.versionsAt(partitions[0]!, keys, request.upTo);
      const completed = await stored.withPrevious(found, maxBytes, true, true);
      checkReplicas();
      return completed;
    }
    const inMemory = partitions.filter((partition) => recent.hasAllAfter(partition, after, request.recordedFrom));
    const others = without(partitions, inMemory);
    const lists: ChangeList[] = [];
    if (inMemory.length > 0) {
      const maxChanges =
        request.inSlices === true && others.length === 0
          ? Math.max(SLICE_CHANGES, SLICE_SHARE * recent.countAfter(inMemory, after))
          : MAX_CHANGES;
      lists.push(recent.read(inMemory, { maxChanges, ...request }));
    }
    if (others.length > 0) {
      const limited = request.isShort === true ? { ...request, maxChanges: MAX_CHANGES } : request;
      lists.push(await stored.versions(others, limited, lists[0]?.to));
    }
    const written = mergeLists(lists);
    const expiring = isEtcd
      ? []
      : partitions.filter((partition) => within !== null || mayHaveExpired(partition, after, written.to));
    const expired = expiring.length === 0 ? [] : [await stored.expiries(expiring, { ...request, upTo: written.to })];
    const list = mergeLists([written, ...expired]);
    const inParts = request.needsAllPrevious !== true;
    const result = withPrevious ? await stored.withPrevious(list, maxBytes, inParts, isEtcd) : list;
    checkReplicas();
    return result;
  }

  /**
   * The change at `from` is one without `previous`. Returns it and perhaps some that follow, with
   * what their keys had before. Rejects as `read`.
   */
  async previous(
    changes: readonly Change[],
    from: number,
    indexOf: IndexOf,
    isEtcd = false,
  ): Promise<readonly Change[]> {
    const { groups, stored } = this.#options;
    const { partition, revision } = changes[from]!;
    const isAlike = (change: Change): boolean =>
      change.partition === partition && change.revision === revision && change.previous === undefined;
    const alike = takeWhile(changes.slice(from, from + MAX_PREVIOUS), isAlike);
    // Another node returns etcd keys in ascending order, which a Txn need not have.
    const ascends = (change: Change, i: number): boolean =>
      i === 0 || compareBytes(keyOf(alike[i - 1]!), keyOf(change)) < 0;
    const wanted = isEtcd ? takeWhile(alike, ascends) : alike;
    if (groups[partition]!.appliedIndex < indexOf(partition)) return this.#previousElsewhere(wanted, indexOf, isEtcd);
    try {
      const checkReplicas = this.#replicaCheck([partition]);
      const list = await stored.withPrevious({ changes: wanted, to: revision, within: null }, LIST_BYTES, true, isEtcd);
      checkReplicas();
      return takeWhile(list.changes, ({ previous }) => previous !== undefined);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      return this.#previousElsewhere(wanted, indexOf, isEtcd, error);
    }
  }

  /** The changes have the same partition and revision. */
  async #previousElsewhere(
    wanted: readonly Change[],
    indexOf: IndexOf,
    isEtcd: boolean,
    here?: CairnError,
  ): Promise<readonly Change[]> {
    const { partition, revision } = wanted[0]!;
    const ranges = disjoint(wanted.map(keyOf).map((key) => ({ startKey: key, endKey: keyAfter(key) })));
    const request = { partitions: [partition], ranges, after: revision - 1, within: null, upTo: revision };
    const list = await this.#options.elsewhere.read(
      { ...request, withPrevious: true, isEtcd, maxBytes: LIST_BYTES },
      indexOf,
      here,
    );
    const isWanted = (change: Change, i: number): boolean =>
      change.previous !== undefined && i < wanted.length && compareBytes(keyOf(change), keyOf(wanted[i]!)) === 0;
    const found = takeWhile(list.changes, isWanted);
    if (found.length > 0) return found;
    // The changes of a revision have another order in memory than in tables.
    if (wanted.length > 1) return this.#previousElsewhere(wanted.slice(0, 1), indexOf, isEtcd, here);
    throw new CairnError('protocol_error', `expected a change at revision ${revision} from another node, found none`);
  }

  /** Returns a function that throws if one of the replicas has left since. */
  #replicaCheck(partitions: readonly number[]): () => void {
    const { groups } = this.#options;
    const replicas = partitions.map((partition) => groups[partition]!.replicaId);
    return () => {
      if (partitions.some((partition, i) => groups[partition]!.replicaId !== replicas[i])) throw replicaLeft();
    };
  }
}

/** Whether a request names a few single keys at one revision, as the requests of `previous` do. */
function asksOnlyForPrevious({ withPrevious, partitions, ranges, after, upTo }: ChangesRequest): boolean {
  if (!withPrevious || upTo !== after + 1 || partitions.length !== 1 || ranges.length > MAX_PREVIOUS) return false;
  return ranges.every(({ startKey, endKey }) => endKey !== null && compareBytes(endKey, keyAfter(startKey)) === 0);
}

function takeWhile<T>(items: readonly T[], holds: (item: T, index: number) => boolean): readonly T[] {
  const end = items.findIndex((item, i) => !holds(item, i));
  return end < 0 ? items : items.slice(0, end);
}

/** `some` is a part of `all`, and mostly the whole. */
function without(all: readonly number[], some: readonly number[]): readonly number[] {
  if (some.length === 0) return all;
  return some.length === all.length ? [] : all.filter((partition) => !some.includes(partition));
}
