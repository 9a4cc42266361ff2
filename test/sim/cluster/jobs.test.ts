import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { starve } from '../../../sim/cluster/faults/slow-node.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import type { ClusterContext } from '../../../src/replication/cluster/context.ts';
import {
  singletonJob,
  type JobRequest,
  type JobRun,
  type SingletonJob,
} from '../../../src/replication/cluster/jobs.ts';
import { jsonRpc, RpcEndpoint } from '../../../src/replication/cluster/leader-rpc.ts';
import type { Versioned } from '../../../src/replication/cluster/settings.ts';
import { JobOwners } from '../../../sim/checkers/job-owners.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { QueuePool } from '../../../src/ports/queue-pool.ts';

const SETTLE_MS = 8000;
/** No release uses these numbers. */
let nextRpc = 200;

interface Status {
  readonly node?: string;
  readonly lastError?: string | null;
}

/** A job whose runs fail at once on the nodes that are not `able`. */
class PickyJob {
  able: readonly string[];
  plan: Versioned | null = { epoch: 1 };
  /** The next call of this node fails. */
  failsOnce: Host | null = null;
  /** When runs were started, on any node. */
  readonly startsMs: number[] = [];
  readonly onNode = new Map<Host, SingletonJob<Versioned, JobRun, Status>>();
  readonly #running = new Set<Host>();
  readonly #owners = new JobOwners();

  constructor(...able: string[]) {
    this.able = able;
  }

  /** The live nodes that are running it. */
  get runners(): string[] {
    return [...this.#running].filter(({ isDown }) => !isDown).map(({ name }) => name);
  }

  async open(world: StagedCluster): Promise<this> {
    const number = nextRpc++;
    for (const host of world.cluster.hosts) await world.run(this.#openOn(host, number));
    return this;
  }

  check(): void {
    for (const [{ name }, { assignment }] of this.onNode) this.#owners.see(name, assignment);
  }

  async #openOn(host: Host, number: number): Promise<void> {
    const { node, machine } = host.running!;
    const context: ClusterContext = {
      nodeId: host.name,
      host: node.host,
      engine: node.engine,
      features: node.version,
      others: () => [],
      ask: node.peers.call.bind(node.peers),
      roundTrips: node.peers.roundTrips,
      serve: node.peers.serve.bind(node.peers),
      clock: machine.clock,
      random: machine.random,
      logger: SILENT_LOGGER,
      requestTimeoutMs: 5000,
      queuePool: new QueuePool(),
    };
    const mustBeAble = (): void => {
      if (!this.able.includes(host.name)) throw new CairnError('unavailable', `${host.name} is not able`);
    };
    const rpc = jsonRpc<JobRequest<Versioned>, Status>(number, 'a job', { progress: () => true, find: () => true });
    const endpoint = new RpcEndpoint(context, rpc, 3000, async (request) => (await job.handle(request)) ?? {});
    const job: SingletonJob<Versioned, JobRun, Status> = await singletonJob(context, node.settings, {
      name: `job-${number}`,
      wanted: () => this.plan,
      run: () => {
        this.startsMs.push(machine.clock.monotonicMs());
        mustBeAble();
        this.#running.add(host);
        return { done: new Promise<void>(() => {}), stop: () => void this.#running.delete(host) };
      },
      canRunHere: async () => mustBeAble(),
      status: (run, lastError): Status => ({ node: host.name, lastError: run === null ? lastError : null }),
      isFailing: ({ lastError }) => lastError !== null,
      call: (nodeId, request, timeoutMs) => {
        if (this.failsOnce !== host) return endpoint.call(nodeId, request, timeoutMs);
        this.failsOnce = null;
        return Promise.reject(new CairnError('unavailable', 'the call was lost'));
      },
      probeIntervalMs: 1000,
    });
    this.onNode.set(host, job);
    job.start();
  }
}

interface Staged {
  readonly world: StagedCluster;
  readonly leader: Host;
  readonly others: readonly [Host, Host];
}

async function start(t: TestContext): Promise<Staged> {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  t.after(() => world.cluster.stopAll());
  const { hosts } = world.cluster;
  await world.run(world.cluster.startAll());
  await world.until('the meta group has a leader', () => world.metaLeader() !== undefined, SETTLE_MS);
  const leader = world.metaLeader()!;
  return { world, leader, others: hosts.filter((host) => host !== leader) as [Host, Host] };
}

/** Waits until each job runs on one able node, and on no other. */
function settle(world: StagedCluster, ...jobs: PickyJob[]): Promise<void> {
  const isSettled = (job: PickyJob): boolean => {
    job.check();
    return job.runners.length === 1 && job.able.includes(job.runners[0]!);
  };
  return world.until('the jobs settle', () => jobs.map(isSettled).every(Boolean), SETTLE_MS);
}

/** Resolves with how many runs were started after both jobs had settled. */
async function twoJobs(t: TestContext): Promise<number> {
  const { world, leader, others } = await start(t);
  const jobs = [await new PickyJob(others[0].name).open(world), await new PickyJob(others[1].name).open(world)];
  await settle(world, ...jobs);
  const starts = (): number => jobs[0]!.startsMs.length + jobs[1]!.startsMs.length;
  const before = starts();
  await world.run(world.cluster.sleep(2500));
  await settle(world, ...jobs);
  assert.equal(world.metaLeader(), leader, 'the jobs settle without a new leader');
  for (const [i, job] of jobs.entries()) {
    for (const each of job.onNode.values()) assert.equal((await world.run(each.status())).node, others[i]!.name);
  }
  return starts() - before;
}

test('Rule one-owner-for-a-job: two jobs that need different nodes both settle', async (t) => {
  assert.equal(await twoJobs(t), 0);
});

/** Hands a job to another node, and then lets all nodes be able to run it. */
async function handedOver(t: TestContext): Promise<Staged & { readonly job: PickyJob }> {
  const staged = await start(t);
  const job = await new PickyJob(staged.others[0].name).open(staged.world);
  await settle(staged.world, job);
  job.able = staged.world.cluster.names;
  return { ...staged, job };
}

test('Rule one-owner-for-a-job: the leader does not run a job that has a named owner', async (t) => {
  const { world, job } = await handedOver(t);
  await world.run(world.cluster.sleep(2500));
  job.check();
});

test('Rule one-owner-for-a-job: the job goes on elsewhere when its named owner dies', async (t) => {
  const { world, leader, others, job } = await handedOver(t);
  world.cluster.kill(others[0], 'power-loss');
  await settle(world, job);
  assert.deepEqual(job.runners, [leader.name]);
  assert.throws(() => job.onNode.get(leader)!.requireOwner(others[0].name), { code: 'not_ready' });
});

test('a named owner keeps its run when the leader dies, and stops it when the job is not wanted', async (t) => {
  const { world, leader, others, job } = await handedOver(t);
  const starts = job.startsMs.length;
  world.cluster.kill(leader, 'power-loss');
  await world.run(world.cluster.sleep(5000));
  assert.deepEqual([job.runners, job.startsMs.length], [[others[0].name], starts]);
  job.plan = null;
  const isFree = (): boolean => job.runners.length === 0 && job.onNode.get(others[0])!.namedOwner === null;
  await world.until('the job has no owner', isFree, SETTLE_MS);
});

test('a named owner keeps its job when one call fails in each of two terms of a leader', async (t) => {
  const { world, leader, others, job } = await handedOver(t);
  const moveLeader = (from: Host, to: Host): Promise<void> => {
    const { host } = from.running!.node;
    host.leadership.give(host.meta, to.name);
    return world.until('the leader has moved', () => world.metaLeader() === to, SETTLE_MS);
  };
  job.failsOnce = leader;
  await world.until('the first call fails', () => job.failsOnce === null, SETTLE_MS);
  await moveLeader(leader, others[1]);
  await world.run(world.cluster.sleep(3000));
  job.failsOnce = leader;
  await moveLeader(others[1], leader);
  await world.run(world.cluster.sleep(3000));
  assert.deepEqual([job.failsOnce, job.runners], [null, [others[0].name]]);
});

test('a job that no node can run stays where it is, and is restarted with growing pauses', async (t) => {
  const { world, leader, others } = await start(t);
  const job = await new PickyJob().open(world);
  await world.until('the fourth start', () => job.startsMs.length === 4, 20_000);
  const pausesMs = job.startsMs.slice(1).map((ms, i) => ms - job.startsMs[i]!);
  assert.ok(pausesMs[2]! > pausesMs[0]!, pausesMs.join());
  const status = await world.run(job.onNode.get(others[0])!.status());
  assert.deepEqual(status, { node: leader.name, lastError: `${leader.name} is not able` });
});

test('Rule slow-node-leads-nothing: a job leaves its slow owner as soon as another node can run it', async (t) => {
  const { world, job, others } = await handedOver(t);
  const [owner, successor] = others;
  job.able = [owner.name];
  starve(world.cluster, owner);
  await world.scheduler.runFor(5000);
  assert.deepEqual(job.runners, [owner.name]);
  job.able = [owner.name, successor.name];
  await world.until('the job moves', () => job.runners.join() === successor.name, SETTLE_MS);
});
