import { entryBytes } from '../../../src/replication/raft/entry.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import type { Running } from '../host.ts';
import { MAX_UNCOMMITTED_BYTES, type SimCluster } from '../sim-cluster.ts';
import type { Health } from './health.ts';
import { brokenMemoryBound } from './memory-shares.ts';

/** The segments that may be written between the log's request for a flush and the end of that flush. */
const SEGMENTS_DURING_FLUSH = 4;
/** A node that was paused or had a full disk flushes when it can again. */
const FLUSHED_MS = 2_000;
/** The limit does not apply to a leader's own entries, and always admits one entry. */
const OWN_ENTRIES_BYTES = 8 * 1024;

/**
 * Checks that what a node holds back stays bounded, whatever happens around it:
 * - The log asks for a flush when its segments are larger than `Log.sizeBoundBytes`, and the flush
 *   gives them back. So it is larger only by what is written meanwhile, and by what waits for a
 *   quorum. An entry that pins its segment for good shows here. Segments that were kept for a
 *   lagging member stay until the next flush.
 * - The leaders of a node refuse writes when too many bytes of all of them wait for a quorum.
 * - Requests and responses stay within the memory budget.
 */
export class NodeBounds {
  readonly #cluster: SimCluster;
  readonly #health: Health;
  readonly #nowMs: () => number;
  /** By node: the size of its log when a lagging member last needed the log. */
  readonly #keptBytes = new Map<string, number>();

  constructor(cluster: SimCluster, health: Health, nowMs: () => number) {
    this.#cluster = cluster;
    this.#health = health;
    this.#nowMs = nowMs;
  }

  /** Says which bound is broken, or null. */
  look(): string | null {
    for (const { name, running } of this.#cluster.hosts) {
      if (running === null) continue;
      const broken =
        this.#lookAtLog(name, running) ?? this.#lookAtUncommitted(running) ?? brokenMemoryBound(running.node.memory);
      if (broken !== null) return `${name}: ${broken}`;
    }
    return null;
  }

  #lookAtLog(name: string, running: Running): string | null {
    const { log, host } = running.node;
    const isNeeded = host.allGroups.some(
      ({ raft, keepsLogAbove }) => Math.min(raft.neededAbove, keepsLogAbove) < Infinity,
    );
    const keptBytes = Math.min(log.sizeBytes, isNeeded ? Infinity : (this.#keptBytes.get(name) ?? 0));
    this.#keptBytes.set(name, keptBytes);
    if (this.#nowMs() - this.#health.nodeSinceMs(name) < FLUSHED_MS) return null;
    const leastBytes = Math.max(log.sizeBoundBytes, keptBytes) + SEGMENTS_DURING_FLUSH * this.#cluster.segmentBytes;
    if (log.sizeBytes <= leastBytes) return null;
    const mostBytes = leastBytes + uncommittedBytes(host.allGroups);
    if (log.sizeBytes <= mostBytes || isKeptForReaders(running.node)) return null;
    return `its log has ${log.segmentCount} segments of ${log.sizeBytes} bytes, expected at most ${mostBytes}`;
  }

  #lookAtUncommitted({ node: { host, maxEntryBytes } }: Running): string | null {
    const led = host.allGroups.filter(({ raft }) => raft.role === 'leader');
    const bytes = uncommittedBytes(led);
    const limitBytes = MAX_UNCOMMITTED_BYTES + led.length * (maxEntryBytes + OWN_ENTRIES_BYTES);
    return bytes <= limitBytes ? null : `${bytes} bytes wait for a quorum, expected at most ${limitBytes}`;
  }
}

/**
 * Whether the oldest log segment waits for a replica that has left the node. Reads that began
 * before still need its data for 30 s, and until then a start may find the replica again. So the
 * log keeps its entries too.
 */
export function isKeptForReaders({ log, engine, host }: Running['node']): boolean {
  const flushed = engine.replicas.flushedIndexes();
  const keepers = log.pinning((_group, replicaId) => flushed.get(replicaId) ?? Infinity);
  return keepers.some(({ group }) => host.allGroups[group]?.isPresent === false);
}

function uncommittedBytes(groups: readonly Group[]): number {
  let bytes = 0;
  for (const { raft } of groups) {
    for (let index = raft.commitIndex + 1; index <= raft.lastIndex; index++) bytes += entryBytes(raft.entry(index));
  }
  return bytes;
}
