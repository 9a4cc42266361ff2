import assert from 'node:assert/strict';
import { Prng } from '../prng.ts';
import type { GroupHost } from '../../src/replication/groups/group-host.ts';
import { hashKey } from '../../src/database/commands/key.ts';
import { put } from '../writing.ts';
import { desiredPlacementsOf } from '../../src/replication/cluster/members/desired-placement.ts';
import type { Group } from '../../src/replication/groups/group.ts';
import { Scheduler } from '../ports/scheduler.ts';
import type { Host } from './host.ts';
import { Reached } from './reached.ts';
import { SimCluster, type QuerySetup } from './sim-cluster.ts';
import { drawSwarm, type Swarm } from './swarm.ts';
import type { ZoneLayout } from './zones/zone-layout.ts';

const LIMIT_MS = 120_000;

/** Limits so large that nothing is flushed, split or rejected, unless a test lowers them. */
export const ROOMY: Swarm['limits'] = {
  memtableSizeBytes: 64 * 1024,
  logSegmentSizeBytes: 64 * 1024,
  snapshotAfterEntries: 10_000,
  inFlightBytes: 1 << 20,
  sendQueueBytes: 1 << 20,
  windowBytes: 1 << 16,
  entriesPerMessage: 100,
  historyWindowMs: 200,
  requestsUnderWay: 16_384,
};

/** A whole cluster in the simulator, in which only the test causes faults. */
export class StagedCluster {
  readonly scheduler: Scheduler;
  readonly cluster: SimCluster;

  constructor(seed: number, shape: Partial<Swarm>, ringBytes = 64 * 1024, queries?: QuerySetup, zones?: ZoneLayout) {
    const prng = new Prng(seed);
    this.scheduler = new Scheduler(prng);
    const drawn = drawSwarm(prng);
    const workload = { ...drawn.workload, longestValueBytes: 3000, longestBatch: 4 };
    const calm = { replicationFactor: 3, hasMessageFaults: false, limits: ROOMY, faults: new Set<never>() } as const;
    const swarm = { ...drawn, workload, ...calm, ...shape };
    const options = { scheduler: this.scheduler, prng, swarm, reached: new Reached(), ringBytes };
    this.cluster = new SimCluster({ ...options, ...(queries && { queries }), ...(zones && { zones }) });
  }

  async start(): Promise<void> {
    await this.run(this.cluster.startAll());
    await this.until('every partition has a leader', () => this.cluster.isWhole);
  }

  /** A new cluster with more nodes than replicas levels its replicas. This waits until the old replicas have left. */
  async untilLevelled(): Promise<void> {
    const isLevelled = ({ running }: Host): boolean => {
      const { membership, host, identity } = running!.node;
      if (membership.map === null) return false;
      const { partitions } = desiredPlacementsOf(membership.map, host.groups.length, identity.replicationFactor);
      return host.groups.every(({ isPresent }, i) => isPresent === partitions[i]!.nodes.includes(host.nodeId));
    };
    await this.until('the replicas are levelled', () => this.cluster.hosts.every(isLevelled) && this.cluster.isWhole);
  }

  /** Runs the simulated time until the promise is settled. */
  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise, LIMIT_MS);
  }

  async until(what: string, isSo: () => boolean, limitMs = LIMIT_MS): Promise<void> {
    assert.ok(await this.scheduler.runUntil(isSo, limitMs), `expected within ${limitMs} ms that ${what}`);
  }

  host(name: string): Host {
    return this.cluster.hosts.find((each) => each.name === name)!;
  }

  groupsOf(host: Host): GroupHost['groups'] {
    return host.running?.node.host.groups ?? [];
  }

  group(host: Host, partition: number): Group {
    return host.running!.node.host.groups[partition]!;
  }

  metaLeader(): Host | undefined {
    return this.cluster.hosts.find(({ running }) => running?.node.host.meta.isServing === true);
  }

  /** Cuts the links between the node and the others, in both directions. */
  cutOff(host: Host, but: readonly Host[] = []): void {
    for (const other of this.cluster.hosts) {
      if (other === host || but.includes(other)) continue;
      this.cluster.network.cut(host.name, other.name);
      this.cluster.network.cut(other.name, host.name);
    }
  }

  /**
   * Of three nodes, cuts the links between the leader of the meta group and one other node. From then on, this node
   * does not hear of new schemas and rights. The third node hears both.
   */
  async leaveOneBehind(): Promise<{ readonly behind: Host; readonly between: Host }> {
    await this.until('the meta group has a leader', () => this.metaLeader() !== undefined);
    const leader = this.metaLeader();
    const [behind, between] = this.cluster.hosts.filter((host) => host !== leader) as [Host, Host];
    this.cutOff(behind, [between]);
    return { behind, between };
  }

  /** Keys that lie in this partition. */
  keysOf(partition: number, count: number): string[] {
    const { service } = this.cluster.hosts.find(({ running }) => running !== null)!.running!.node;
    const keys: string[] = [];
    for (let i = 0; keys.length < count; i++) {
      if (hashKey(Buffer.from(`k${i}`), service.partitionCount).partition === partition) keys.push(`k${i}`);
    }
    return keys;
  }

  /** Resolves with `ok` or the error's code. */
  async put(host: Host, name: string, value: string, ttlSeconds = 0): Promise<string> {
    return (await put(host.running!.node.service, name, JSON.stringify(value), { ttlSeconds })).code;
  }

  /** Resolves with the value, null when there is none, or `error`. */
  async get(host: Host, name: string): Promise<unknown> {
    try {
      const { service } = host.running!.node;
      const version = await service.get(hashKey(Buffer.from(name), service.partitionCount), { at: 0 });
      return version === null ? null : JSON.parse(Buffer.from(version.value).toString());
    } catch {
      return 'error';
    }
  }

  /** Removes the node from the cluster after its data has moved. Retries until the meta group has a leader. */
  async leave(host: Host): Promise<void> {
    const { cluster } = this;
    for (let tries = 0; tries < 60; tries++) {
      const asked = cluster
        .otherThan(host)
        ?.request({ kind: 'state', nodeId: host.name, state: 'leaving' })
        .then(
          () => 'asked',
          (error: { code: string }) => error.code,
        );
      const answer = await Promise.race([asked, cluster.sleep(1000)]);
      if (answer === 'node_not_found' || host.isGone) return;
      await cluster.sleep(200);
    }
    assert.fail(`${host.name} does not leave`);
  }
}
