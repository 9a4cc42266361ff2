// Some work must be done by one node for the whole cluster, such as the backup. That node may fail,
// and not every node may be able to do the work: each has its own mounts, credentials and network.
//
// A *singleton job* runs on its *owner*. The owner is the leader of the meta group, unless the job's setting names
// another node. The leader supervises the owner. If the job is failing there or the owner is slow, and another node
// could run the job, the leader hands it over: it writes that node into the setting. If a named owner is silent,
// the leader removes the name, and so runs the job itself. Each job has its own setting, so two jobs can settle on
// different nodes (rule one-owner-for-a-job).
//
// An owner that is cut off keeps running until it hears of its successor. A job must therefore guard against writes by
// a former owner. The backup does that with a lease, which the leader grants only after `requireOwner`.
import { CairnError } from '../../base/errors.ts';
import { backOffMs, succeedsWithin } from '../../ports/backoff.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import type { ClusterContext } from './context.ts';
import { withLeader } from './leader-rpc.ts';
import { defineSetting, type Setting, type Settings, type Versioned } from './settings.ts';

export interface JobSpec<Plan, Run, Status> {
  /** Names the job in its setting and in messages. */
  readonly name: string;
  /** Returns the current plan, or null if there is no work. A plan with a new epoch gets a new run. */
  wanted(): Plan | null;
  /** Starts a run on the owner. If it throws or rejects with a CairnError, it is started again. */
  run(plan: Plan): Run;
  /** Rejects with the reason if this node lacks something that the plan needs. */
  canRunHere(plan: Plan): Promise<void>;
  /** Describes the job on its owner. `lastError` ended an earlier run of the same plan there. */
  status(run: Run | null, lastError: string | null): Status;
  isFailing(status: Status): boolean;
  /** Carries a request to `handle` of the job on any node. Each job uses an RPC of its own. */
  call(nodeId: string, request: JobRequest<Plan>, timeoutMs?: number): Promise<Status>;
  /** How often the leader looks for a better owner while the job is failing. */
  readonly probeIntervalMs: number;
  logFields?(plan: Plan): object;
}

export interface JobRun {
  readonly done: Promise<void>;
  stop(): void;
}

/** `progress` asks the owner for the status. `find` asks any node whether it could run the plan. */
export type JobRequest<Plan> = { readonly kind: 'progress' } | { readonly kind: 'find'; readonly plan: Plan };

interface JobOwner extends Versioned {
  /** Null means the leader of the meta group. */
  readonly nodeId: string | null;
}

/** This node's work on one plan, during one period of ownership. */
interface Assignment<Run> {
  readonly ownershipId: string;
  readonly planEpoch: number;
  run: Run | null;
  failures: number;
  lastError: string | null;
  restartMs: number;
}

const TICK_MS = 1000;
const CALL_TIMEOUT_MS = 3000;
/** A named owner that has not responded for this long loses the job. */
const MAX_SILENCE_MS = 2000;
/** The first and the longest pause before a failed run is started again. */
const RESTART_PAUSES_MS = [2000, 30_000] as const;

/** Opens a job. Every node must open and start it. */
export async function singletonJob<Plan extends Versioned, Run extends JobRun, Status>(
  context: ClusterContext,
  settings: Settings,
  spec: JobSpec<Plan, Run, Status>,
): Promise<SingletonJob<Plan, Run, Status>> {
  const definition = defineSetting<JobOwner>({
    name: `job-owner/${spec.name}`,
    expected: 'the owner of a job',
    isValid: ({ nodeId }) => nodeId === null || typeof nodeId === 'string',
    backup: false,
  });
  return new SingletonJob(context, await settings.open(definition), spec);
}

export class SingletonJob<Plan extends Versioned, Run extends JobRun, Status> {
  readonly #context: ClusterContext;
  readonly #owner: Setting<JobOwner>;
  readonly #spec: JobSpec<Plan, Run, Status>;
  #assignment: Assignment<Run> | null = null;
  #timers: readonly Timer[] = [];
  /**
   * On the leader: the time of the first call to which the named owner has not responded. Valid only within `term`,
   * because the owner may have responded to another leader since.
   */
  #silence: { readonly term: number; readonly sinceMs: number } | null = null;
  #nextProbeMs = -Infinity;

  constructor(context: ClusterContext, owner: Setting<JobOwner>, spec: JobSpec<Plan, Run, Status>) {
    this.#context = context;
    this.#owner = owner;
    this.#spec = spec;
  }

  start(): void {
    this.reconcile();
    this.#timers = [
      every(this.#context.clock, TICK_MS, () => this.reconcile()),
      everyOnMetaLeader(this.#context, TICK_MS, () => this.#supervise()),
    ];
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#assignment?.run?.stop();
  }

  /** The node that the setting names. Null means the leader of the meta group. */
  get namedOwner(): string | null {
    return this.#owner.current?.nodeId ?? null;
  }

  /** This node's work on the current plan. For up to a tick, `#assignment` can still belong to the previous plan. */
  get assignment(): Readonly<Assignment<Run>> | null {
    return this.#assignment?.planEpoch === this.#spec.wanted()?.epoch ? this.#assignment : null;
  }

  /** Asks the owner, from any node. It retries until the request timeout. */
  status(): Promise<Status> {
    const ask = (leader: string): Promise<Status> => this.#spec.call(this.namedOwner ?? leader, { kind: 'progress' });
    return withLeader(this.#context, this.#context.host.meta, ask);
  }

  /** Resolves with the status for `progress`, and with null for `find`. */
  async handle(request: JobRequest<Plan>): Promise<Status | null> {
    if (request.kind === 'find') return this.#spec.canRunHere(request.plan).then(() => null);
    // A named owner whose disk hangs can't read, so it stays silent and loses the job.
    if (this.namedOwner !== null) await this.#owner.latest();
    this.requireOwner(this.#context.nodeId);
    return this.#spec.status(this.assignment?.run ?? null, this.assignment?.lastError ?? null);
  }

  /** Throws a retryable error unless this node knows that `nodeId` owns the job. */
  requireOwner(nodeId: string): void {
    const { host, nodeId: self } = this.#context;
    if (this.namedOwner === null && !host.meta.isServing) throw host.notServing(host.meta);
    const owner = this.namedOwner ?? self;
    if (owner !== nodeId) throw new CairnError('not_ready', `the ${this.#spec.name} has moved to node ${owner}; retry`);
  }

  /** Starts or stops the local run. Called on every tick. A job can also call it to apply a new plan immediately. */
  reconcile(): void {
    const { host, nodeId, clock } = this.#context;
    const { namedOwner } = this;
    const plan = this.#spec.wanted();
    const isOwner = namedOwner === nodeId || (host.meta.isServing && !namedOwner);
    // This id implies one owner: an epoch of the setting names one node, and a term has one leader.
    const ownershipId = `${this.#owner.current?.epoch ?? 0}/${namedOwner === null ? host.meta.raft.term : ''}`;
    if (!isOwner || this.assignment?.ownershipId !== ownershipId) {
      this.#assignment?.run?.stop();
      this.#assignment = null;
    }
    if (!isOwner || plan === null) return;
    this.#assignment ??= {
      ownershipId,
      planEpoch: plan.epoch,
      run: null,
      failures: 0,
      lastError: null,
      restartMs: -Infinity,
    };
    if (this.#assignment.run === null && clock.monotonicMs() >= this.#assignment.restartMs)
      void this.#run(this.#assignment, plan);
  }

  async #run(assignment: Assignment<Run>, plan: Plan): Promise<void> {
    const { clock, random, logger } = this.#context;
    try {
      assignment.run = this.#spec.run(plan);
      await assignment.run.done;
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      if (assignment !== this.#assignment) return;
      assignment.run = null;
      assignment.lastError = error.message;
      assignment.restartMs = clock.monotonicMs() + backOffMs(random, ...RESTART_PAUSES_MS, ++assignment.failures);
      logger.error(
        { reason: error.message, ...this.#spec.logFields?.(plan) },
        `the ${this.#spec.name} has failed, and will be restarted`,
      );
    }
  }

  /** Runs on the leader of the meta group, which alone changes the owner. */
  async #supervise(): Promise<void> {
    const { host, nodeId, clock, logger } = this.#context;
    const { namedOwner } = this;
    const { term } = host.meta.raft;
    const epoch = this.#owner.current?.epoch ?? 0;
    const plan = this.#spec.wanted();
    if (plan === null) return namedOwner === null ? undefined : this.#assign(epoch, null);
    const askedMs = clock.monotonicMs();
    let status: Status;
    try {
      status = await this.#spec.call(namedOwner ?? nodeId, { kind: 'progress' }, CALL_TIMEOUT_MS);
    } catch (error) {
      if (!(error instanceof CairnError) || namedOwner === null) throw error;
      if (this.#silence?.term !== term) this.#silence = { term, sinceMs: askedMs };
      if (term !== host.meta.raft.term || clock.monotonicMs() - this.#silence.sinceMs < MAX_SILENCE_MS) return;
      await this.#assign(epoch, null);
      const text = `the node that runs the ${this.#spec.name} does not answer, so this node takes over`;
      return logger.warn({ peer: namedOwner, reason: error.message }, text);
    }
    this.#silence = null;
    const isOwnerUnfit = namedOwner !== null && !host.health.isFit(namedOwner);
    if (!(isOwnerUnfit || this.#spec.isFailing(status)) || askedMs < this.#nextProbeMs) return;
    await this.#handOver(namedOwner ?? nodeId, epoch, plan).finally(() => {
      this.#nextProbeMs = clock.monotonicMs() + this.#spec.probeIntervalMs;
    });
  }

  /** Moves the job to a node that can run it, if its owner can't or is unfit. An unfit node is the last resort. */
  async #handOver(owner: string, epoch: number, plan: Plan): Promise<void> {
    const { host, clock, random, logger } = this.#context;
    const others = host.meta.raft.configuration.members.map(({ nodeId }) => nodeId).filter((id) => id !== owner);
    const canRun = (nodeId: string): Promise<boolean> =>
      succeedsWithin(clock, this.#spec.call(nodeId, { kind: 'find', plan }, CALL_TIMEOUT_MS), CALL_TIMEOUT_MS);
    const isOwnerUnfit = !host.health.isFit(owner);
    if (others.length === 0 || (!isOwnerUnfit && (await canRun(owner)))) return;
    const answers = await Promise.all(others.map(canRun));
    const able = others.filter((_, i) => answers[i]);
    const healthy = able.filter((nodeId) => host.health.isFit(nodeId));
    const leavesUnfitOwner = isOwnerUnfit && healthy.length > 0;
    // Check the owner again, because the missing resource may have just become available to all nodes.
    if (able.length === 0 || (!leavesUnfitOwner && (await canRun(owner))) || !host.meta.isServing) return;
    const candidates = healthy.length > 0 ? healthy : able;
    // Choose randomly, so that the job does not keep returning to a node that passes the check and then fails.
    const peer = candidates[random.uint32() % candidates.length]!;
    await this.#assign(epoch, peer);
    const unfitness = host.health.isHealthy(owner) ? 'has a broken link while it runs' : 'is too slow for';
    const problem = leavesUnfitOwner ? unfitness : 'cannot run';
    const text = `node ${owner} ${problem} the ${this.#spec.name}, so node ${peer} takes over`;
    logger.warn({ peer, ...this.#spec.logFields?.(plan) }, text);
  }

  /** Rejects if the setting has changed since the leader looked at the owner. */
  async #assign(epoch: number, nodeId: string | null): Promise<void> {
    this.#silence = null;
    await this.#owner.compareAndSwap(epoch, () => ({ nodeId }));
  }
}

/** Calls `work` on this node once per interval, until the timer is cancelled. */
export function every(clock: Pick<Clock, 'setTimer'>, intervalMs: number, work: () => void): Timer {
  let timer = clock.setTimer(intervalMs, function next() {
    timer = clock.setTimer(intervalMs, next);
    work();
  });
  return { cancel: () => timer.cancel() };
}

/**
 * Calls `work` once per interval, but not while its last call is still running. A call that rejects
 * with a CairnError is logged, and the next one is its retry.
 */
export function everyWhenIdle(
  { clock, logger }: Pick<ClusterContext, 'clock' | 'logger'>,
  intervalMs: number,
  work: () => Promise<unknown> | null,
): Timer {
  let busy: Promise<unknown> | undefined;
  const failed = (error: unknown): void => {
    if (!(error instanceof CairnError)) throw error;
    logger.debug({ reason: error.message }, 'a periodic task has failed and will be retried');
  };
  return every(clock, intervalMs, () => {
    busy ??= work()
      ?.catch(failed)
      .finally(() => (busy = undefined));
  });
}

/** Does the work of `everyWhenIdle` only while this node leads the meta group. */
export function everyOnMetaLeader(
  context: Pick<ClusterContext, 'host' | 'clock' | 'logger'>,
  intervalMs: number,
  work: () => Promise<unknown>,
): Timer {
  return everyWhenIdle(context, intervalMs, () => (context.host.meta.isServing ? work() : null));
}
