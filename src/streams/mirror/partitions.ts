// The replicator runs on one node, but the leader of a partition may be on any node. This file has both ends of the RPC
// that carries rows to those leaders. The RPC is idempotent, so it is retried until the request timeout.

import { copyBytes } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { retry, type LeaderCalls } from '../../replication/cluster/leader-rpc.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import type { Outcome } from '../../database/commands/command.ts';
import type { IndexSet } from '../../database/commands/index-set.ts';
import type { Group } from '../../replication/groups/group.ts';
import { jsonCodec, type Rpc } from '../../replication/peers/rpc.ts';
import { Backoff } from '../../ports/backoff.ts';
import type { MirrorView } from '../../database/reads/mirror-view.ts';
import type { OpenRecords } from '../../database/transactions/open-records.ts';
import type { Writer } from '../../database/writes/writer.ts';
import { ApplyStep, checkRows, type Application } from './apply-step.ts';
import { byPartition, NO_ROWS, openRows, RowList, withRows } from './row-list.ts';
import { keyName } from '../../database/commands/key.ts';
import { TOMBSTONE_RECORD } from '../../storage/lsm/record.ts';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import { Slice } from '../../ports/slice.ts';

export interface PartitionsOptions extends ClusterContext {
  readonly calls: LeaderCalls;
  readonly writer: Pick<Writer, 'execute'>;
  readonly records: Pick<OpenRecords, 'of' | 'refusal'>;
  readonly mirrorView: MirrorView;
  /** Returns the secondary indexes that writes on this node must update. */
  readonly indexSet: () => IndexSet;
}

interface RowsRequest {
  readonly partition: number;
  readonly generation: number;
  readonly above?: Revision;
  readonly highest?: Revision;
  /**
   * Present if the rows list every key of this range at the revision, so that other keys are deleted. The bounds are in
   * base64.
   */
  readonly whole?: { readonly revision: Revision; readonly from: string; readonly to: string | null };
  readonly rows: Uint8Array;
}

/** The state of a partition after it has stored a request's rows. */
export interface Applied {
  readonly partition: number;
  /** A replica that has applied this log index has the rows. */
  readonly index: number;
  /** The highest source revision in the partition. */
  readonly highest: Revision;
  /** The revision of the last entry. */
  readonly entryRevision: Revision;
}

const MIRROR_ROWS: Rpc<RowsRequest, Applied> = {
  number: peerWire.Rpc.MIRROR_ROWS,
  request: withRows('a request with rows of a source'),
  response: jsonCodec('the index of applied rows'),
};

const PAUSES_MS = [10, 200] as const;

export class Partitions {
  readonly #options: PartitionsOptions;

  constructor(options: PartitionsOptions) {
    this.#options = options;
    options.serve(MIRROR_ROWS, this.#handle);
  }

  /** Stores lists of rows. Resolves with the partitions that received rows. */
  apply(generation: number, lists: readonly Uint8Array[]): Promise<Applied[]> {
    const parts = byPartition(lists, this.#options.host.groups.length);
    return this.#send(Array.from(parts, ([partition, rows]) => ({ partition, generation, rows })));
  }

  /** Stores rows that name all keys of a range at `revision`, and deletes the range's other keys there. */
  replace(generation: number, lists: readonly Uint8Array[], range: KeyRange, revision: Revision): Promise<Applied[]> {
    const { groups } = this.#options.host;
    const parts = byPartition(lists, groups.length);
    const whole = { revision, from: base64(range.startKey), to: range.endKey && base64(range.endKey) };
    return this.#send(
      groups.map(({ partition }) => ({ partition, generation, whole, rows: parts.get(partition) ?? NO_ROWS })),
    );
  }

  /**
   * Begins a generation in each partition, as soon as that partition has no open intent. Later entries get revisions
   * above `above`. A former source passes its last revision as `highest`. The results are in partition order.
   */
  seal(
    generation: number,
    { above = 0, highest = 0 }: Pick<RowsRequest, 'above' | 'highest'> = {},
  ): Promise<Applied[]> {
    const { groups } = this.#options.host;
    return this.#send(groups.map(({ partition }) => ({ partition, generation, above, highest, rows: NO_ROWS })));
  }

  /** Rejects after the request timeout, or at once with `mirror_refused` if the generation is over. */
  #send(requests: readonly RowsRequest[]): Promise<Applied[]> {
    const { calls, clock, requestTimeoutMs } = this.#options;
    const deadlineMs = clock.monotonicMs() + requestTimeoutMs;
    return Promise.all(
      requests.map(async (request) => {
        const result = await retry(
          new Backoff(clock, requestTimeoutMs, ...PAUSES_MS),
          () => calls.ask(request.partition, MIRROR_ROWS, request, this.#handle, deadlineMs),
          ({ code }) => code !== 'mirror_refused',
        );
        if (result instanceof CairnError) throw result;
        return result;
      }),
    );
  }

  readonly #handle = async (request: RowsRequest): Promise<Applied> => {
    const { host, records } = this.#options;
    const { partition, whole, rows } = request;
    const group = host.groups[partition];
    if (group === undefined) throw new CairnError('protocol_error', `partition ${partition} does not exist`);
    const refusal = host.refusalFor(group) ?? records.refusal(partition);
    if (refusal !== null) throw refusal;
    // A former source may have open intents. Resolving them later would write rows below the revisions of these
    // changes.
    if (records.of(partition).intents.size > 0)
      throw new CairnError(
        'not_ready',
        `${group.name} cannot store the source's changes until its unfinished transactions have ended`,
      );
    const { term } = group.raft;
    if (whole !== undefined) {
      const range = {
        startKey: Buffer.from(whole.from, 'base64'),
        endKey: whole.to === null ? null : Buffer.from(whole.to, 'base64'),
      };
      for await (const deletions of missingKeys(this.#options, group, range, whole.revision, rows)) {
        await this.#append(group, term, request, deletions);
      }
    }
    return this.#append(group, term, request, rows);
  };

  /** Starts each step as soon as the previous step is in the log, so that all steps can share one commit. */
  async #append(group: Group, term: number, request: RowsRequest, changes: Uint8Array): Promise<Applied> {
    const { host, writer, engine, mirrorView, indexSet } = this.#options;
    const { partition, generation, above = 0, highest = 0 } = request;
    const application: Application = {
      changes,
      generation,
      partitionCount: host.groups.length,
      above: Math.max(checkRows(changes), above, highest),
      highest,
      term,
      // A Raft snapshot may raise the history floor above the watermark that this node knows.
      doneUpTo: () => Math.max(mirrorView.revision, engine.history.floor),
      copyRevision: request.whole?.revision ?? 0,
      indexSet,
    };
    for (let next = 0; ;) {
      const { promise: inLog, resolve } = Promise.withResolvers<null>();
      const step = new ApplyStep(application, next, () => resolve(null));
      const outcome = writer.execute(partition, step);
      mustSucceed(await Promise.race([inLog, outcome]));
      next = step.next;
      if (next < changes.length) continue;
      const entryRevision = mustSucceed(await outcome);
      return { partition, index: group.appliedIndex, highest: step.highest, entryRevision };
    }
  }
}

function mustSucceed(outcome: Outcome | null): Revision {
  if (outcome instanceof CairnError) throw outcome;
  return outcome?.revision ?? 0;
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}

const MAX_DELETION_BYTES = 256 << 10;

/**
 * After a long absence, the source no longer knows which keys it has deleted. So a copy names all keys that a range
 * has, and each partition of the mirror deletes its other keys in that range.
 *
 * Yields deletions at `revision` for the keys of the range that `rows` do not name. It looks at the newest versions, as
 * those above the watermark will be visible after the copy. This node leads the group.
 */
async function* missingKeys(
  { engine, clock }: Pick<ClusterContext, 'engine' | 'clock'>,
  group: Group,
  range: KeyRange,
  revision: Revision,
  rows: Uint8Array,
): AsyncGenerator<Uint8Array> {
  const named = new Set<string>();
  for (const row = openRows(rows); row.next();) named.add(keyName(rows.subarray(row.keyStart, row.recordStart)));
  const spaces = [spaceOf(group.replicaId, USER_DATA)];
  const cursor = engine.scan({ spaces, ...range, at: LATEST, expiryAt: revision });
  const slice = new Slice(clock);
  let deletions = new RowList();
  try {
    while (!cursor.seekToFirst()) await cursor.load();
    while (cursor.valid) {
      const key = copyBytes(cursor.key, cursor.keyStart, cursor.keyLength);
      if (!named.has(keyName(key))) deletions.add(key, revision, TOMBSTONE_RECORD);
      if (deletions.length >= MAX_DELETION_BYTES) {
        yield deletions.bytes;
        deletions = new RowList();
      }
      while (!cursor.next()) {
        await cursor.load();
        if (slice.isOver) await slice.turn();
      }
      if (slice.step()) await slice.turn();
    }
  } finally {
    cursor.close();
  }
  if (deletions.length > 0) yield deletions.bytes;
}
