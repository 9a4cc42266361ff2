import { AssertionFailure } from '../../../base/assert.ts';
import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import {
  decodeTimestampResponse,
  decodeTimestampRequest,
  encodeTimestampResponse,
  encodeTimestampRequest,
  type TimestampResponse,
  type TimestampRequest,
  type Witness,
} from '../../../encoding/codec/timestamp-protocol.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../../replication/peers/rpc.ts';

/** The code of the error when a fence has ended by itself before it was confirmed. */
export const FENCE_ENDED = 'deadline_exceeded';

/** The `fenceId` of a response that has set no commit fence. */
export const NO_FENCE = 0;

export const TIMESTAMP: Rpc<TimestampRequest, TimestampResponse> = {
  number: peerWire.Rpc.INSTANT,
  request: { encode: encodeTimestampRequest, decode: decodeTimestampRequest },
  response: { encode: encodeTimestampResponse, decode: decodeTimestampResponse },
  isRepeatable: true,
};

/** Calls the leaders on a node, which may be this one. Rejects with a CairnError. */
export type CallNode = (nodeId: string, request: TimestampRequest, timeoutMs: number) => Promise<TimestampResponse>;

export interface TimestampRoundOptions {
  /** The partitions to read, by the node that leads them. */
  readonly leaders: ReadonlyMap<string, readonly number[]>;
  /** This node's clock. */
  readonly from: Revision;
  /** Fences end by themselves after this time. */
  readonly durationMs: number;
  /** Each response must arrive within this time. */
  readonly timeoutMs: number;
  readonly call: CallNode;
  /**
   * Set if each read needs only one of the partitions, and one node leads them all. That node may then close the
   * timestamp without a commit fence. The witnesses are the reader's own followers.
   */
  readonly separate?: { readonly witnesses: readonly Witness[] } | undefined;
  /**
   * Called when the round stops accepting reads: once all leaders have a fence, or at the start if `separate` is set.
   * A read that arrives later needs a new round, because its client may have seen a write above this round's timestamp.
   */
  readonly onFenced: () => void;
}

export interface Confirmed {
  /** At some moment of the round, exactly the entries at or below this were committed. */
  readonly revision: Revision;
  /** By partition: the log index at which a replica has all these entries. */
  readonly indexes: ReadonlyMap<number, number>;
  /** The primary partitions of transactions with intents in these partitions. */
  readonly primaries: ReadonlySet<number>;
}

interface FencedNode {
  readonly nodeId: string;
  readonly partitions: readonly number[];
  readonly fenceId: number;
  readonly revision: Revision;
  readonly settled: boolean;
}

/**
 * One attempt to find a read timestamp: fence, advance if the leaders' responses differ, confirm.
 * Any failure ends the attempt and its fences, so that writes don't wait longer.
 */
export class TimestampRound {
  readonly #options: TimestampRoundOptions;
  #failed = false;
  /** The result, if the leader has responded without a commit fence. */
  #closed: Confirmed | null = null;
  readonly #fenced: FencedNode[] = [];
  readonly #primaries = new Set<number>();
  /** By partition. */
  readonly #witnesses: (Witness[] | undefined)[] = [];

  constructor(options: TimestampRoundOptions) {
    this.#options = options;
  }

  async run(): Promise<Confirmed> {
    try {
      const { leaders, separate, onFenced } = this.#options;
      if (separate !== undefined) onFenced();
      const witnessed = ([] as number[]).concat(...leaders.values());
      await Promise.all(Array.from(leaders, ([nodeId, partitions]) => this.#fence(nodeId, partitions, witnessed)));
      if (this.#closed !== null) return this.#closed;
      const revision = this.#highest();
      await Promise.all(this.#fenced.map((node) => this.#advance(node, revision)));
      onFenced();
      const indexes = new Map<number, number>();
      await Promise.all(this.#fenced.map((node) => this.#confirm(node, indexes)));
      return { revision, indexes, primaries: this.#primaries };
    } catch (error) {
      this.#failed = true;
      for (const node of this.#fenced) this.#release(node);
      throw error;
    }
  }

  async #fence(nodeId: string, partitions: readonly number[], witnessedPartitions: readonly number[]): Promise<void> {
    const { from, durationMs, separate } = this.#options;
    const request = { step: 'fence', revision: from, durationMs, partitions, witnessedPartitions } as const;
    const response = await this.#call(
      nodeId,
      separate === undefined ? request : { ...request, separate: true, witnesses: separate.witnesses },
    );
    const { fenceId, revision, settled, witnesses } = response;
    if (separate !== undefined && fenceId === NO_FENCE) {
      const indexes = new Map<number, number>();
      addIndexes(indexes, nodeId, partitions, response);
      this.#closed = { revision, indexes, primaries: this.#primaries };
      return;
    }
    for (const witness of witnesses) (this.#witnesses[witness.partition] ??= []).push(witness);
    const node = { nodeId, partitions, fenceId, revision, settled };
    if (this.#failed) this.#release(node);
    else this.#fenced.push(node);
  }

  #highest(): Revision {
    if (bugPlanted('cluster-instant-of-one-node')) return this.#fenced[0]!.revision;
    return this.#fenced.reduce((highest, { revision }) => Math.max(highest, revision), 0);
  }

  async #advance({ nodeId, fenceId, revision: fencedAt, settled }: FencedNode, revision: Revision): Promise<void> {
    if (fencedAt < revision || !settled) await this.#call(nodeId, { step: 'advance', fenceId, revision });
  }

  async #confirm({ nodeId, partitions, fenceId }: FencedNode, indexes: Map<number, number>): Promise<void> {
    const witnesses = partitions.flatMap((partition) => this.#witnesses[partition] ?? []);
    const response = await this.#call(nodeId, { step: 'confirm', fenceId, witnesses });
    addIndexes(indexes, nodeId, partitions, response);
    for (const primary of response.primaries) this.#primaries.add(primary);
  }

  #release({ nodeId, fenceId }: FencedNode): void {
    this.#call(nodeId, { step: 'release', fenceId }).catch((error: unknown) => {
      if (error instanceof AssertionFailure) throw error;
    });
  }

  #call(
    nodeId: string,
    fields: Partial<TimestampRequest> & Pick<TimestampRequest, 'step'>,
  ): Promise<TimestampResponse> {
    return this.#options.call(nodeId, { ...NO_FIELDS, ...fields }, this.#options.timeoutMs);
  }
}

export const NO_FIELDS = {
  revision: 0,
  fenceId: 0,
  durationMs: 0,
  partitions: [],
  witnessedPartitions: [],
  witnesses: [],
  separate: false,
} as const;

/** Adds the indexes of a response to `confirm` or `close`. */
export function addIndexes(
  indexes: Map<number, number>,
  nodeId: string,
  partitions: readonly number[],
  response: TimestampResponse,
): void {
  if (response.indexes.length !== partitions.length) {
    const found =
      `node ${nodeId} sent an invalid response to a scan: ` +
      `${response.indexes.length} log positions for ${partitions.length} partitions`;
    throw new CairnError('protocol_error', found);
  }
  partitions.forEach((partition, i) => indexes.set(partition, response.indexes[i]!));
}
