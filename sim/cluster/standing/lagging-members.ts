import { Streaks } from '../../checkers/streaks.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { RECONNECT_MS, type Health } from './health.ts';

/** With `Health.settlingMs` this is at most 5 s. */
const PROBED_MS = 2_000;

/**
 * Checks that a leader finds the match index of a reachable member within 5 s. Until then the member gets one append at
 * a time (`probe`), and its entries do not count towards a quorum.
 */
export class LaggingMembers {
  readonly #cluster: SimCluster;
  readonly #health: Health;
  readonly #nowMs: () => number;
  /** The match index of each member that is being probed. */
  readonly #probed = new Streaks<string>();

  constructor(cluster: SimCluster, health: Health, nowMs: () => number) {
    this.#cluster = cluster;
    this.#health = health;
    this.#nowMs = nowMs;
  }

  /** Says which member is stuck, or null. */
  look(): string | null {
    const nowMs = this.#nowMs();
    for (const { name, running } of this.#cluster.hosts) {
      for (const { groupId, raft } of running?.node.host.allGroups ?? []) {
        for (const { id, nodeId, state, match } of raft.progress) {
          const member = `${name} ${groupId} ${id}`;
          this.#probed.look(member, state === 'probe' ? `${raft.term} ${match}` : null, nowMs);
          const stuckMs = nowMs - this.#probed.sinceMs(member);
          if (stuckMs <= PROBED_MS || nowMs - this.#sinceMs(name, nodeId, groupId, id) <= RECONNECT_MS + PROBED_MS)
            continue;
          const what = `has been probing ${nodeId} for ${stuckMs.toFixed(0)} ms, which matches up to ${match}`;
          return `group ${groupId}: the leader ${name} ${what}; its log ends at ${raft.lastIndex}`;
        }
      }
    }
    return null;
  }

  /** The time since which both nodes have been healthy and connected, with `other` as member `id`. */
  #sinceMs(leader: string, other: string, groupId: number, id: number): number {
    const replica = this.#health.workingReplicas(groupId).find((each) => each.node === other && each.id === id);
    const sinceMs = replica?.sinceMs ?? Infinity;
    return Math.max(sinceMs, this.#health.nodeSinceMs(leader), this.#health.linkSinceMs(leader, other));
  }
}
