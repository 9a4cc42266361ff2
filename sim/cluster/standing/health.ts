import type { Group } from '../../../src/replication/groups/group.ts';
import type { WorkingReplica } from '../../checkers/steady-majority.ts';
import { Streaks } from '../../checkers/streaks.ts';
import { DEFAULT_LOG_WRITE_MS, type Host } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';

/** After an outage a connection's next try may take up to 3 s, as with TCP (`sim-pipe.ts`). */
export const RECONNECT_MS = 3_000;

/**
 * Tracks since when each node has been healthy, and each pair of nodes connected. This looks at the simulated machines
 * and links, not at the planned faults, so a new kind of fault changes nothing here.
 */
export class Health {
  readonly #cluster: SimCluster;
  readonly #nowMs: () => number;
  readonly #nodes = new Streaks<unknown>();
  readonly #links = new Streaks<true>();
  readonly #replicas = new Streaks<string>();
  #weathers = 0;

  constructor(cluster: SimCluster, nowMs: () => number) {
    this.#cluster = cluster;
    this.#nowMs = nowMs;
  }

  /** Call this often: most faults that start and heal between two calls go unnoticed. */
  look(): void {
    const { hosts, network } = this.#cluster;
    const isSteady = network.weathers === this.#weathers;
    this.#weathers = network.weathers;
    const nowMs = this.#nowMs();
    for (const host of hosts) {
      this.#nodes.look(host.name, isWorking(host) ? host.running : null, nowMs);
      for (const group of host.running?.node.host.allGroups ?? []) {
        this.#replicas.look(replicaName(host, group), membershipOf(group), nowMs);
      }
      for (const other of hosts) {
        if (other.name <= host.name) continue;
        const isPlain = network.isPlain(host.name, other.name) && network.isPlain(other.name, host.name);
        const wasOpen = !network.wasHalfOpen(host.name, other.name) && isSteady;
        const isOpen = wasOpen && isPlain && !this.#cluster.hasFullQueues;
        this.#links.look(linkName(host.name, other.name), isOpen ? true : null, nowMs);
      }
    }
  }

  /**
   * The time since which the node has been healthy: its process runs, it has connected to all members, and its disk
   * writes without delay. Infinity if it is unhealthy.
   */
  nodeSinceMs(node: string): number {
    return this.#nodes.sinceMs(node);
  }

  /** The time since which messages between the two nodes have arrived promptly in both directions. */
  readonly linkSinceMs = (a: string, b: string): number => this.#links.sinceMs(a < b ? linkName(a, b) : linkName(b, a));

  /** The group's replicas on nodes that work. */
  workingReplicas(groupId: number): WorkingReplica[] {
    const working: WorkingReplica[] = [];
    for (const host of this.#cluster.hosts) {
      const group = host.running?.node.host.allGroups[groupId];
      if (group === undefined || host.running!.node.host.groups.length !== this.#cluster.groups) continue;
      const sinceMs = Math.max(this.#nodes.sinceMs(host.name), this.#replicas.sinceMs(replicaName(host, group)));
      const { id, configuration } = group.raft;
      if (sinceMs < Infinity) working.push({ node: host.name, id, configuration, sinceMs });
    }
    return working;
  }
}

function isWorking({ running, machine, logWriteMs, isStarved, damagedTables }: Host): boolean {
  if (running === null || machine.events.isPaused || machine.clock.isLate || damagedTables?.isRepairable === false)
    return false;
  if (logWriteMs > DEFAULT_LOG_WRITE_MS || machine.disk.capacityBytes < Infinity) return false;
  if (isStarved || machine.disk.readDelayMs > 0) return false;
  return running.node.host.missingMembers.length === 0;
}

/** Null for a replica that can't vote. */
function membershipOf({ isPresent, raft }: Group): string | null {
  return isPresent && !raft.repairing ? `${raft.id} ${raft.configurationIndex}` : null;
}

function replicaName({ name }: Host, { groupId }: Group): string {
  return `${name} ${groupId}`;
}

function linkName(a: string, b: string): string {
  return `${a} ${b}`;
}
