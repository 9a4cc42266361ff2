import { xxHash32 } from '../../../src/base/hash.ts';
import { partitionOf } from '../../../src/base/placement.ts';
import { META_GROUP } from '../../../src/replication/groups/group-ids.ts';
import { steadyMajority, type SteadyMajority } from '../../checkers/steady-majority.ts';
import type { Reached } from '../reached.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { Workload } from '../workload.ts';
import { RECONNECT_MS, type Health } from './health.ts';

/**
 * Rule recovery-within-5-s allows 5 s. Nodes need up to 3 s of it to find each other
 * (`RECONNECT_MS`).
 */
const SILENT_MS = 2_000;
const PROBE_EVERY_MS = 500;
/**
 * After this time without a response, the probe tries the next node, because a node may be unable to reach the leader.
 */
const NEXT_NODE_MS = 200;
const PROBE_CLIENT = 2000;

interface Probed {
  readonly key: string;
  answeredMs: number;
  askedMs: number;
  asked: number;
}

export interface AvailabilityOptions {
  readonly cluster: SimCluster;
  readonly health: Health;
  readonly workload: Workload;
  readonly reached: Reached;
  readonly nowMs: () => number;
  readonly onProbe: (probe: Promise<void>) => void;
}

/**
 * Checks rule recovery-within-5-s while faults last. A partition must accept writes if a majority of its voters has
 * been healthy and connected for 5 s, whatever happens to the other nodes. If there are users, the meta group needs
 * such a majority too, because it stores their rights. Clients try the nodes of that majority in turn, and one response
 * is enough. The probed keys are in no transaction, because a locked key also depends on the transaction's primary
 * partition. The time begins anew after the switch of a split, during which all partitions are sealed.
 */
export class Availability {
  readonly #options: AvailabilityOptions;
  #partitions: readonly Probed[];
  #switchedMs = 0;

  constructor(options: AvailabilityOptions) {
    this.#options = options;
    this.#partitions = this.#probed();
  }

  #probed(): Probed[] {
    const { cluster, workload } = this.#options;
    return Array.from({ length: cluster.groups }, (_, partition) => {
      const isThere = (key: string): boolean => partitionOfKey(key, cluster.groups) === partition;
      return { key: workload.addKey(firstKey(isThere)), answeredMs: 0, askedMs: 0, asked: 0 };
    });
  }

  /** Describes the violation, or returns null. */
  look(): string | null {
    const { cluster, health, reached, nowMs } = this.#options;
    if (cluster.isSwitching) this.#switchedMs = nowMs();
    if (this.#partitions.length !== cluster.groups) this.#partitions = this.#probed();
    const rights = cluster.hasUsers ? steadyMajority(health.workingReplicas(META_GROUP), health.linkSinceMs) : null;
    if (cluster.hasUsers && rights === null) return null;
    for (const [partition, probed] of this.#partitions.entries()) {
      const majority = steadyMajority(health.workingReplicas(partition + 1), health.linkSinceMs);
      if (majority === null) continue;
      // With one replica for each partition, a node can be a majority although it cannot refresh its rights.
      const reaches = (node: string) => (other: string) => other === node || health.linkSinceMs(node, other) < Infinity;
      if (rights !== null && !majority.nodes.some((node) => rights.nodes.some(reaches(node)))) {
        probed.answeredMs = nowMs() + RECONNECT_MS;
        continue;
      }
      const sinceMs = Math.max(majority.sinceMs, rights?.sinceMs ?? 0) + RECONNECT_MS;
      const silentMs = nowMs() - Math.max(probed.answeredMs, sinceMs, cluster.loggedInMs, this.#switchedMs);
      if (silentMs > 0) reached.count('looks for an answer that was due');
      if (silentMs > SILENT_MS) return this.#describe(partition, probed, majority);
      const everyMs = probed.askedMs > probed.answeredMs ? NEXT_NODE_MS : PROBE_EVERY_MS;
      if (nowMs() - Math.max(probed.askedMs, probed.answeredMs) >= everyMs) this.#ask(probed, majority);
    }
    return null;
  }

  #ask(probed: Probed, { nodes }: SteadyMajority): void {
    const { cluster, workload, nowMs, onProbe } = this.#options;
    probed.askedMs = nowMs();
    const node = nodes[probed.asked++ % nodes.length]!;
    const probe = workload.write(PROBE_CLIENT, cluster.client(node), probed.key).then((isWritten) => {
      if (isWritten) probed.answeredMs = nowMs();
      // A node's limit may be as low as two concurrent requests. So the probe retries soon, as the real client does.
      else probed.askedMs = -Infinity;
    });
    onProbe(probe);
  }

  #describe(partition: number, { answeredMs }: Probed, { nodes, sinceMs }: SteadyMajority): string {
    const { cluster, nowMs } = this.#options;
    const replicas = cluster.hosts.flatMap(({ name, running }) => {
      const group = running?.node.host.groups[partition];
      if (group === undefined || !group.isPresent) return [];
      const { role, term, commitIndex, lastIndex, transferee } = group.raft;
      return `${name} ${role} of term ${term}, committed ${commitIndex} of ${lastIndex}${transferee === 0 ? '' : ', hands over'}`;
    });
    const ms = (atMs: number): string => atMs.toFixed(0);
    const whole = `${nodes.join(', ')} have worked and talked to each other since ${ms(sinceMs)} ms`;
    const silence = `took no write from ${ms(answeredMs)} to ${ms(nowMs())} ms`;
    return `partition ${partition} ${silence}, but ${whole} (${replicas.join('; ')})`;
  }
}

function partitionOfKey(name: string, partitions: number): number {
  const key = Buffer.from(name);
  return partitionOf(key, 0, key.length, xxHash32(key, 0, key.length), partitions);
}

function firstKey(isThere: (key: string) => boolean): string {
  for (let i = 0; ; i++) if (isThere(`probe:${i}`)) return `probe:${i}`;
}
