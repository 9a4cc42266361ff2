import { CairnError } from '../base/errors.js';
import type { Revision } from '../base/times.js';
import type { ClusterContext } from '../cluster/context.js';
import { RpcEndpoint } from '../cluster/leader-rpc.js';
import type { Setting } from '../cluster/settings.js';
import type { BackupTarget, Compressor } from '../ports/backup-target.js';
import type { Timer } from '../ports/clock.js';
import type { Executor } from '../ports/executor.js';
import type { Random } from '../ports/random.js';
import type { Consumer, Consumers } from '../watch/consumer.js';
import { BackupRun, type BackupProgress, type BackupRunOptions } from './write/backup-run.js';
import { claim } from './ownership.js';
import type { CopiedService } from './write/change-copier.js';
import type { BackupJobs } from './write/copy-job.js';
import { DEFAULT_KEEP, parseKeep } from './write/retention.js';
import { LeasedTarget, refuseCopy } from './write/leased-target.js';
import { TargetReach } from './write/target-reach.js';
import { planAt, type BackupPlan, type BackupOptions, type TargetSettings } from './plan.js';
import { BACKUP, type BackupResponse, type BackupRequest } from './requests.js';
import { isOurs, nextLease, type BackupWriters } from './write/writers.js';

export interface BackupsOptions extends ClusterContext, Pick<BackupRunOptions, 'settings' | 'clusterId' | 'tuning'> {
  readonly consumers: Consumers;
  readonly document: Setting<BackupPlan>;
  readonly writers: Setting<BackupWriters>;
  readonly service: CopiedService;
  readonly executor: Executor<BackupJobs>;
  /** Throws `configuration`. */
  readonly openTarget: (address: string, settings: TargetSettings) => BackupTarget;
  readonly compressor: Compressor;
}

export interface BackupStatus extends Omit<BackupOptions, 'settings' | 'version'> {
  readonly progress: BackupProgress | null;
  /** The node that keeps the backup. Null if it has an earlier version. */
  readonly node: string | null;
  /** The store that this node writes to. Null for a folder, and if it is not known. */
  readonly endpoint: string | null;
}

const POLL_INTERVAL_MS = 1000;
const ASK_MS = 10_000;
const AGAIN_MS = 30_000;

/** The backup of the cluster. The leader of the meta group keeps it up to date, so another node takes over. */
export class Backups {
  readonly #options: BackupsOptions;
  readonly #rpc: RpcEndpoint<BackupRequest, BackupResponse>;
  /** Of this process. */
  readonly #id: string;
  #run: { readonly epoch: number; readonly run: BackupRun; readonly target: LeasedTarget } | null = null;
  /** The last process that was said to write. */
  #heardWriter: string | null = null;
  #isAskingForWriter = false;
  /** Why the last run could not go on. It is tried again: the next start or leader may be able to. */
  #failure: { readonly epoch: number; readonly message: string; readonly atMs: number } | null = null;
  #knownEndpoint: { readonly epoch: number; readonly url: string | null } | null = null;
  readonly consumer: Consumer;
  readonly #reach: TargetReach;
  /** Infinity while this node looks for a better owner. */
  #nextHandOverMs = -Infinity;
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(options: BackupsOptions) {
    this.#options = options;
    this.#rpc = new RpcEndpoint(options, BACKUP, ASK_MS, (request) => this.handle(request));
    this.#id = randomId(options.random);
    this.#reach = new TargetReach(options);
    this.consumer = options.consumers.add({
      name: 'backup',
      isOn: () => this.#isOn,
      fetchCheckpoint: () => this.#copiedUpTo(),
      pollIntervalMs: options.tuning.historyPollMs,
      maxHistoryMs: options.tuning.historyMs,
      minFreeBytes: options.tuning.minFreeBytes,
    });
  }

  start(): void {
    this.#look();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#run?.run.stop();
  }

  get plan(): BackupPlan | null {
    return this.#options.document.current;
  }

  get #isOn(): boolean {
    return this.plan !== null && this.plan.address !== '';
  }

  /** Of the backup that this node keeps; null if another one does. */
  get progress(): BackupProgress | null {
    // For a moment it is still the run of the plan before.
    return this.#run !== null && this.#run.epoch === this.plan?.epoch ? this.#run.run.progress : null;
  }

  /** Resolves when the target was reached and the plan is stored. `address` '' ends the backup. */
  async set(options: BackupOptions): Promise<void> {
    const plan = planAt(this.#options.features, options);
    await this.#options.document.submit(this.#rpc, (epoch): BackupRequest => ({ kind: 'set', epoch, plan }));
  }

  async status(): Promise<BackupStatus | null> {
    const plan = await this.#options.document.read();
    if (plan === null || plan.address === '') return null;
    const { address, keep, baseEveryMs } = plan;
    const {
      progress,
      node = null,
      endpoint = plan.settings.endpoint ?? null,
    } = await this.#rpc.callLeader({ kind: 'progress' });
    return { address, keep, baseEveryMs, progress, node, endpoint };
  }

  async #copiedUpTo(): Promise<Revision | null> {
    const { writer, copiedUpTo } = await this.#rpc.callLeader({ kind: 'progress' });
    this.#heardWriter = writer ?? this.#heardWriter;
    return copiedUpTo ?? null;
  }

  /** A node that has heard of the last writer can take over from it without waiting (`LeasedTarget.take`). */
  async #askForNewWriter(): Promise<void> {
    const last = this.#options.writers.current?.leases.at(-1)?.writer ?? this.#id;
    if (!this.#isOn || this.#isAskingForWriter || last === this.#id || last === this.#heardWriter) return;
    this.#isAskingForWriter = true;
    try {
      await this.#copiedUpTo();
    } catch (error) {
      // The next look asks again.
      if (!(error instanceof CairnError)) throw error;
    }
    this.#isAskingForWriter = false;
  }

  /** Answers another node, or this one. */
  async handle(request: BackupRequest): Promise<BackupResponse> {
    if (request.kind === 'progress') {
      const { nodeId, host, document } = this.#options;
      if (!host.meta.isServing) throw host.notServing(host.meta);
      return {
        epoch: document.current?.epoch ?? 0,
        progress: this.#shownProgress(),
        copiedUpTo: this.#run?.run.neededFrom ?? null,
        writer: this.#run?.target.isHeld === true ? this.#id : null,
        node: nodeId,
        endpoint: this.#endpoint(),
      };
    }
    const { plan } = request;
    if (request.kind === 'find') {
      await this.#reach.find(plan, request.id);
      return { epoch: 0, progress: null };
    }
    const target = plan.address === '' ? null : this.#open(plan);
    const { id, epoch } = await this.#withId(request.epoch);
    if (target !== null) {
      // Whoever begins a backup should hear at once that its target can't be used.
      try {
        await claim(target, { clusterId: this.#options.clusterId, id });
        await refuseCopy(target, (lease) => isOurs(this.#options.writers, lease));
      } catch (error) {
        throw this.#reach.asRefusal(error);
      }
      await this.#reach.mustBeFoundByOthers(plan, id);
    }
    const wanted = { ...plan, id, address: target?.address ?? '' };
    const next = await this.#options.document.compareAndSwap(epoch, () => wanted);
    return { epoch: next!.epoch, progress: null };
  }

  /** The id is stored before it is written to a target, so that the target stays that of this cluster. */
  async #withId(epoch: number): Promise<BackupPlan> {
    const first = {
      id: randomId(this.#options.random),
      address: '',
      settings: {},
      keep: DEFAULT_KEEP,
      baseEveryMs: 1,
    };
    return (await this.#options.document.compareAndSwap(epoch, (current) => (current === null ? first : null)))!;
  }

  /** Throws `backup_refused`. */
  #open(plan: Pick<BackupPlan, 'address' | 'settings' | 'version'>): BackupTarget {
    try {
      return this.#reach.open(plan);
    } catch (error) {
      throw this.#reach.asRefusal(error);
    }
  }

  /** The plan may leave it to the environment of each node. */
  #endpoint(): string | null {
    const { plan } = this;
    if (plan === null || !plan.address.startsWith('s3://')) return null;
    if (this.#knownEndpoint?.epoch === plan.epoch) return this.#knownEndpoint.url;
    try {
      this.#knownEndpoint = { epoch: plan.epoch, url: this.#reach.open(plan).endpoint ?? null };
      return this.#knownEndpoint.url;
    } catch (error) {
      // The progress says what is wrong.
      if (error instanceof CairnError) return null;
      throw error;
    }
  }

  #shownProgress(): BackupProgress {
    const nothing = { state: 'starting', restorableUntilMs: null, copiedKeys: 0, trouble: null } as const;
    if (this.#failure !== null && this.#failure.epoch === this.plan?.epoch)
      return { ...nothing, state: 'trouble', trouble: this.#failure.message };
    return this.progress ?? nothing;
  }

  /** Begins and ends the run of this node, and tells it of new settings. */
  #look(): void {
    if (this.#isClosed) return;
    const { host, clock } = this.#options;
    const { plan } = this;
    void this.#askForNewWriter();
    const wanted = host.meta.isServing && this.#isOn ? plan!.epoch : 0;
    if (this.#run !== null && this.#run.epoch !== wanted) {
      this.#run.run.stop();
      this.#run = null;
    }
    const waitsUntilMs = this.#failure?.epoch === wanted ? this.#failure.atMs + AGAIN_MS : -Infinity;
    if (this.#run === null && wanted > 0 && clock.monotonicMs() >= waitsUntilMs) this.#begin(plan!);
    if (wanted > 0 && this.#shownProgress().state === 'trouble') void this.#considerHandOver(plan!);
    this.#timer = clock.setTimer(POLL_INTERVAL_MS, () => this.#look());
  }

  async #considerHandOver(plan: BackupPlan): Promise<void> {
    const { clock, tuning } = this.#options;
    if (clock.monotonicMs() < this.#nextHandOverMs) return;
    this.#nextHandOverMs = Infinity;
    await this.#reach.handOverIfCutOff(plan, plan.id);
    this.#nextHandOverMs = clock.monotonicMs() + tuning.againMs;
  }

  #begin(plan: BackupPlan): void {
    const { id, epoch, address, keep, baseEveryMs } = plan;
    const { logger, clock, writers, tuning } = this.#options;
    this.#failure = null;
    const failed = (error: unknown): void => {
      if (!(error instanceof CairnError)) throw error;
      this.#failure = { epoch, message: error.message, atMs: clock.monotonicMs() };
      this.#run = null;
      logger.error({ reason: error.message, place: address }, 'the backup can not go on');
    };
    try {
      const opened = this.#open(plan);
      const target = new LeasedTarget({
        target: opened,
        writer: this.#id,
        isOurs: (lease) => isOurs(writers, lease),
        next: (before) => nextLease(writers, this.#id, opened.address, before),
        heard: () => this.#heardWriter,
        clock,
        tuning,
      });
      const run = new BackupRun({
        ...this.#options,
        id,
        target,
        lease: target,
        keep: parseKeep(keep)!,
        baseEveryMs,
        consumer: this.consumer,
        hasRoom: () => this.consumer.hasRoom,
      });
      this.#run = { epoch, run, target };
      run.run().catch((error: unknown) => {
        // An earlier run may end when the next one has begun.
        if (this.#run?.run === run) failed(error);
      });
    } catch (error) {
      failed(error);
    }
  }
}

function randomId(random: Random): string {
  const bytes = new Uint8Array(12);
  random.fill(bytes);
  return Buffer.from(bytes).toString('hex');
}
