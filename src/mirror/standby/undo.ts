// A standby that loses its source may have rows above its mark: parts of transactions, or of a copy. A
// mirror hides them, but a source shows its newest rows. So a forced promotion writes the value at the
// mark again for each such key, all at one revision above the rows, as if the source had done that.
// Repeating this does no harm, as the values at the mark stay the same.

import { compareRanges, copyBytes, equalRanges } from '../../base/bytes.js';
import { CairnError, errorOrThrow } from '../../base/errors.js';
import { xxHash32 } from '../../base/hash.js';
import { keyBehind } from '../../base/key-ranges.js';
import type { Revision } from '../../base/times.js';
import type { ClusterContext } from '../../cluster/context.js';
import { jsonRpc, RpcEndpoint } from '../../cluster/leader-rpc.js';
import type { PartitionMap } from '../../cluster/partition-map.js';
import { peerWire } from '../../codec/peer-protocol.js';
import { isAbsentAt, TOMBSTONE_RECORD } from '../../lsm/record.js';
import { LATEST, makeRowKey, SPACE_BYTES, spaceOf, USER_DATA } from '../../lsm/row-key.js';
import { Slice } from '../../ports/slice.js';
import { mustBeKept, pinHistory } from '../../reads/history-gone.js';
import type { Applied, Partitions } from '../partitions.js';
import { NO_ROWS, RowList } from '../row-list.js';

export interface UndoOptions extends ClusterContext {
  readonly map: PartitionMap;
  readonly partitions: Partitions;
}

export interface UndoPlan {
  readonly generation: number;
  readonly mark: Revision;
  /** The revision of the new rows. It is above all others. */
  readonly revision: Revision;
}

interface UndoRequest extends UndoPlan {
  readonly kind: 'undo';
  readonly partition: number;
  /** The replica must have applied the seal at this log index. */
  readonly index: number;
  /** The first key to look at, in base64. */
  readonly from: string;
}

interface UndoResponse {
  readonly keys: number;
  /** As `from`. It is null at the end of the partition. */
  readonly next: string | null;
}

const MIRROR_UNDO = jsonRpc<UndoRequest, UndoResponse>(peerWire.Rpc.MIRROR_UNDO, 'rows above the mark', {
  undo: ({ partition, index, generation, mark, revision, from }) =>
    [partition, index, generation, mark, revision].every(Number.isSafeInteger) && typeof from === 'string',
});

/** One request does no more than this, so that it ends within its timeout. */
const MAX_PAGE_KEYS = 512;
const MAX_PAGE_VERSIONS = 100_000;
const MAX_PAGE_BYTES = 1 << 20;
const PARTITIONS_AT_ONCE = 8;

export class Undo {
  readonly #options: UndoOptions;
  readonly #endpoint: RpcEndpoint<UndoRequest, UndoResponse>;

  constructor(options: UndoOptions) {
    this.#options = options;
    this.#endpoint = new RpcEndpoint(options, MIRROR_UNDO, 2 * options.requestTimeoutMs, (request) =>
      this.#page(request),
    );
  }

  /** Resolves with the number of keys that it has written. */
  async run(plan: UndoPlan, sealed: readonly Applied[]): Promise<number> {
    const left = [...sealed];
    let keys = 0;
    const work = async (): Promise<void> => {
      for (let one = left.pop(); one !== undefined; one = left.pop()) {
        for (let from: string | null = ''; from !== null;) {
          const page = await this.#ask({ ...plan, kind: 'undo', partition: one.partition, index: one.index, from });
          keys += page.keys;
          from = page.next;
        }
      }
    };
    await Promise.all(Array.from({ length: PARTITIONS_AT_ONCE }, work));
    return keys;
  }

  /** Any replica can answer. One that came by a snapshot may lack the history at the mark, so each is tried. */
  async #ask(request: UndoRequest): Promise<UndoResponse> {
    const { map, nodeId } = this.#options;
    const { partition } = request;
    let failure = new CairnError('unavailable', `no replica of partition ${partition} is known`);
    for (const node of new Set([...(map.hasReplica(partition) ? [nodeId] : []), ...map.holdersOf(partition)])) {
      try {
        return await this.#endpoint.call(node, request);
      } catch (error) {
        failure = errorOrThrow(error);
        if (failure.code === 'mirror_refused') break;
      }
    }
    throw failure;
  }

  async #page({ partition, index, generation, mark, revision, from }: UndoRequest): Promise<UndoResponse> {
    const { host, engine, partitions } = this.#options;
    const group = host.groups[partition];
    if (group?.isCurrent !== true)
      throw new CairnError('not_ready', `this node has no replica of partition ${partition}`);
    await host.whenReached(group, index);
    const { replicaId } = group;
    const space = spaceOf(replicaId, USER_DATA);
    const pin = pinHistory(engine, mark);
    const rows = new RowList();
    let count = 0;
    let next: Uint8Array | null;
    try {
      const found = await this.#keysAbove(space, mark, Buffer.from(from, 'base64'));
      next = found.next;
      for (const key of found.keys) {
        if (rows.length >= MAX_PAGE_BYTES) break;
        const version = await engine.read(space, key, xxHash32(key, 0, key.length), mark);
        rows.add(
          key,
          revision,
          version === null || isAbsentAt(version.record, 0, mark) ? TOMBSTONE_RECORD : version.record,
        );
        count++;
      }
      next = found.keys[count] ?? next;
      mustBeKept(engine, mark);
    } finally {
      pin.release();
    }
    if (!group.isCurrent || group.replicaId !== replicaId || group.appliedIndex < index) {
      throw new CairnError('not_ready', `the replica of ${group.name} was replaced while it was read`);
    }
    await partitions.apply(generation, [rows.bytes]);
    return { keys: count, next: next && Buffer.from(next).toString('base64') };
  }

  /** The first keys from `from` on that have a version above the mark, and where the next page begins. */
  async #keysAbove(
    space: number,
    mark: Revision,
    from: Uint8Array,
  ): Promise<{ keys: Uint8Array[]; next: Uint8Array | null }> {
    const { engine, clock } = this.#options;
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
        // The newest version of a key comes first, so the key is done.
        if (keys.length === MAX_PAGE_KEYS || versions === MAX_PAGE_VERSIONS) {
          return { keys, next: keyBehind(copyBytes(cursor.key, start, length)) };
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
