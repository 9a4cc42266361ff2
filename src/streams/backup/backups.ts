// A cluster must back itself up without a second service, and continue when any one node fails. So the backup plan is a
// cluster setting, and the work is a singleton job: one node, the job owner, runs a `BackupRun`. This file joins the
// two. It starts and stops the backup, reports its status on any node, and has every node keep old versions until they
// are in the backup target.
//
// A mirror keeps no backup. The plan of a fenced source stays, and runs again after its promotion.
import { CairnError } from '../../base/errors.ts';
import { PLAIN, type KeyId } from '../../base/key-id.ts';
import type { SseSettings } from '../../base/s3-encryption.ts';
import type { Revision } from '../../base/times.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { everyWhenIdle, singletonJob, type JobRun, type SingletonJob } from '../../replication/cluster/jobs.ts';
import { RpcEndpoint } from '../../replication/cluster/leader-rpc.ts';
import type { Setting, Settings, Versioned } from '../../replication/cluster/settings.ts';
import type { Timer } from '../../ports/clock.ts';
import { randomHex } from '../../ports/random.ts';
import type { Consumer, Consumers } from '../../database/watch/consumer.ts';
import { BackupKeys, type BackupKeysOptions } from './backup-keys.ts';
import { EncryptedTarget } from './encrypted-target.ts';
import { claim, refuseOtherFiles, refuseOtherRun } from './ownership.ts';
import {
  BACKUP_PLAN,
  keyIdOf,
  withKeptOptions,
  type BackupChange,
  type BackupOptions,
  type BackupPlan,
} from './plan.ts';
import { BACKUP_RPC, type BackupRequest, type BackupResponse } from './requests.ts';
import { BackupRun, type BackupProgress, type BackupRunOptions } from './write/backup-run.ts';
import { LeasedTarget, refuseCopy } from './write/leased-target.ts';
import { DEFAULT_KEEP, parseKeep } from './write/retention.ts';
import { TargetReach, type TargetReachOptions } from './write/target-reach.ts';
import { DEFAULT_TUNING, LITTLE_MEMORY_TUNING, type BackupTuning } from './write/tuning.ts';
import { BACKUP_WRITERS, isOurs, nextLease, type BackupWriters, type Lease } from './write/writers.ts';

export interface BackupsOptions
  extends
    ClusterContext,
    Pick<TargetReachOptions, 'openTarget'>,
    Pick<BackupKeysOptions, 'encryptionKeys'>,
    Pick<BackupRunOptions, 'clusterId' | 'service' | 'executor' | 'workers' | 'compressor'> {
  readonly settings: Settings;
  readonly consumers: Consumers;
  readonly hasLittleMemory: boolean;
  readonly tuning?: { readonly backups?: Partial<BackupTuning> };
}

export interface BackupStatus extends Omit<BackupOptions, 'settings' | 'version'>, SseSettings {
  readonly progress: BackupProgress | null;
  /** The job owner. */
  readonly node: string | null;
  /** The S3 endpoint that the job owner writes to. Null for a folder, or if the endpoint is unknown. */
  readonly endpoint: string | null;
  /** Set if a node lacks the key, or if the backup is unencrypted although this node is encrypted. */
  readonly warning: string | null;
}

interface LeasedRun extends JobRun {
  readonly backup: BackupRun;
  readonly lease: LeasedTarget;
}

const POLL_INTERVAL_MS = 1000;
const CALL_TIMEOUT_MS = 10_000;
const ID_BYTES = 12;
const STARTING = { state: 'starting', restorableUntilMs: null, copiedKeys: 0, trouble: null } as const;
const SUSPENDED: BackupProgress = {
  ...STARTING,
  state: 'trouble',
  trouble: 'this cluster is a mirror, so its backup waits for a promotion; start a backup on the source',
};

/** The backup of the cluster, as one node sees it. */
export class Backups {
  readonly consumer: Consumer;
  job!: SingletonJob<BackupPlan, LeasedRun, BackupResponse>;
  readonly #options: BackupsOptions;
  readonly #tuning: BackupTuning;
  readonly #plan: Setting<BackupPlan>;
  readonly #writers: Setting<BackupWriters>;
  readonly #rpc: RpcEndpoint<BackupRequest, BackupResponse>;
  readonly #reach: TargetReach;
  readonly #keys: BackupKeys;
  /** The random id of this process, for the lease. */
  readonly #writer: string;
  /** The last process that an owner has reported as the holder of the lease. */
  #heardWriter: string | null = null;
  #knownEndpoint: { readonly epoch: number; readonly url: string | null } | null = null;
  #timer: Timer | null = null;
  #hasJob = false;

  private constructor(options: BackupsOptions, plan: Setting<BackupPlan>, writers: Setting<BackupWriters>) {
    this.#options = options;
    this.#tuning = { ...(options.hasLittleMemory ? LITTLE_MEMORY_TUNING : DEFAULT_TUNING), ...options.tuning?.backups };
    this.#plan = plan;
    this.#writers = writers;
    this.#rpc = new RpcEndpoint(options, BACKUP_RPC, CALL_TIMEOUT_MS, (request, from) => this.handle(request, from));
    this.#reach = new TargetReach(options);
    this.#keys = new BackupKeys(options);
    this.#writer = randomHex(options.random, ID_BYTES);
    this.consumer = options.consumers.add({
      name: 'backup',
      isOn: () => this.#wanted !== null,
      fetchCheckpoint: () => this.#fetchCheckpoint(),
      ...this.#tuning,
    });
  }

  static async open(options: BackupsOptions): Promise<Backups> {
    const { settings } = options;
    const backups = new Backups(options, await settings.open(BACKUP_PLAN), await settings.open(BACKUP_WRITERS));
    backups.job = await singletonJob<BackupPlan, LeasedRun, BackupResponse>(options, settings, {
      name: 'backup',
      wanted: () => backups.#wanted,
      run: (plan) => backups.#run(plan),
      canRunHere: (plan) => backups.#canRunHere(plan),
      status: (run, lastError) => backups.#statusHere(run, lastError),
      isFailing: ({ progress }) => progress?.state === 'trouble',
      call: (nodeId, request, timeoutMs) =>
        backups.#rpc.call(nodeId, request.kind === 'find' ? { ...request, id: request.plan.id } : request, timeoutMs),
      probeIntervalMs: backups.#tuning.restartMs,
      logFields: ({ address }) => ({ place: address }),
    });
    backups.#hasJob = true;
    return backups;
  }

  start(): void {
    this.job.start();
    this.#timer = everyWhenIdle(this.#options, POLL_INTERVAL_MS, () => {
      this.#keys.logWarning(this.#wanted);
      return this.#askForNewWriter();
    });
  }

  close(): void {
    this.#timer?.cancel();
    this.job.close();
  }

  get plan(): BackupPlan | null {
    return this.#plan.current;
  }

  get #wanted(): BackupPlan | null {
    return this.plan?.address && !this.#options.settings.role.isMirror ? this.plan : null;
  }

  /** The key that every node needs for the backup. PLAIN if there is none. */
  get keyId(): KeyId {
    return keyIdOf(this.plan?.address ? this.plan : {});
  }

  /** True if this node does not run the backup until an operator chooses a key or `plain` for it. */
  get needsKeyChoice(): boolean {
    return this.#wanted !== null && this.#keys.needsChoice(this.#wanted);
  }

  /** The progress of this node's run. It is null if another node owns the job. */
  get progress(): BackupProgress | null {
    return this.job.assignment?.run?.backup.progress ?? null;
  }

  /** Resolves when the target has been checked and the plan is stored. An empty `address` stops the backup. */
  async set(change: BackupChange): Promise<void> {
    if (change.address !== '') this.#options.settings.refuseOnMirror('the start of a backup');
    await this.#plan.submit(this.#rpc, (epoch, stored) => {
      return { kind: 'set', epoch, plan: this.#planAfter(change, stored) } as const;
    });
  }

  #planAfter(change: BackupChange, stored: BackupPlan | null): BackupOptions {
    const plan: BackupOptions = { ...withKeptOptions(change, stored, this.#endpoint()), version: 2 };
    if (change.address === '' || change.key !== undefined) return plan;
    // A key stays only with its target, because a new target is also the way to leave a lost or stolen key.
    if (stored?.key !== undefined && this.#reach.open(plan).address === stored.address) {
      return { ...plan, key: stored.key };
    }
    this.#keys.refuseNoChoice(keyIdOf(stored ?? {}));
    return plan;
  }

  async status(): Promise<BackupStatus | null> {
    const plan = await this.#plan.read();
    if (plan === null || plan.address === '') return null;
    const { address, keep, baseEveryMs, key } = plan;
    const { progress, node = null, endpoint = null } = await this.job.status();
    const warning = await this.#keys.warningOf(plan);
    const { sse, sseKmsKeyId } = plan.settings;
    const encryption = { ...(key !== undefined && { key }), ...(sse !== undefined && { sse, sseKmsKeyId }) };
    return { address, keep, baseEveryMs, progress, node, endpoint, ...encryption, warning };
  }

  /** Serves a request of another node, or of this one if `from` is null. */
  async handle(request: BackupRequest, from: string | null = null): Promise<BackupResponse> {
    const nothing = { epoch: 0, progress: null };
    if (request.kind === 'set') return { ...nothing, epoch: await this.#store(request.epoch, request.plan) };
    if (request.kind === 'lease') {
      this.job.requireOwner(from ?? this.#options.nodeId);
      return { ...nothing, lease: await nextLease(this.#writers, request.writer, request.address, request.before) };
    }
    if (request.kind === 'key') return { ...nothing, hasKey: this.#keys.has(request.keyId) };
    if (request.kind === 'progress') return (await this.job.handle(request))!;
    return (await this.job.handle({ kind: 'find', plan: { ...request.plan, id: request.id, epoch: 0 } })) ?? nothing;
  }

  /** Runs on the leader of the meta group. Resolves with the new epoch of the plan. */
  async #store(knownEpoch: number, plan: BackupOptions): Promise<number> {
    const { clusterId, random } = this.#options;
    const refuse = (error: unknown): never => this.#reach.refuse(error);
    const target = plan.address === '' ? null : this.#reach.open(plan);
    // The id is stored before it is written to a target, so that the target stays this cluster's.
    const first = { id: randomHex(random, ID_BYTES), address: '', settings: {}, keep: DEFAULT_KEEP, baseEveryMs: 1 };
    const stored = (await this.#plan.compareAndSwap(knownEpoch, (current) => (current ? null : first)))!;
    const { id, epoch } = stored;
    // The target is checked before the plan is stored, so that `backup start` itself reports an unusable target.
    if (target !== null) {
      const owner = { clusterId, id, keyId: keyIdOf(plan) };
      if (stored.address === target.address) refuseOtherRun(target, keyIdOf(stored), owner.keyId);
      // This check precedes the marker, which would bind the target to a key that some nodes lack.
      if (owner.keyId !== PLAIN) await this.#keys.mustBeOnAllNodes(owner.keyId);
      if (this.#keys.hasAny) await refuseOtherFiles(target, owner).catch(refuse);
      await claim(target, owner).catch(refuse);
      await refuseCopy(target, (lease) => isOurs(this.#writers, lease)).catch(refuse);
      await this.#reach.mustBeFoundByOthers(plan, id);
    }
    return (await this.#plan.compareAndSwap(epoch, () => ({ ...plan, id, address: target?.address ?? '' })))!.epoch;
  }

  async #canRunHere(plan: BackupPlan): Promise<void> {
    this.#keys.keyOf(plan);
    await this.#reach.find(plan);
  }

  #run(plan: BackupPlan): LeasedRun {
    const { host, clock, random, settings, clusterId } = this.#options;
    const key = this.#keys.keyOf(plan);
    const owner = { clusterId, id: plan.id, keyId: keyIdOf(plan) };
    const target = this.#reach.open(plan);
    const lease = new LeasedTarget({
      target,
      writer: this.#writer,
      isOurs: (found) => isOurs(this.#writers, found),
      next: (before) => this.#nextLease(target.address, before),
      jobHold: settings.role.jobHold,
      heard: () => this.#heardWriter,
      // The run stops only at the job's next tick. By then, its target may have been emptied and given another key.
      isStopped: () => this.#keys.hasAny && (this.#wanted === null || this.keyId !== owner.keyId),
      clock,
      tuning: this.#tuning,
    });
    const backup = new BackupRun({
      ...this.#options,
      ...owner,
      // The lease is checked after the encryption, right before the write.
      target: key === null ? lease : new EncryptedTarget(lease, { owner, key, random, clock }),
      lease,
      keep: parseKeep(plan.keep)!,
      baseEveryMs: plan.baseEveryMs,
      settings: () => ({ text: settingsOf(settings), revision: host.now() }),
      consumer: this.consumer,
      tuning: this.#tuning,
    });
    return { backup, lease, done: backup.run(), stop: () => backup.stop() };
  }

  async #nextLease(address: string, before: Lease | null): Promise<Lease> {
    const request = { kind: 'lease', writer: this.#writer, address, before } as const;
    return (await (this.job.namedOwner === null ? this.handle(request) : this.#rpc.callLeader(request))).lease!;
  }

  #statusHere(run: LeasedRun | null, lastError: string | null): BackupResponse {
    const progress = this.#options.settings.role.isMirror ? SUSPENDED : (run?.backup.progress ?? STARTING);
    const isFailing = lastError !== null && progress.state === 'starting';
    return {
      epoch: this.plan?.epoch ?? 0,
      progress: isFailing ? { ...progress, state: 'trouble', trouble: lastError } : progress,
      copiedUpTo: run?.backup.neededFrom ?? null,
      writer: run?.lease.isHeld === true ? this.#writer : null,
      node: this.#options.nodeId,
      endpoint: this.#endpoint(),
    };
  }

  /** Returns the S3 endpoint that this node uses. If the plan names none, it comes from the node's environment. */
  #endpoint(): string | null {
    const { plan } = this;
    if (plan === null || !plan.address.startsWith('s3://')) return null;
    if (this.#knownEndpoint?.epoch === plan.epoch) return this.#knownEndpoint.url;
    try {
      this.#knownEndpoint = { epoch: plan.epoch, url: this.#reach.open(plan).endpoint ?? null };
      return this.#knownEndpoint.url;
    } catch (error) {
      // The backup's progress already reports this error.
      if (error instanceof CairnError) return null;
      throw error;
    }
  }

  async #fetchCheckpoint(): Promise<Revision | null> {
    // The consumer's first poll can come while the job still reads its owner from the disk.
    if (!this.#hasJob) return null;
    const { writer, copiedUpTo } = await this.job.status();
    this.#heardWriter = writer ?? this.#heardWriter;
    return copiedUpTo ?? null;
  }

  /**
   * Asks the job owner who holds the lease. A node that knows the holder can take over without waiting
   * (`LeasedTarget.take`).
   */
  async #askForNewWriter(): Promise<void> {
    const last = this.#writers.current?.leases.at(-1)?.writer ?? this.#writer;
    if (this.#wanted !== null && last !== this.#writer && last !== this.#heardWriter) await this.#fetchCheckpoint();
  }
}

/**
 * Returns the text of a backup's settings file (FORMAT.md). A setting may define its own members, or opt out with
 * `backup: false`. All other settings are stored whole under `others`.
 */
export function settingsOf({
  all,
}: {
  readonly all: readonly Pick<Setting<Versioned>, 'definition' | 'current'>[];
}): string {
  const file: { others?: Record<string, object> } = {};
  for (const { definition, current } of all) {
    const { name, backup } = definition;
    if (backup === undefined && current !== null) (file.others ??= {})[name] = { ...current, epoch: undefined };
    else if (backup) Object.assign(file, backup.members(current));
  }
  return JSON.stringify(file);
}
