// Other runs judge the history and the recovery after their faults. This run judges the service during one lasting
// fault of one node, as programs with the real client see it. The nodes tick and time out as in production.

import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { Host } from '../host.ts';
import { Application } from './application.ts';
import { ServingCluster } from './serving-cluster.ts';

const FAULT_MS = 8000;
const OUTAGE_MS = 5000;

/** The longest wait of a call or a watch. A cut leaves the node's links to its clients intact. */
export const MAX_WAIT_MS = {
  kill: 200,
  freeze: 1500,
  'hanging disk': 2500,
  cut: 4000,
  'cut-outgoing': 4000,
  'cut-incoming': 4000,
  /** All links between the nodes fail, so no node is better than another. They reconnect after a backoff. */
  outage: OUTAGE_MS + 4000,
} as const;

/** These calls involve all partitions, and may have to wait for the time limits of their coordinator. */
const MAX_SPANNING_WAIT_MS = 4000;

export interface FailoverRun {
  readonly seed: number;
  readonly fault: keyof typeof MAX_WAIT_MS;
  /** The role of the failing node in partition 0. */
  readonly role: 'leader' | 'follower';
  readonly partitions: number;
}

/** Throws an InvariantViolation. Returns how many connections the clients have opened since the fault began. */
export async function runFailover(run: FailoverRun): Promise<number> {
  const world = new World(run);
  try {
    return await world.play();
  } finally {
    world.cluster.stopAll();
  }
}

class World extends ServingCluster {
  readonly #run: FailoverRun;

  constructor(run: FailoverRun) {
    super(run.seed, run.partitions, 600_000);
    this.#run = run;
  }

  async play(): Promise<number> {
    const { cluster, scheduler } = this;
    await this.startServing();
    const leader = cluster.leaderOf(0)!;
    const victim = this.#run.role === 'leader' ? leader : cluster.hosts.find((host) => host !== leader)!;
    const applications = await this.#applicationsAround(victim);
    // A holder gives up well before its lease ends, and must outlast the longest wait that the checker allows.
    const ttlSeconds = this.#run.fault === 'outage' ? 20 : 9;
    for (const application of applications) await this.run(application.start(ttlSeconds));
    await scheduler.runFor(this.prng.between(1000, 2000));
    this.connectionCount = 0;
    await this.#fail(victim);
    await this.run(Promise.all(applications.map((application) => application.stop())));
    const problems = applications.flatMap((application) => this.#problemsOf(application));
    if (problems.length > 0)
      throw new InvariantViolation('clients-leave-failed-nodes', problems.slice(0, 12).join('; '));
    return this.connectionCount;
  }

  async #fail(victim: Host): Promise<void> {
    const { cluster, scheduler } = this;
    const { fault } = this.#run;
    if (fault === 'kill') cluster.kill(victim, 'exit');
    else if (fault === 'freeze') victim.machine.events.pause();
    else if (fault === 'hanging disk') victim.logHangsUntilMs = scheduler.nowMs + FAULT_MS;
    else if (fault === 'outage') {
      for (const host of cluster.hosts) this.cutOff(host);
      scheduler.schedule(OUTAGE_MS, () => cluster.network.streams.heal());
    } else {
      for (const other of cluster.names.filter((name) => name !== victim.name)) {
        if (fault !== 'cut-incoming') cluster.network.cut(victim.name, other);
        if (fault !== 'cut-outgoing') cluster.network.cut(other, victim.name);
      }
    }
    await scheduler.runFor(FAULT_MS);
  }

  #problemsOf({ name, problems, slowestMs }: Application): string[] {
    const late = [...slowestMs].filter(([kind, tookMs]) => {
      const isSpanning = this.#run.partitions > 1 && (kind === 'range' || kind === 'transaction');
      return tookMs > Math.max(MAX_WAIT_MS[this.#run.fault], isSpanning ? MAX_SPANNING_WAIT_MS : 0);
    });
    const all = [...problems.slice(0, 2), ...late.map(([kind, tookMs]) => `a ${kind} took ${tookMs} ms`)];
    return all.map((problem) => `${name}: ${problem}`);
  }

  async #applicationsAround(victim: Host): Promise<Application[]> {
    const others = this.cluster.names.filter((name) => name !== victim.name);
    const nodes = [victim.name, ...others];
    await this.startBalancer(nodes);
    // The balancer passes the first connection to the victim, and the second to another node.
    return [
      this.#application('balanced', ['balancer'], false),
      // A write that was forwarded to a leader whose disk hangs waits for that disk.
      ...(this.#run.fault === 'hanging disk' ? [] : [this.#application('balanced-elsewhere', ['balancer'], false)]),
      this.#application('routed', nodes, true),
      this.#application('one-endpoint', [victim.name], true),
      this.#application('unrouted', nodes, false, true),
    ];
  }

  #application(name: string, hosts: readonly string[], routing: boolean, watchesApart = false): Application {
    const { clock, connect } = this.program(name, hosts, routing);
    return new Application(name, connect(), clock, watchesApart ? connect() : undefined);
  }
}
