import type { CairnError } from '../../base/errors.ts';
import { ALL_KEYS } from '../../base/key-ranges.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { LATEST } from '../../storage/lsm/row-key.ts';
import { allReached, TIMEOUT_MS } from '../reads/timestamps/all-reached.ts';
import { presentGroups } from '../reads/replica-reads/replica-read-server.ts';
import type { Failures, ReplicaReads } from '../reads/replica-reads/replica-reads.ts';
import { refusalIfDamaged } from '../../replication/groups/damage-refusal.ts';
import { mergeLists, type ChangedKey, type ChangeList } from './change.ts';
import type { ChangeFeed } from './change-feed.ts';
import type { ChangeReader, ChangesRequest, IndexOf } from './change-reader.ts';
import { CHANGES, type ChangesResponse, type ChangesPoll } from './changes-rpc.ts';
import type { OnPolled, PolledPart } from './resolved-revision.ts';

export interface ChangesElsewhereOptions extends ClusterContext {
  /** Finds the nodes that have a replica of a partition. */
  readonly replicaReads: ReplicaReads;
}

interface ReadPart {
  readonly partitions: readonly number[];
  readonly response: ChangesResponse;
}

const RESPONSE_MS = 2000;

/** Reads changes from other nodes if the local replicas lack them, and serves such reads for other nodes. */
export class ChangesElsewhere {
  readonly #options: ChangesElsewhereOptions;
  #feed: ChangeFeed | null = null;
  #reader: ChangeReader | null = null;

  constructor(options: ChangesElsewhereOptions) {
    this.#options = options;
  }

  /** Provides the feed and the reader with which `handle` serves other nodes. */
  serve(feed: ChangeFeed, reader: ChangeReader): void {
    this.#feed = feed;
    this.#reader = reader;
  }

  // --- Requests to other nodes.

  /** Reads one list of changes. `here` is the error with which the local read has failed, if there was a local read. */
  async read(request: ChangesRequest, indexOf: IndexOf, here?: CairnError): Promise<ChangeList> {
    const maxBytes = Math.min(request.maxBytes, this.#options.replicaReads.pageBytes);
    const { nodeId, host } = this.#options;
    const failures: Failures = new Map(here === undefined ? [] : [[nodeId, refusalIfDamaged(host.groups, here)]]);
    const parts = await this.#call({ ...request, maxBytes, keysOnly: false }, indexOf, failures);
    return mergeLists(parts.map(({ response }) => response));
  }

  /** Reports the keys that changed above the resolved revision of each part, up to `upTo`. */
  async poll(parts: readonly PolledPart[], upTo: number, changed: ChangedKey, onPolled: OnPolled): Promise<void> {
    const begins = parts.filter((part) => part.resolved === 0);
    const continues = parts.filter((part) => part.resolved > 0);
    await Promise.all(
      [begins, continues].map(async (some) => {
        if (some.length === 0) return;
        const indexes = new Map(some.map(({ partition, index }) => [partition, index]));
        const request = {
          partitions: some.map(({ partition }) => partition),
          ranges: [ALL_KEYS],
          after: Math.min(...some.map((part) => part.resolved)),
          within: null,
          upTo,
          withPrevious: false,
          keysOnly: true,
          maxBytes: this.#options.replicaReads.pageBytes,
        };
        const responses = await this.#call(request, (partition) => indexes.get(partition)!);
        for (const { partitions, response } of responses) {
          const { changes, to: resolved, within, applied, newest } = response;
          for (const { bytes, keyStart, keyLength, revision } of changes) changed(bytes, keyStart, keyLength, revision);
          partitions.forEach((partition, i) =>
            onPolled({ partition, resolved, index: applied[i]! }, within !== null, newest),
          );
        }
      }),
    );
  }

  #call(request: Omit<ChangesPoll, 'indexes'>, indexOf: IndexOf, failures?: Failures): Promise<ReadPart[]> {
    const { nodeId: self, replicaReads, ask } = this.#options;
    const read = async (nodeId: string, partitions: readonly number[]): Promise<ReadPart> => {
      const own = { ...request, partitions, indexes: partitions.map(indexOf) };
      return {
        partitions,
        response: await (nodeId === self ? this.handle(own) : ask(CHANGES, nodeId, own, RESPONSE_MS)),
      };
    };
    const timestamp = { revision: request.upTo, indexes: { get: indexOf } };
    return replicaReads.fromReplicas(timestamp, request.partitions, read, replicaReads.deadlineMs(), failures);
  }

  // --- Requests of other nodes.

  /**
   * Rejects with `not_leader` if a partition has no local replica, with `not_ready` if the replica lags, or with
   * `history_gone`.
   */
  async handle({ indexes, keysOnly, ...request }: ChangesPoll): Promise<ChangesResponse> {
    const { partitions, after } = request;
    const groups = presentGroups(this.#options.host.groups, partitions);
    await allReached(this.#options, groups, indexes, LATEST, TIMEOUT_MS);
    // The caller will poll again for the next changes.
    this.#feed!.remember(partitions);
    const replicas = {
      applied: groups.map(({ appliedIndex }) => appliedIndex),
      // Keys expire by the leaders' clocks. A node without a replica gets no heartbeats, so it learns those clocks
      // here.
      newest: Math.max(...groups.map(({ appliedRevision, raft }) => Math.max(appliedRevision, raft.confirmedClock))),
    };
    const readUpTo = (upTo: number): Promise<ChangeList> =>
      this.#reader!.readHere({ ...request, upTo }).catch((error: unknown) => {
        throw refusalIfDamaged(groups, error);
      });
    if (!keysOnly) return { ...(await readUpTo(request.upTo)), ...replicas };
    const { resolver } = this.#feed!;
    const upTo = Math.min(request.upTo, ...partitions.map((partition) => resolver.belowIntents(partition)));
    if (after === 0 || upTo <= after) return { changes: [], to: upTo, within: null, ...replicas };
    const list = await readUpTo(upTo);
    return { ...list, changes: list.changes.map((change) => ({ ...change, recordLength: 0 })), ...replicas };
  }
}
