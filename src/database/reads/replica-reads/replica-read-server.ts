import { compareBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { xxHash32 } from '../../../base/hash.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { AdmissionQueue, WAIT_SHARE } from '../../../ports/admission-queue.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import { allReached, TIMEOUT_MS } from '../timestamps/all-reached.ts';
import { refusalIfDamaged } from '../../../replication/groups/damage-refusal.ts';
import type { GroupHost } from '../../../replication/groups/group-host.ts';
import { partitionOf } from '../../../base/placement.ts';
import { failpoint } from '../../../base/failpoints.ts';
import {
  encodePartRequest,
  type PartResponse,
  type PartPage,
  type PartRequest,
} from '../../../encoding/codec/part-protocol.ts';
import type { StoredItem } from '../../../encoding/codec/versions.ts';
import type { Group } from '../../../replication/groups/group.ts';
import { pinHistory } from '../../../storage/engine/history-gone.ts';
import type { SliceScheduler } from '../../../ports/slice-scheduler.ts';
import { scanReplicas } from '../pool/pooled-scan.ts';
import type { ScanPool } from '../pool/scan-pool.ts';
import { readVersion } from '../read-version.ts';
import { countItems } from '../scan-items.ts';
import type { Gate } from '../../transactions/intent-gate.ts';
import { collectPage, pageOf } from './encoded-pages.ts';
import { PinCache } from './pin-cache.ts';

export interface ReplicaReadServerOptions extends Pick<
  ClusterContext,
  'engine' | 'roundTrips' | 'clock' | 'queuePool'
> {
  readonly host: Pick<GroupHost, 'groups' | 'whenReached'>;
  /** Makes the read wait for the intents of transactions. If absent, intents are not checked. */
  readonly gate?: Gate;
  /** Runs long scans and counts in workers. If absent, the main thread runs them. */
  readonly pool?: ScanPool;
  /** Limits the time that the main thread spends on scans in one loop turn. */
  readonly scheduler?: SliceScheduler;
}

/** The partitions of a read, its timestamp, and the log index that each replica must have applied. */
export type RequestedReplicas = Pick<PartRequest, 'revision' | 'partitions' | 'indexes'>;

/** This bounds memory: each request holds a page. Further requests wait. */
export const MAX_CONCURRENT_READS = 256;
const KEYS_AT_ONCE = 16;
const ABSENT: StoredItem = {
  key: new Uint8Array(0),
  value: new Uint8Array(0),
  revision: 0,
  expiresAtMs: 0,
  contentType: '',
};

/** Serves reads of the local replicas for other nodes, at a read timestamp that those nodes have chosen. */
export class ReplicaReadServer {
  readonly queue: AdmissionQueue;
  readonly #options: ReplicaReadServerOptions;
  readonly #pins: PinCache;

  constructor(options: ReplicaReadServerOptions) {
    this.queue = new AdmissionQueue('replica reads', MAX_CONCURRENT_READS, options.clock, options.queuePool);
    this.#options = options;
    this.#pins = new PinCache(options.engine, options.clock);
  }

  /**
   * Rejects with `not_leader` if a partition has no replica here, `not_ready` if its replica is
   * behind, and `history_gone` or `unavailable` if the history is gone. Another node may serve it
   * then.
   */
  async handle(request: PartRequest, timeoutMs: number): Promise<PartResponse> {
    if (!this.queue.tryAcquire()) {
      await this.queue.wait({ bytes: encodePartRequest(request).length, maxWaitMs: timeoutMs * WAIT_SHARE });
    }
    const { read, partitions } = request;
    const own = bugPlanted('server-part-before-applied') ? { ...request, indexes: partitions.map(() => 0) } : request;
    try {
      return await readReplicas(this.#options, own, () => {
        failpoint('server-part-read');
        return 'range' in read ? this.#page(own, read) : this.#keys(own, read.keys);
      });
    } finally {
      this.queue.release();
    }
  }

  async #page(
    { revision, partitions, indexes, maxBytes }: PartRequest,
    { range, limit, isLater }: PartPage,
  ): Promise<PartResponse> {
    const { engine, clock, gate, pool, scheduler } = this.#options;
    const groups = presentGroups(this.#options.host.groups, partitions);
    const scan = scanReplicas(pool, {
      engine,
      clock,
      scheduler,
      gate,
      groups,
      indexes,
      scan: range,
      revision,
      isLaterPage: isLater,
    });
    try {
      const page = range.countOnly
        ? pageOf(await countItems(scan))
        : await collectPage(scan, Math.max(1, limit), maxBytes);
      if (isLater && !scan.done) this.#pins.keep(revision);
      return { page, done: scan.done };
    } finally {
      scan.close();
    }
  }

  async #keys(
    { revision, partitions, indexes, maxBytes }: PartRequest,
    keys: readonly Uint8Array[],
  ): Promise<PartResponse> {
    const { engine, host, gate } = this.#options;
    const items: StoredItem[] = [];
    let bytes = 0;
    while (items.length < keys.length) {
      const some = keys.slice(items.length, items.length + KEYS_AT_ONCE);
      const isWanted = (key: Uint8Array): boolean => some.some((each) => compareBytes(each, key) === 0);
      const passing = gate?.pass(presentGroups(this.#options.host.groups, partitions), revision, isWanted) ?? null;
      if (passing !== null) await passing;
      const versions = await Promise.all(
        some.map((key) => {
          const partition = partitionOf(key, 0, key.length, xxHash32(key, 0, key.length), host.groups.length);
          const position = partitions.indexOf(partition);
          if (position < 0) {
            const text =
              `another node sent an invalid read request: it names partitions ${partitions.join()}, ` +
              `but has a key of partition ${partition}`;
            throw new CairnError('protocol_error', text);
          }
          const [group] = presentGroups(host.groups, [partition]);
          // The group may have another replica here by now.
          if (group!.appliedIndex < indexes[position]!) throw noReplica(partition);
          return readVersion(engine, group!, key, revision);
        }),
      );
      for (const version of versions) {
        items.push(version === null ? ABSENT : { key: ABSENT.key, ...version });
        bytes += version?.value.length ?? 0;
        if (bytes >= maxBytes) return { page: pageOf(items), done: items.length === keys.length };
      }
    }
    return { page: pageOf(items), done: true };
  }
}

/** Pins the revision while `read` runs, and first waits until the replicas have applied the indexes. */
export async function readReplicas<T>(
  options: ReplicaReadServerOptions,
  { revision, partitions, indexes }: RequestedReplicas,
  read: (groups: readonly Group[]) => Promise<T>,
): Promise<T> {
  const groups = presentGroups(options.host.groups, partitions);
  const pin = pinHistory(options.engine, revision);
  try {
    await allReached(options, groups, indexes, revision, TIMEOUT_MS);
    return await read(groups);
  } catch (error) {
    throw refusalIfDamaged(groups, error);
  } finally {
    pin.release();
  }
}

/** The groups of these partitions. Throws `not_leader` if one has no replica here that others may read. */
export function presentGroups(groups: readonly Group[], partitions: readonly number[]): readonly Group[] {
  return partitions.map((partition) => {
    const group = groups[partition];
    if (group?.isCurrent === true) return group;
    throw noReplica(partition);
  });
}

function noReplica(partition: number): CairnError {
  return new CairnError(
    'not_leader',
    `this node has no replica of partition ${partition}, so it cannot read that partition for another node`,
    { extra: { partition } },
  );
}
