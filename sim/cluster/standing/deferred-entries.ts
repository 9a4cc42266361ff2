import { Streaks } from '../../checkers/streaks.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { Health } from './health.ts';

/** This spans many batch windows, even on the slowest clock. */
const DEFERRED_MS = 500;

/** Rule deferred-messages-follow: a leader that works sends what it has deferred. */
export class DeferredEntries {
  readonly #cluster: SimCluster;
  readonly #health: Health;
  readonly #nowMs: () => number;
  /** The first entry that is deferred for each member. */
  readonly #deferred = new Streaks<string>();

  constructor(cluster: SimCluster, health: Health, nowMs: () => number) {
    this.#cluster = cluster;
    this.#health = health;
    this.#nowMs = nowMs;
  }

  /** Says which member waits too long, or null. */
  look(): string | null {
    const nowMs = this.#nowMs();
    for (const { name, running } of this.#cluster.hosts) {
      for (const { groupId, raft } of running?.node.host.groups ?? []) {
        for (const { id, nodeId, deferredEntries } of raft.progress) {
          const member = `${name} ${groupId} ${id}`;
          const first = raft.lastIndex + 1 - deferredEntries;
          this.#deferred.look(member, deferredEntries > 0 ? `${raft.term} ${first}` : null, nowMs);
          const waitedMs = nowMs - Math.max(this.#deferred.sinceMs(member), this.#health.nodeSinceMs(name));
          if (waitedMs <= DEFERRED_MS) continue;
          const what = `has deferred entry ${first} for ${nodeId} for ${waitedMs.toFixed(0)} ms`;
          return `Rule deferred-messages-follow: group ${groupId}: the leader ${name} ${what}`;
        }
      }
    }
    return null;
  }
}
