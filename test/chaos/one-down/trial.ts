// Other chaos runs judge the history and the recovery after their faults. A trial judges the service during one lasting
// fault of one node. It runs the programs of the simulator's failover runs against real processes.

import { Application } from '../../../sim/cluster/failover/application.ts';
import { startBalancer } from '../../../sim/cluster/failover/balancer.ts';
import { MAX_WAIT_MS } from '../../../sim/cluster/failover/run-failover.ts';
import { CairnClient } from '../../../src/client/index.ts';
import { NodeNetwork } from '../../../src/platform/network/node-network.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import type { Listener, Network } from '../../../src/ports/network.ts';
import type { Cluster } from '../cluster.ts';
import type { World } from '../faults.ts';
import { sleep } from '../system.ts';
import { waitFor } from '../wait-for.ts';

export const FAULTS = {
  kill: 'kill -9',
  freeze: 'SIGSTOP, so that the connections stay open',
  cut: 'the node and its peers do not hear each other. Clients still reach the node',
  'cut-outgoing': 'the peers do not hear the node',
  'cut-incoming': 'the node does not hear its peers',
} as const;
export const ROLES = ['leader', 'follower'] as const;
export type Fault = keyof typeof FAULTS;
export type Role = (typeof ROLES)[number];

/** The simulator's limits leave no time for computing, but here all nodes and programs share the cores and a disk. */
const WAIT_ALLOWANCE_MS = 500;
/** With several partitions, these calls may wait for their coordinator as long as after a cut. */
const SPANNING_CALLS = ['range', 'transaction'];
const LOCK_TTL_SECONDS = { usual: 7, busy: 30 };
const STABLE_LEADERS_MS = 1000;
const WARM_UP_MS = 1000;
const SHOWN_PROBLEMS_PER_APPLICATION = 2;

type Nodes = Pick<World, 'cluster' | 'links'>;

export interface Timing {
  readonly faultMs: number;
  readonly ignoresTimes: boolean;
}

interface Trial {
  readonly fault: Fault;
  /** The role of the failing node in partition 0. */
  readonly role: Role;
}

interface Outcome {
  readonly victim: string;
  /** The longest wait of each kind of call, for people. */
  readonly waits: string;
  readonly problems: readonly string[];
}

/** The fault lasts until the last call has ended, so no call succeeds only because the node has come back. */
export async function runTrial(nodes: Nodes, trial: Trial, timing: Timing): Promise<Outcome> {
  const { cluster } = nodes;
  const leader = await settledLeader(cluster);
  const victim = trial.role === 'leader' ? leader : cluster.others(leader)[0]!;
  const endpoints = [victim, ...cluster.others(victim)].map((name) => {
    const { host, clientPort } = cluster.places.get(name)!;
    return `${host}:${clientPort}`;
  });
  const balancer = await listenAsBalancer(endpoints);
  const applications = applicationsOf(endpoints, `${balancer.host}:${balancer.port}`);
  await warmUp(applications, timing.ignoresTimes ? LOCK_TTL_SECONDS.busy : LOCK_TTL_SECONDS.usual);
  const hasKeptRole = (await cluster.leaders()).get(0) === leader;
  if (hasKeptRole) {
    await fail(nodes, victim, trial.fault);
    await sleep(timing.faultMs);
  }
  await Promise.all(applications.map(stop));
  await balancer.close();
  if (!hasKeptRole) return runTrial(nodes, trial, timing);
  await recover(nodes, victim);
  const problems = applications.flatMap((application) => {
    const late = timing.ignoresTimes ? [] : lateCallsOf(application, trial.fault, cluster.partitions);
    const all = [...application.problems.slice(0, SHOWN_PROBLEMS_PER_APPLICATION), ...late];
    return all.map((problem) => `${application.name}: ${problem}`);
  });
  return { victim, waits: waitsOf(applications), problems };
}

/** Waits until no node misses data and the leaders have stopped moving. Returns the leader of partition 0. */
async function settledLeader(cluster: Cluster): Promise<string> {
  await waitFor('all nodes catch up, and the leaders stay', async () => {
    for (const name of cluster.names) if (!(await cluster.isCaughtUp(name))) return `${name} behind`;
    const earlier = await cluster.leaders();
    await sleep(STABLE_LEADERS_MS);
    const later = await cluster.leaders();
    return [...later].every(([partition, leader]) => earlier.get(partition) === leader) ? null : 'moving leaders';
  });
  return (await cluster.leaders()).get(0)!;
}

/** The simulator's balancer expects one port on all hosts, so this network replaces the ports. */
async function listenAsBalancer(endpoints: readonly string[]): Promise<Listener> {
  const real = new NodeNetwork();
  let listener: Listener | undefined;
  const network: Network = {
    listen: async (_host, port, onConnection) => (listener = await real.listen('127.0.0.1', port, onConnection)),
    connect: (endpoint) => {
      const [host, port] = endpoint.split(':');
      return real.connect(host!, Number(port));
    },
  };
  await startBalancer(network, 0, endpoints);
  return listener!;
}

/** The victim is the first endpoint. The balancer passes its first connection there, and its second to another node. */
function applicationsOf(nodes: readonly string[], balancer: string): Application[] {
  const clock = new NodeClock({ keepsAlive: true });
  // The name begins the application's keys, which must differ from those of earlier trials.
  const application = (name: string, endpoints: readonly string[], routing: boolean): Application =>
    new Application(`${name}-${Math.round(performance.now())}`, new CairnClient({ endpoints, routing }), clock);
  return [
    application('balanced', [balancer], false),
    application('balanced-elsewhere', [balancer], false),
    application('routed', nodes, true),
    application('one-endpoint', nodes.slice(0, 1), true),
    application('unrouted', nodes, false),
  ];
}

async function warmUp(applications: readonly Application[], ttlSeconds: number): Promise<void> {
  for (const application of applications) await application.start(ttlSeconds);
  await waitFor('each program holds its lock and gets changes', () => {
    const idle = applications.find(({ slowestMs }) => !slowestMs.has('watch'));
    return idle === undefined ? null : `none at ${idle.name} ${idle.problems[0] ?? ''}`;
  });
  // The random part varies the moment of the fault between heartbeats and renewals.
  await sleep(WARM_UP_MS * (1 + Math.random()));
  for (const { slowestMs } of applications) slowestMs.clear();
}

async function stop(application: Application): Promise<void> {
  await application
    .stop()
    .catch((error: Error) => application.problems.push(`the last get has failed: ${error.message}`));
}

async function fail({ cluster, links }: Nodes, victim: string, fault: Fault): Promise<void> {
  if (fault === 'kill') return cluster.kill(victim);
  if (fault === 'freeze') return cluster.stop(victim);
  for (const other of cluster.others(victim)) {
    if (fault !== 'cut-incoming') await links.cut(victim, other);
    if (fault !== 'cut-outgoing') await links.cut(other, victim);
  }
}

async function recover({ cluster, links }: Nodes, victim: string): Promise<void> {
  await links.heal();
  if (cluster.isRunning(victim)) cluster.continue(victim);
  else await cluster.start(victim);
}

function lateCallsOf({ slowestMs }: Application, fault: Fault, partitions: number): string[] {
  const late = [...slowestMs].filter(([kind, tookMs]) => {
    const isSpanning = partitions > 1 && SPANNING_CALLS.includes(kind);
    return tookMs > MAX_WAIT_MS[isSpanning ? 'cut' : fault] + WAIT_ALLOWANCE_MS;
  });
  return late.length === 0 ? [] : [`too slow: ${late.map(([kind, tookMs]) => `${kind} ${tookMs} ms`).join(', ')}`];
}

function waitsOf(applications: readonly Application[]): string {
  const kinds = new Set(applications.flatMap(({ slowestMs }) => [...slowestMs.keys()]));
  const slowestOf = (kind: string): number =>
    Math.max(...applications.map(({ slowestMs }) => slowestMs.get(kind) ?? 0));
  return `${[...kinds]
    .sort()
    .map((kind) => `${kind} ${slowestOf(kind)}`)
    .join(', ')} ms`;
}
