import { HIGHEST_VERSION } from '../../src/base/versions.ts';
import type { ClusterStatus } from '../../src/base/cluster-json.ts';
import type { SplitStage } from '../../src/base/split-json.ts';
import { balancedPartitionCount } from '../../src/replication/cluster/members/partition-count.ts';
import type { Prng } from '../../sim/prng.ts';
import { firstMap, type NodeDescriptor } from '../../src/replication/cluster/members/cluster-map.ts';
import { desiredPlacementsOf, type DesiredPlacement } from '../../src/replication/cluster/members/desired-placement.ts';
import type { Bank } from './bank.ts';
import type { Tally } from './chaos-client.ts';
import type { Cluster } from './cluster.ts';
import { leadingMost } from './faults.ts';
import { sleep } from './system.ts';
import { ChaosViolation } from './violation.ts';

export const GROWING_NODES = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7', 'n8', 'n9'] as const;
type Name = (typeof GROWING_NODES)[number];

interface Step {
  readonly what: 'join' | 'leave';
  readonly nodes: readonly Name[];
  readonly through: Name;
  /** The stage of the step's split in which a node is killed. */
  readonly killsIn?: SplitStage;
}

/** The first node leaves too, as nothing may depend on it. */
const STEPS: readonly Step[] = [
  { what: 'join', nodes: ['n2'], through: 'n1' },
  { what: 'join', nodes: ['n3'], through: 'n2' },
  { what: 'join', nodes: ['n4'], through: 'n1', killsIn: 'switching' },
  { what: 'join', nodes: ['n5', 'n6', 'n7', 'n8', 'n9'], through: 'n4', killsIn: 'copying' },
  { what: 'leave', nodes: ['n1', 'n4'], through: 'n5' },
];
/** The fullest of all nodes may hold this many times the mean number of replicas. */
const MAX_IMBALANCE = 1.2;
const SPLIT_POLL_MS = 30;
const REPLICATION_FACTOR = 3;
const STEP_LIMIT_MS = 240_000;
const POLL_INTERVAL_MS = 250;
const FAULT_MS = { first: 300, last: 2500 };

/**
 * Errors that a client may get while nodes join, leave and fail. It can retry after each of them.
 */
const RETRIABLE = new Set([
  ...['unavailable', 'overloaded', 'not_leader', 'not_ready', 'shutting_down', 'deadline_exceeded'],
  ...['key_locked', 'no answer', 'no connection'],
]);

export interface GrowthOptions {
  readonly cluster: Cluster;
  readonly tally: Tally;
  readonly bank: Bank;
  readonly prng: Prng;
  readonly say: (line: string) => void;
}

/**
 * Nodes join and leave, while others are killed and paused, and while partitions split and move.
 */
export class Growth {
  readonly #options: GrowthOptions;
  /** By partition: where the ring wants the replicas. */
  #goals: readonly DesiredPlacement[];
  #moved = 0;
  #least = 0;

  constructor(options: GrowthOptions) {
    this.#options = options;
    this.#goals = goalsFor(options.cluster, options.cluster.partitions || 1);
  }

  async run(): Promise<string> {
    for (const step of STEPS) await this.#take(step);
    const ratio = (this.#moved / this.#least).toFixed(2);
    return `${this.#moved} replicas moved, ${ratio} times the ring's minimum of ${this.#least}`;
  }

  async #take({ what, nodes, through, killsIn }: Step): Promise<void> {
    const { cluster, tally, bank, say } = this.#options;
    const startedMs = performance.now();
    const calls = tally.all;
    const refusals = new Map(tally.refusals);
    await Promise.all(
      nodes.map((node) => (what === 'join' ? cluster.join(node, through) : cluster.remove(node, through))),
    );
    const former = this.#goals;
    this.#goals = goalsFor(cluster, former.length);
    const { length } = this.#goals;
    const before = placesOf(
      former.map(({ nodes }) => nodes),
      length,
    );
    const wanted = placesOf(
      this.#goals.map(({ nodes }) => nodes),
      length,
    );
    const seen = new Set<string>();
    if (length > former.length && nodes.length === 1) await this.#startPlannedSplit(through);
    const disturbed = length > former.length ? this.#disturbSplit(through, killsIn!) : this.#disturb();
    disturbed.catch(() => undefined);
    await this.#settled(disturbed, seen);
    const faults = await disturbed;
    for (const node of what === 'leave' ? nodes : []) {
      const isGone = await Promise.race([cluster.ended(node).then(() => true), sleep(STEP_LIMIT_MS)]);
      if (isGone !== true) throw new ChaosViolation(`${node} was removed and does not end`);
    }
    await bank.allWritten();
    const moved = [...seen].filter((place) => !before.has(place)).length;
    const least = [...wanted].filter((place) => !before.has(place)).length;
    this.#moved += moved;
    this.#least += least;
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
    say(
      `${nodes.join(', ')} ${what}: ${cluster.names.length} nodes and ${length} partitions after ${seconds} s, with ${faults}; ` +
        `${moved} replicas moved, at least ${least} had to; ${tally.all - calls} calls, failed: ${this.#refusalsSince(refusals)}`,
    );
    if (cluster.partitions === 0 && cluster.names.length === GROWING_NODES.length) this.#checkBalance(wanted);
  }

  /** The split for a single further node is an hour away, so the operator starts it as the status suggests. */
  async #startPlannedSplit(through: string): Promise<void> {
    const { cluster } = this.#options;
    for (const endMs = performance.now() + STEP_LIMIT_MS; performance.now() < endMs; await sleep(POLL_INTERVAL_MS)) {
      const { planned, split } = (await cluster.status(through))?.splits ?? {};
      if (split || (planned && (await cluster.split(planned.partitions, through)))) return;
    }
    throw new ChaosViolation(`${through} has announced no split`);
  }

  /** `places` are those that all nodes have reported. */
  #checkBalance(places: ReadonlySet<string>): void {
    const { cluster, say } = this.#options;
    const held = cluster.names.map((name) => [...places].filter((place) => place.endsWith(` ${name}`)).length);
    const imbalance = Math.max(...held) / (places.size / held.length);
    const text = `the nodes hold ${held.join(', ')} replicas: the fullest has ${imbalance.toFixed(2)} times the mean`;
    if (imbalance > MAX_IMBALANCE) throw new ChaosViolation(text);
    say(text);
  }

  /** Kills a node that has replicas as soon as `observer` reports the stage, and disturbs the moves that follow. */
  async #disturbSplit(observer: string, stage: SplitStage): Promise<string> {
    const { cluster, prng } = this.#options;
    const { partitions = [] } = (await cluster.status(observer)) ?? {};
    const holders = [observer, ...partitions.flatMap(({ replicas }) => replicas)];
    for (const endMs = performance.now() + STEP_LIMIT_MS; performance.now() < endMs; await sleep(SPLIT_POLL_MS)) {
      // A stage can be shorter than a poll.
      const found = await cluster.splitStage(observer);
      if (found !== stage && found !== 'switching') continue;
      const killed = prng.pick(holders);
      await cluster.kill(killed);
      await sleep(prng.between(FAULT_MS.first, FAULT_MS.last));
      await cluster.start(killed);
      return `kill -9 of ${killed} while the split was ${found}, ${await this.#disturb()}`;
    }
    throw new ChaosViolation(`${observer} has reported no split into ${this.#goals.length} partitions`);
  }

  /** Kills a node, and stops the one that leads most, while partitions move. */
  async #disturb(): Promise<string> {
    const { cluster, prng } = this.#options;
    const pause = (): Promise<void> => sleep(prng.between(FAULT_MS.first, FAULT_MS.last));
    await pause();
    const killed = prng.pick(cluster.names);
    await cluster.kill(killed);
    await pause();
    await cluster.start(killed);
    await pause();
    const stopped = await leadingMost(cluster);
    cluster.stop(stopped);
    await pause();
    cluster.continue(stopped);
    return `kill -9 of ${killed}, SIGSTOP of ${stopped}`;
  }

  /**
   * Waits until every node sees all replicas where the ring wants them. Adds all places that held
   * one on the way to `seen`.
   */
  async #settled(disturbed: Promise<unknown>, seen: Set<string>): Promise<void> {
    const { cluster } = this.#options;
    let isQuiet = false;
    const becomeQuiet = (): boolean => (isQuiet = true);
    void disturbed.then(becomeQuiet, becomeQuiet);
    for (const endMs = performance.now() + STEP_LIMIT_MS; ; await sleep(POLL_INTERVAL_MS)) {
      const couldBe = isQuiet;
      const views = await Promise.all(cluster.names.map((name) => cluster.status(name)));
      for (const view of views) {
        for (const place of placesOf(view?.partitions.map(({ replicas }) => replicas) ?? [], this.#goals.length))
          seen.add(place);
      }
      const obstacles = views.map((view, i) => (view === null ? 'no answer' : this.#obstacle(view, cluster.names[i]!)));
      if (couldBe && obstacles.every((obstacle) => obstacle === null)) return;
      if (performance.now() > endMs) {
        throw new ChaosViolation(
          `replicas are not where they belong after ${STEP_LIMIT_MS} ms: ${obstacles.join('; ')}`,
        );
      }
      // A fault that fails ends the run.
      if (couldBe) await disturbed;
    }
  }

  #obstacle({ partitions, members }: ClusterStatus, name: string): string | null {
    const nodes = members?.nodes.map(({ id, state }) => (state === 'active' ? id : `${id} ${state}`)).sort() ?? [];
    const { names } = this.#options.cluster;
    if (nodes.join() !== [...names].sort().join()) return `${name} sees the members ${nodes.join()}`;
    if (partitions.length !== this.#goals.length) return `${name} has ${partitions.length} partitions`;
    const wrong = partitions.find(({ partition, leader, replicas }) => {
      return leader === null || [...replicas].sort().join() !== [...this.#goals[partition]!.nodes].sort().join();
    });
    if (wrong === undefined) return null;
    return `${name} sees partition ${wrong.partition} on ${wrong.replicas.join()}, led by ${wrong.leader ?? 'nobody'}`;
  }

  #refusalsSince(before: ReadonlyMap<string, number>): string {
    const counts = [...this.#options.tally.refusals].map(([reason, count]) => {
      return { reason, count: count - (before.get(reason) ?? 0) };
    });
    const found = counts.filter(({ count }) => count > 0);
    const wrong = found.filter(({ reason }) => !RETRIABLE.has(reason));
    if (wrong.length > 0) throw new ChaosViolation(`clients were told ${wrong.map(({ reason }) => reason).join(', ')}`);
    return found.length === 0 ? 'none' : found.map(({ reason, count }) => `${count} ${reason}`).join(', ');
  }
}

/** The partition and node of each replica, after a split into `count` partitions. */
function placesOf(partitions: readonly (readonly string[])[], count: number): Set<string> {
  const nodesOf = (child: number): readonly string[] =>
    partitions[Math.floor((child * partitions.length) / count)] ?? [];
  return new Set(Array.from({ length: count }, (_, child) => nodesOf(child).map((node) => `${child} ${node}`)).flat());
}

/** `current` is the partition count before the cluster has adapted to its nodes. */
function goalsFor({ names, partitions: fixed }: Cluster, current: number): readonly DesiredPlacement[] {
  const facts = names.map((nodeId): NodeDescriptor => ({
    nodeId,
    incarnation: nodeId,
    host: '',
    port: 0,
    clientPort: 0,
  }));
  const map = firstMap(facts, undefined, HIGHEST_VERSION);
  const layout = { partitions: current, foundingPartitions: fixed || 1, replicationFactor: REPLICATION_FACTOR };
  const count = fixed || balancedPartitionCount(map, layout);
  return desiredPlacementsOf(map, count, REPLICATION_FACTOR, layout.foundingPartitions).partitions;
}
