import { compareBytes } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { disjoint } from '../../base/key-ranges.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Revision } from '../../base/times.ts';
import type { Group } from '../../replication/groups/group.ts';
import { keyAfter } from '../reads/user-keys.ts';
import { keyOf, LIST_BYTES, mergeLists, type Change, type ChangeList } from './change.ts';
import type { RecentChanges } from './recent-changes.ts';
import { replicaLeft, type StoredChanges, type StoredRequest } from './stored-changes.ts';
import { readAbandoned } from './version-indexes.ts';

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
  /** Requests a small part of the backlog at a time. It applies only if all changes are in this node's memory. */
  readonly inSlices?: boolean;
  /** Limits a list from the tables to `MAX_CHANGES`. It applies only if all replicas are on this node. */
  readonly isShort?: boolean;
  /** Above this revision, the memory of this node has skipped no change of these ranges. */
  readonly recordedFrom?: Revision;
}

/** Returns the log index that a replica of the partition must have applied to contain all changes up to `upTo`. */
export type IndexOf = (partition: number) => number;

/** Reads changes from other nodes. */
export interface ChangesElsewhere {
  /** `here` is the error with which the local read has failed, if there was a local read. */
  read(request: ChangesRequest, indexOf: IndexOf, here?: CairnError): Promise<ChangeList>;
}

export interface ChangeReaderOptions {
  /** Indexed by partition. */
  readonly groups: readonly Group[];
  readonly recent: RecentChanges;
  readonly stored: StoredChanges;
  readonly elsewhere: ChangesElsewhere;
  /** Returns false only if no key of the partition can have expired in (after, upTo]. */
  readonly mayHaveExpired: (partition: number, after: Revision, upTo: Revision) => boolean;
}

/** The approximate maximum number of changes in a list from memory. */
const MAX_CHANGES = 1000;
/** A list counts against the memory budget only when it is complete, so few lists are built at a time. */
const MAX_UNFINISHED_LISTS = 3;
/** The maximum number of keys that one call of `previous` looks up. */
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
  /** Recent changes have their own permits, so that they do not wait for watches that catch up. */
  readonly #permits = { recent: new Semaphore(MAX_UNFINISHED_LISTS), stored: new Semaphore(MAX_UNFINISHED_LISTS) };

  constructor(options: ChangeReaderOptions) {
    this.#options = options;
  }

  /** Rejects with `history_gone` if no replica has the history any more, or with `unavailable`. */
  async read(request: ChangesRequest, indexOf: IndexOf): Promise<ChangeList> {
    const { groups, elsewhere } = this.#options;
    const here = request.partitions.filter((partition) => groups[partition]!.appliedIndex >= indexOf(partition));
    const others = without(request.partitions, here);
    const lists: Promise<ChangeList>[] = [];
    // A merged list ends where its shortest input ends, so other nodes would resend their changes for each slice.
    const inSlices = request.inSlices === true && others.length === 0;
    const isShort = request.isShort === true && others.length === 0;
    if (here.length > 0) {
      lists.push(this.#readHereOrElsewhere({ ...request, partitions: here, inSlices, isShort }, indexOf));
    }
    if (others.length > 0) lists.push(elsewhere.read({ ...request, partitions: others, isShort }, indexOf));
    return mergeLists(await Promise.all(lists));
  }

  /** Returns the changes of all keys as a packed list, or null if some changes are not in this node's memory. */
  pack(request: ChangesRequest, indexOf: IndexOf, room: Uint8Array): ChangeList | null {
    const { groups, recent } = this.#options;
    const { partitions, after, within, upTo, recordedFrom } = request;
    const isInMemory = (partition: number): boolean =>
      groups[partition]!.appliedIndex >= indexOf(partition) && recent.hasAllAfter(partition, after, recordedFrom);
    return within === null && partitions.every(isInMemory) ? recent.pack(partitions, after, upTo, room) : null;
  }

  /** Falls back to other nodes, because the local replica may be removed, or lose its history to a Raft snapshot. */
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

  /** Reads from the local replicas, which must have applied all changes that the request covers. */
  async readHere(request: ChangesRequest): Promise<ChangeList> {
    const held: Semaphore[] = [];
    try {
      return await this.#buildList(request, (permits) => {
        held.pop()?.release();
        if (permits === null) return null;
        held.push(permits);
        return permits.acquire();
      });
    } finally {
      held.pop()?.release();
    }
  }

  /** `hold` exchanges the permit of this read. A scan may take minutes, and runs without a permit. */
  async #buildList(
    request: ChangesRequest,
    hold: (permits: Semaphore | null) => Promise<void> | null,
  ): Promise<ChangeList> {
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
    const waiting = withPrevious ? hold(this.#permits.recent) : null;
    if (waiting !== null) await waiting.then(checkReplicas);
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
      void hold(null);
      const beforeList = (): Promise<void> | null => hold(this.#permits.stored);
      lists.push(await stored.versions(others, { ...limited, beforeList }, lists[0]?.to));
    }
    const written = mergeLists(lists);
    const expiring = isEtcd
      ? []
      : partitions.filter((partition) => within !== null || mayHaveExpired(partition, after, written.to));
    const mayExpireAfter = (partition: number, revision: Revision): boolean =>
      mayHaveExpired(partition, revision, written.to);
    const expired =
      expiring.length === 0 ? [] : [await stored.expiries(expiring, { ...request, upTo: written.to, mayExpireAfter })];
    const list = mergeLists([written, ...expired]);
    const inParts = request.needsAllPrevious !== true;
    const result = withPrevious ? await stored.withPrevious(list, maxBytes, inParts, isEtcd) : list;
    checkReplicas();
    return result;
  }

  /**
   * Looks up the missing previous version of `changes[from]`, and perhaps of the changes after it. Returns the
   * completed changes. Rejects with the same errors as `read`.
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

  /** All of `wanted` must have the same partition and revision. */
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
    // The other node may order the changes of a revision differently. A request for one key avoids that problem.
    if (wanted.length > 1) return this.#previousElsewhere(wanted.slice(0, 1), indexOf, isEtcd, here);
    throw new CairnError(
      'protocol_error',
      `cannot read the previous value of the key that changed at revision ${revision}: ` +
        'the node that stores the key did not return it',
    );
  }

  /** Returns a function that throws if one of the local replicas has been removed or replaced since this call. */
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

/** `some` must be a subset of `all`. Usually both are equal, which needs no search. */
function without(all: readonly number[], some: readonly number[]): readonly number[] {
  if (some.length === 0) return all;
  return some.length === all.length ? [] : all.filter((partition) => !some.includes(partition));
}
