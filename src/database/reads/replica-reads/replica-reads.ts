import { CairnError, type ErrorCode } from '../../../base/errors.ts';
import { detour } from '../../../base/failpoints.ts';
import type { Revision } from '../../../base/times.ts';
import type { LeaderCache } from '../../../replication/cluster/members/leader-cache.ts';
import { refusalIfDamaged } from '../../../replication/groups/damage-refusal.ts';
import type { GroupHost } from '../../../replication/groups/group-host.ts';
import type { CompleteIndexes } from '../timestamps/read-timestamps.ts';
import {
  decodePartResponse,
  decodePartRequest,
  encodePartResponse,
  encodePartRequest,
  type PartResponse,
  type PartRequest,
} from '../../../encoding/codec/part-protocol.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../../replication/peers/rpc.ts';
import { sleep } from '../../../ports/backoff.ts';
import type { ResponseMemory } from '../../../ports/response-memory.ts';
import type { StoredVersion } from '../../../encoding/codec/versions.ts';
import { itemsOf } from './encoded-pages.ts';
import type { ReplicaReadServer, ReplicaReadServerOptions } from './replica-read-server.ts';
import { ReplicaCover, type PartitionsByNode, type ReplicaCoverOptions } from './replica-cover.ts';

/** The peer protocol calls a replica read a *part*. */
export const PART: Rpc<PartRequest, PartResponse> = {
  number: peerWire.Rpc.PART,
  request: { encode: encodePartRequest, decode: decodePartRequest },
  response: { encode: encodePartResponse, decode: decodePartResponse },
};

/** Reads from the replicas of another node. Rejects with a CairnError. */
export type CallReplica = (nodeId: string, request: PartRequest, timeoutMs: number) => Promise<PartResponse>;

export interface ReplicaReadsOptions
  extends ReplicaCoverOptions, Pick<ReplicaReadServerOptions, 'engine' | 'gate' | 'pool' | 'scheduler'> {
  readonly nodeId: string;
  readonly host: Pick<GroupHost, 'groups'>;
  readonly directory: Pick<LeaderCache, 'holdersOf' | 'hurry'>;
  /** Reads the local replicas. */
  readonly server: Pick<ReplicaReadServer, 'handle'>;
  readonly ask: CallReplica;
  readonly requestTimeoutMs: number;
  /** The size of keys and values in one response. 256 KiB by default. */
  readonly pageBytes?: number;
}

/** A read timestamp, and what replicas must have applied to show it. */
export interface ReplicaTimestamp {
  readonly revision: Revision;
  readonly indexes: CompleteIndexes;
}

export interface WantedKey {
  readonly key: Uint8Array;
  readonly partition: number;
  found: StoredVersion | null;
}

/** Nodes that could not serve a read, and why. */
export type Failures = Map<string, CairnError>;

/** How the partitions without a usable local replica are assigned: to few nodes, or each to its leader. */
type Assignment = 'cover' | 'leaders';

const PAGE_BYTES = 256 << 10;
/** A node that has not responded after this may be gone, so another one is called. */
const RESPONSE_MS = 2000;
const PAUSE_MS = 20;
/** A node would fail with these errors again, so it is not retried. */
const FINAL: ReadonlySet<ErrorCode> = new Set(['history_gone', 'corruption', 'disk_error'] as const);

/**
 * Reads partitions that have no replica here from other nodes, all at the same read timestamp, even
 * if some of these nodes fail.
 */
export class ReplicaReads {
  readonly options: ReplicaReadsOptions;
  readonly pageBytes: number;
  /** How long another node may take for a response. */
  readonly responseMs: number;
  /** Counts requests to other nodes, and failed reads, after which another node was asked. */
  requests = 0;
  failures = 0;
  readonly #cover: ReplicaCover;

  constructor(options: ReplicaReadsOptions) {
    this.options = options;
    this.#cover = new ReplicaCover(options);
    this.pageBytes = options.pageBytes ?? PAGE_BYTES;
    this.responseMs = Math.min(RESPONSE_MS, options.requestTimeoutMs / 2);
  }

  deadlineMs(): number {
    return this.options.clock.monotonicMs() + this.options.requestTimeoutMs;
  }

  /**
   * Chooses who serves each of these partitions: this node if it can, else another node with a
   * replica. Nodes that have failed come last. Returns the partitions by node. Rejects
   * at the deadline, or at once with an error that will not pass.
   */
  async chooseNodes(
    timestamp: ReplicaTimestamp,
    partitions: readonly number[],
    failures: Failures,
    deadlineMs: number,
    assignment: Assignment = 'cover',
  ): Promise<PartitionsByNode> {
    const { nodeId: self, directory, clock } = this.options;
    for (;;) {
      const choice = this.tryChooseNodes(timestamp, partitions, failures, assignment);
      if (typeof choice !== 'number') return choice;
      const errors = [self, ...directory.holdersOf(choice)].flatMap((nodeId) => failures.get(nodeId) ?? []);
      const final = errors.find(({ code }) => FINAL.has(code));
      if (final !== undefined && !(final.code === 'corruption' && this.#mayPassDamage(choice, errors))) throw final;
      if (clock.monotonicMs() + PAUSE_MS >= deadlineMs) {
        const why = errors.at(-1)?.message ?? 'no node is known to have a replica';
        throw new CairnError('unavailable', `no replica of partition ${choice} could be read: ${why}`);
      }
      failures.clear();
      directory.hurry();
      await sleep(clock, PAUSE_MS);
    }
  }

  /**
   * A replica that is being repaired serves the read later. So may the replica that has reported `corruption`, whose
   * repair may have ended while the read still used the damaged table.
   */
  #mayPassDamage(partition: number, errors: readonly CairnError[]): boolean {
    return errors.some(({ code }) => code === 'not_ready') || this.#hasUnknownHolders(partition);
  }

  /** A node that has all partitions does not ask the other nodes for theirs until it needs them. */
  #hasUnknownHolders(partition: number): boolean {
    const { host, directory } = this.options;
    return directory.holdersOf(partition).length === 0 && host.groups[partition]!.raft.configuration.voters.length > 1;
  }

  /** One attempt of `chooseNodes`. Returns the partitions by node, or a partition for which no node is left. */
  tryChooseNodes(
    { indexes }: ReplicaTimestamp,
    partitions: readonly number[],
    failures: Failures,
    assignment: Assignment = 'cover',
  ): PartitionsByNode | number {
    const { nodeId: self, host } = this.options;
    const here: number[] = [];
    const elsewhere: number[] = [];
    for (const partition of partitions) {
      const { appliedIndex, awaitsRepair } = host.groups[partition]!;
      const isHere = appliedIndex >= indexes.get(partition)! && !awaitsRepair && !failures.has(self);
      (isHere && !detour('server-part-elsewhere') ? here : elsewhere).push(partition);
    }
    const others = elsewhere.length === 0 ? null : this.#chooseOthers(elsewhere, failures, assignment);
    if (typeof others === 'number') return others;
    const byNode = new Map<string, readonly number[]>(others);
    // The leader cache may name this node, on the hint of another node.
    if (here.length > 0) byNode.set(self, byNode.has(self) ? here.concat(byNode.get(self)!) : here);
    return byNode;
  }

  #chooseOthers(partitions: readonly number[], failures: Failures, assignment: Assignment): PartitionsByNode | number {
    const recent = assignment === 'cover' && failures.size === 0 ? this.#cover.recent(partitions) : null;
    if (recent !== null) return recent;
    const holdersLeft = (partition: number): string[] => {
      const holders = this.options.directory.holdersOf(partition).filter((holder) => !failures.has(holder));
      return detour('server-part-of-follower') ? holders.slice(-1) : holders;
    };
    const unreadable = partitions.find((partition) => holdersLeft(partition).length === 0);
    if (unreadable !== undefined) return unreadable;
    if (assignment === 'cover') return this.#cover.choose(partitions, holdersLeft);
    return Map.groupBy(partitions, (partition) => holdersLeft(partition)[0]!);
  }

  readPart(
    nodeId: string,
    timestamp: ReplicaTimestamp,
    partitions: readonly number[],
    read: PartRequest['read'],
    maxBytes: number,
  ): Promise<PartResponse> {
    const { nodeId: self, server, ask } = this.options;
    const { revision } = timestamp;
    const request = {
      revision,
      partitions,
      indexes: indexesOf(timestamp, partitions),
      read,
      maxBytes: Math.min(maxBytes, this.pageBytes),
    };
    if (nodeId === self) return server.handle(request, this.options.requestTimeoutMs);
    this.requests++;
    return ask(nodeId, request, this.responseMs);
  }

  /** Notes that the node could not serve a read. Throws errors that another node would give too. */
  failed(nodeId: string, error: unknown, failures: Failures): void {
    if (!(error instanceof CairnError) || error.code === 'protocol_error') throw error;
    this.failures++;
    this.#cover.failed(nodeId);
    const { nodeId: self, host } = this.options;
    failures.set(nodeId, nodeId === self ? refusalIfDamaged(host.groups, error) : error);
  }

  /**
   * Calls `read` for this node and the leaders of the other partitions, and returns the results. The partitions
   * of a node that fails go to other nodes.
   */
  async fromReplicas<T>(
    timestamp: ReplicaTimestamp,
    partitions: readonly number[],
    read: (nodeId: string, own: readonly number[]) => Promise<T>,
    deadlineMs = this.deadlineMs(),
    failures: Failures = new Map(),
  ): Promise<T[]> {
    const byNode = await this.chooseNodes(timestamp, partitions, failures, deadlineMs, 'leaders');
    const results = Array.from(byNode, async ([nodeId, own]): Promise<T[]> => {
      try {
        return [await read(nodeId, own)];
      } catch (error) {
        this.failed(nodeId, error, failures);
        return this.fromReplicas(timestamp, own, read, deadlineMs, failures);
      }
    });
    return (await Promise.all(results)).flat();
  }

  /** Fills in what these keys show at the timestamp. */
  async get(
    timestamp: ReplicaTimestamp,
    wanted: readonly WantedKey[],
    user?: string,
    memory?: ResponseMemory,
  ): Promise<void> {
    const reader = user === undefined ? {} : { user };
    const unread = new Set(wanted);
    await this.fromReplicas(timestamp, [...new Set(wanted.map(({ partition }) => partition))], async (nodeId, own) => {
      let left = wanted.filter((each) => own.includes(each.partition) && unread.has(each));
      while (left.length > 0) {
        const keys = left.map(({ key }) => key);
        const { page } = await this.readPart(nodeId, timestamp, own, { keys, ...reader }, this.pageBytes);
        if (memory?.tryAdd(page.length) === false) return;
        const items = itemsOf(page);
        for (const [i, item] of items.entries()) {
          left[i]!.found = item.revision === 0 ? null : item;
          unread.delete(left[i]!);
        }
        left = left.slice(items.length);
      }
    });
  }
}

export function indexesOf({ indexes }: ReplicaTimestamp, partitions: readonly number[]): number[] {
  return partitions.map((partition) => indexes.get(partition)!);
}
