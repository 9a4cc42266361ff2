// A standby that loses its source may have rows above its watermark: parts of transactions, or of a copy. A mirror
// hides those rows, but a source shows its newest rows. So a forced promotion rewrites each such key with its value at
// the watermark, at one revision above all rows. The undo is idempotent, because the values at the watermark never
// change.
//
// Disaster recovery depends on the undo, so it must always finish. Each node retains the history at the watermark
// (role.ts), and one replica with that history is enough. If no replica has it, the partition is reverted as far as its
// history allows, and the promotion reports the partition as *inexact*.

import { compareRanges, copyBytes, equalRanges } from '../../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { xxHash32 } from '../../../base/hash.ts';
import { immediateSuccessor } from '../../../base/key-ranges.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { Revision } from '../../../base/times.ts';
import { jsonRpc, RpcEndpoint } from '../../../replication/cluster/leader-rpc.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import { isAbsentAt, TOMBSTONE_RECORD } from '../../../storage/lsm/record.ts';
import { LATEST, makeRowKey, SPACE_BYTES, spaceOf, USER_DATA } from '../../../storage/lsm/row-key.ts';
import { Slice } from '../../../ports/slice.ts';
import { historyGone, mustBeKept } from '../../../storage/engine/history-gone.ts';
import type { Applied } from '../partitions.ts';
import { NO_ROWS, RowList } from '../row-list.ts';
import type { MirrorContext } from '../context.ts';

export interface UndoPlan {
  readonly generation: number;
  readonly mark: Revision;
  /** The revision of the new rows. It is above all others. */
  readonly revision: Revision;
}

export interface Undone {
  /** How many keys were written. */
  readonly keys: number;
  /** The partitions that may keep changes above the watermark, because no replica had the history at the watermark. */
  readonly inexactPartitions: readonly number[];
}

/** The progress of the undo in one partition. */
interface Progress {
  /** The first key of the next page, in base64. Null when the partition is done. */
  from: string | null;
  keys: number;
  /** The node that responded last. It is asked first, so that an unreachable node delays only one page. */
  node: string | null;
  /** The monotonic time since which all reachable replicas have lacked the history at the watermark, or null. */
  goneSinceMs: number | null;
  isInexact: boolean;
}

interface UndoRequest extends UndoPlan {
  readonly kind: 'undo';
  readonly partition: number;
  /** The replica must have applied the seal at this log index. */
  readonly index: number;
  /** The first key to look at, in base64. */
  readonly from: string;
  /** If true, a replica without the history at the watermark reads at its history floor instead of failing. */
  readonly isInexact: boolean;
}

interface UndoResponse {
  readonly keys: number;
  /** The first key of the next page, in base64. Null at the end of the partition. */
  readonly next: string | null;
}

const MIRROR_UNDO = jsonRpc<UndoRequest, UndoResponse>(peerWire.Rpc.MIRROR_UNDO, 'rows above the watermark', {
  undo: ({ partition, index, generation, mark, revision, from }) =>
    [partition, index, generation, mark, revision].every(Number.isSafeInteger) && typeof from === 'string',
});

/** These limits keep one request within its timeout. */
const MAX_PAGE_KEYS = 512;
const MAX_PAGE_VERSIONS = 100_000;
const MAX_UNDO_PAGE_BYTES = 1 << 20;
const PARTITIONS_AT_ONCE = 8;
/**
 * A replica that does not respond may be the last one with the history at the watermark. It gets this long to return.
 */
const SILENT_REPLICA_MS = 30_000;
const NOT_BEGUN: Readonly<Progress> = { from: '', keys: 0, node: null, goneSinceMs: null, isInexact: false };

export class Undo {
  readonly #context: MirrorContext;
  readonly #endpoint: RpcEndpoint<UndoRequest, UndoResponse>;
  /** The progress survives a failed run. Otherwise frequent faults could keep a long undo from ever finishing. */
  #begun: { readonly generation: number; readonly partitions: Map<number, Progress> } | null = null;

  constructor(context: MirrorContext) {
    this.#context = context;
    this.#endpoint = new RpcEndpoint(context, MIRROR_UNDO, 2 * context.requestTimeoutMs, (request) =>
      this.#page(request),
    );
  }

  /** Call this again after a rejection to resume the undo. No request is still in flight when the call rejects. */
  async run(plan: UndoPlan, sealed: readonly Applied[]): Promise<Undone> {
    if (this.#begun?.generation !== plan.generation) {
      this.#begun = { generation: plan.generation, partitions: new Map() };
    }
    const { partitions } = this.#begun;
    // A partition without rows above the watermark has nothing to undo, and needs no history.
    const left = sealed.filter(({ highest }) => highest > plan.mark);
    const failures: CairnError[] = [];
    const permits = new Semaphore(PARTITIONS_AT_ONCE);
    const undo = async (one: Applied): Promise<void> => {
      const progress = partitions.getOrInsert(one.partition, { ...NOT_BEGUN });
      await this.#undo(plan, one, progress).catch((error: unknown) => failures.push(errorOrThrow(error)));
    };
    await Promise.all(left.toReversed().map((one) => permits.run(() => undo(one))));
    if (failures[0] !== undefined) throw failures[0];
    const all = [...partitions];
    return {
      keys: all.reduce((sum, [, { keys }]) => sum + keys, 0),
      inexactPartitions: all
        .flatMap(([partition, { isInexact }]) => (isInexact ? partition : []))
        .sort((a, b) => a - b),
    };
  }

  async #undo(plan: UndoPlan, { partition, index }: Applied, progress: Progress): Promise<void> {
    while (progress.from !== null) {
      const { from, isInexact } = progress;
      const page = await this.#ask({ ...plan, kind: 'undo', partition, index, from, isInexact }, progress);
      progress.keys += page.keys;
      progress.from = page.next;
      progress.goneSinceMs = null;
    }
  }

  /** Tries each replica in turn. If no replica has the history, the next request accepts an inexact result. */
  async #ask(request: UndoRequest, progress: Progress): Promise<UndoResponse> {
    const { map, nodeId, clock } = this.#context;
    const { partition } = request;
    const replicas = new Set([...(map.hasReplica(partition) ? [nodeId] : []), ...map.holdersOf(partition)]);
    const failures: CairnError[] = [];
    for (const node of new Set([...[...replicas].filter((each) => each === progress.node), ...replicas])) {
      try {
        const page = await this.#endpoint.call(node, request);
        progress.node = node;
        return page;
      } catch (error) {
        const failure = errorOrThrow(error);
        if (failure.code === 'mirror_refused') throw failure;
        failures.push(failure);
      }
    }
    const other = failures.find(({ code }) => code !== 'history_gone');
    if (failures.some(({ code }) => code === 'history_gone')) {
      progress.goneSinceMs ??= clock.monotonicMs();
      progress.isInexact ||= other === undefined || clock.monotonicMs() - progress.goneSinceMs >= SILENT_REPLICA_MS;
    }
    const unknown =
      'the promotion has to wait, ' +
      `because this node does not know yet which nodes of its cluster store partition ${partition}; retry`;
    throw other ?? failures[0] ?? new CairnError('unavailable', unknown);
  }

  async #page(request: UndoRequest): Promise<UndoResponse> {
    const { partition, index, generation, mark, revision, from, isInexact } = request;
    const { host, engine, partitions } = this.#context;
    const group = host.groups[partition];
    if (group?.isCurrent !== true)
      throw new CairnError(
        'not_ready',
        `this node has no replica of partition ${partition}, so it cannot read that partition for the promotion`,
      );
    await host.whenReached(group, index);
    const { replicaId } = group;
    const space = spaceOf(replicaId, USER_DATA);
    if (engine.history.keptFrom > mark && !isInexact) throw historyGone(mark, engine.history.keptFrom);
    // The watermark may be below the history floor and still be readable. Only `keptFrom` shows what was dropped.
    const pin = engine.history.pin(Math.max(mark, engine.history.floor));
    const at = engine.history.keptFrom > mark ? pin.revision : mark;
    const rows = new RowList();
    let count = 0;
    let next: Uint8Array | null;
    try {
      const found = await this.#keysAbove(space, at, Buffer.from(from, 'base64'));
      next = found.next;
      for (const key of found.keys) {
        if (rows.length >= MAX_UNDO_PAGE_BYTES) break;
        const version = await engine.read(space, key, xxHash32(key, 0, key.length), at);
        rows.add(
          key,
          revision,
          version === null || isAbsentAt(version.record, 0, at) ? TOMBSTONE_RECORD : version.record,
        );
        count++;
      }
      next = found.keys[count] ?? next;
      mustBeKept(engine, at);
    } finally {
      pin.release();
    }
    if (!group.isCurrent || group.replicaId !== replicaId || group.appliedIndex < index) {
      throw new CairnError(
        'not_ready',
        `the replica of ${group.name} was replaced by a snapshot from another node while it was being read; retry`,
      );
    }
    await partitions.apply(generation, [rows.bytes]);
    return { keys: count, next: next && Buffer.from(next).toString('base64') };
  }

  /** The first keys from `from` on that have a version above the watermark, and where the next page begins. */
  async #keysAbove(
    space: number,
    mark: Revision,
    from: Uint8Array,
  ): Promise<{ keys: Uint8Array[]; next: Uint8Array | null }> {
    const { engine, clock } = this.#context;
    const lower = makeRowKey(space, from);
    const upper = makeRowKey(space + 1, NO_ROWS);
    const cursor = engine.cursor({ lower, upper, above: mark });
    const slice = new Slice(clock);
    const keys: Uint8Array[] = [];
    try {
      while (!cursor.seek(lower, LATEST)) await cursor.load();
      for (let versions = 1; cursor.valid; versions++) {
        if (compareRanges(cursor.key, cursor.keyStart, cursor.keyLength, upper, 0, upper.length) >= 0) break;
        const start = cursor.keyStart + SPACE_BYTES;
        const length = cursor.keyLength - SPACE_BYTES;
        const last = keys.at(-1);
        const isNew = last?.length !== length || !equalRanges(last, 0, cursor.key, start, length);
        if (cursor.revision > mark && isNew) keys.push(copyBytes(cursor.key, start, length));
        // The page may end within a key, because only the newest version matters, and that version comes first.
        if (keys.length === MAX_PAGE_KEYS || versions === MAX_PAGE_VERSIONS) {
          return { keys, next: immediateSuccessor(copyBytes(cursor.key, start, length)) };
        }
        while (!cursor.next()) await cursor.load();
        if (slice.step()) await slice.turn();
      }
      return { keys, next: null };
    } finally {
      cursor.close();
    }
  }
}
