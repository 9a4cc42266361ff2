// Puts the parts of mirroring together on one node, and starts and stops them as the role changes. A
// source that nobody follows runs none of them.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import type { MirrorStateName, MirrorStatusJson } from '../../base/mirror-json.ts';
import { NO_BACKUP, type PromotionJson } from '../../base/promotion-json.ts';
import { every, everyWhenIdle } from '../../replication/cluster/jobs.ts';
import type { Timer } from '../../ports/clock.ts';
import { BACKUP_PLAN } from '../backup/plan.ts';
import { Contact } from './contact.ts';
import { CopiedSettings, PLAIN_COPY } from './copied-settings.ts';
import { SourceReplicator } from './source-replicator.ts';
import { noSource } from './forwarding.ts';
import { SourceLink, type MirrorFrom } from './link.ts';
import { MirrorService } from './mirror-service.ts';
import { Partitions } from './partitions.ts';
import { PrefixChanger } from './prefix-changer.ts';
import type { Role } from './role.ts';
import { Staleness } from './staleness.ts';
import { Source } from './source.ts';
import { LivenessCheck } from './standby/liveness-check.ts';
import { RecordStore } from './standby/record-store.ts';
import { SourceCheck } from './standby/source-check.ts';
import { isSealing } from './standby/stages.ts';
import { Switchover } from './standby/switchover.ts';
import { TaskRunner, type Task } from './standby/task-runner.ts';
import { type MirrorState, servedPrefixes } from './state.ts';
import { UNRELATED } from './succession.ts';
import type { MirrorContext, MirrorOptions } from './context.ts';

/** How soon a new leader of the meta group begins to follow. */
const TICK_MS = 200;
const REFRESH_MS = 250;

export class Mirror {
  readonly role: Role;
  readonly service: MirrorService;
  readonly source: Source;
  readonly partitions: Partitions;
  readonly link: SourceLink | null;
  readonly #context: MirrorContext;
  readonly #contact: Contact;
  readonly #switchover: Switchover;
  readonly #sourceCheck: SourceCheck;
  readonly #prefixChanger: PrefixChanger;
  readonly #sourceSearch: TaskRunner;
  #hasLoggedPlainCopy = false;
  #replicator: { readonly term: number; readonly running: SourceReplicator } | null = null;
  #timers: readonly Timer[] = [];
  #isRunning = false;

  /** Throws `configuration` if `mirrorFrom` does not fit what the cluster has stored. */
  constructor(options: MirrorOptions) {
    const { role, mirrorFrom, mirrorView, clock, nodeId, access } = options;
    if (mirrorFrom !== undefined && role.isStored) mustFit(mirrorFrom, role.state, options.dataDir);
    const staleness = new Staleness(clock);
    const link =
      mirrorFrom === undefined ? null : new SourceLink(mirrorFrom, clock, nodeId, () => role.state.sourceMembers);
    const partitions = new Partitions(options);
    const idempotencyRecords = new RecordStore(options);
    const context = {
      ...options,
      link,
      partitions,
      idempotencyRecords,
      staleness,
      copied: new CopiedSettings(options),
    };
    this.#context = context;
    this.role = role;
    this.link = link;
    this.partitions = partitions;
    this.#contact = new Contact(context, () => this.#replicatorHere());
    const liveness = new LivenessCheck(context, () => !role.isSource || this.#sourceCheck.writeRefusal() !== null);
    this.#switchover = new Switchover(context, liveness, () => this.#replicator?.running.sendHeartbeat());
    role.jobHold = this.#sourceCheck = new SourceCheck(context, liveness);
    options.standbys.onChanged = () => this.#sourceCheck.reconcile(this.#isRunning);
    const restartReplicator = (): void => {
      this.#stopReplicator();
      this.#reconcileReplicator();
    };
    this.#prefixChanger = new PrefixChanger(context, restartReplicator);
    this.#sourceSearch = new TaskRunner(options, () => searchForOwnSource(role, link));
    this.source = new Source(context, this.#switchover.fences);
    this.service = new MirrorService(context);
    mirrorView.askSource = () => this.#contact.readTimestamp();
    access.known.sourceNowMs = () => staleness.sourceNowMs(role.state);
    let hadWatermark = role.state.mark !== null;
    role.onChanged = () => {
      this.#reconcile();
      // A mirror becomes ready with its first watermark. From then on, tokens must expire by the source's clock.
      if (hadWatermark !== (role.state.mark !== null)) access.known.tick();
      hadWatermark = role.state.mark !== null;
    };
    this.#reconcile();
  }

  start(): void {
    this.#isRunning = true;
    this.role.start();
    this.#reconcile();
  }

  close(): void {
    this.#isRunning = false;
    this.role.close();
    this.#reconcile();
    this.link?.close();
  }

  status(): MirrorStatusJson {
    const { host, mirrorFrom, standbys, staleness } = this.#context;
    const { isStandby, mark, divergence, unfenced } = this.role.state;
    const warnings = this.#warnings();
    const notes = { ...(unfenced && { unfencedSource: true }), ...(warnings.length > 0 && { warnings }) };
    if (!this.role.isMirror) return { role: 'source', revision: host.now(), standbys: standbys.status(), ...notes };
    const error = divergence ?? this.#contact.error;
    return {
      role: isStandby ? 'standby' : 'edge',
      state: this.#stateName(),
      revision: mark?.revision ?? 0,
      ...(mark !== null && { stalenessMs: staleness.ms }),
      ...(isStandby ? mirrorFrom && { name: mirrorFrom.standby } : { prefixes: servedPrefixes(this.role.state) }),
      ...(error !== null && { error }),
      ...notes,
    };
  }

  /** Makes this standby the source. Rejects with `mirror_refused` if nothing was changed. */
  async promote({ force }: { readonly force: boolean }): Promise<PromotionJson> {
    const promotion = await this.#switchover.promote(force);
    return { ...promotion, ...(this.lacksBackup && { lacksBackup: true }) };
  }

  /** The former source had a backup, and nobody has started or stopped a backup here since the promotion. */
  get lacksBackup(): boolean {
    const { promotion } = this.role.state;
    const plan = this.#context.settings.current(BACKUP_PLAN);
    if (promotion?.stage !== 'done' || promotion.backupEpoch === undefined) return false;
    return plan === null || (plan.address === '' && plan.epoch === promotion.backupEpoch);
  }

  /** Releases the retention hold of a standby. Rejects with `name_not_found`. */
  forgetStandby(name: string): Promise<void> {
    return this.#context.standbys.forget(name);
  }

  /** Stops trying to fence the source that a forced promotion has replaced. Rejects with `name_not_found`. */
  forgetFormerSource(): Promise<void> {
    return this.#switchover.forgetFormerSources();
  }

  #warnings(): string[] {
    const plainCopy = this.#isPlainCopy ? PLAIN_COPY : null;
    const warnings = [
      this.#sourceCheck.replacement,
      this.#prefixChanger.warning,
      plainCopy,
      this.lacksBackup ? NO_BACKUP : null,
      this.#growthWarning,
      this.#versionWarning,
    ];
    return warnings.filter((text) => text !== null);
  }

  get #growthWarning(): string | null {
    const { host, membership, identity } = this.#context;
    const usable = host.groups.length * identity.replicationFactor;
    const active = membership.map?.nodes.filter(({ state }) => state === 'active').length ?? 0;
    if (!this.role.isMirror || active <= usable) return null;
    return (
      `only ${usable} of the ${active} nodes can store keys, because this mirror has too few partitions and cannot ` +
      'split. To grow, replace it by a new mirror with --partitions 64'
    );
  }

  get #versionWarning(): string | null {
    const { isStandby, sourceVersion = 0 } = this.role.state;
    const own = this.#context.copied.clusterVersionHere ?? sourceVersion;
    if (!this.role.isMirror || !isStandby || own >= sourceVersion) return null;
    return (
      `this standby has cluster version ${own}, and its source has ${sourceVersion}, so calls that need the higher ` +
      "version fail after a promotion. Start its nodes with the source's release, then run `cairn cluster upgrade` here"
    );
  }

  get #isPlainCopy(): boolean {
    return this.role.isMirror && this.role.state.isSourceEncrypted === true && !this.#context.copied.hasKeyChoice;
  }

  #stateName(): MirrorStateName {
    const { divergence, copy, mark } = this.role.state;
    if (divergence !== null) return 'diverged';
    if (this.#contact.error !== null) return 'offline';
    return copy !== null || mark === null ? 'copying' : 'following';
  }

  #replicatorHere(): SourceReplicator | string {
    this.#reconcileReplicator();
    if (this.#replicator !== null) return this.#replicator.running;
    if (this.role.state.divergence !== null) return this.role.state.divergence;
    if (this.role.isSource) return 'this cluster has just been promoted from a standby to the source';
    if (this.link === null) return noSource().message;
    throw new CairnError('not_ready', 'this cluster is switching its role between mirror and source; retry');
  }

  #reconcile(): void {
    const { clock, mirrorView, watches, staleness, logger } = this.#context;
    const { mark, divergence } = this.role.state;
    staleness.setWatermark(mirrorView.position.isOn ? mark : null, divergence !== null);
    this.#reconcileReplicator();
    this.#switchover.reconcile(this.#isRunning);
    this.#sourceCheck.reconcile(this.#isRunning);
    this.#sourceSearch.reconcile(this.#isRunning);
    this.#prefixChanger.reconcile(this.#isRunning);
    if (this.#isPlainCopy && !this.#hasLoggedPlainCopy) logger.warn({}, PLAIN_COPY);
    this.#hasLoggedPlainCopy = this.#isPlainCopy;
    const isTicking = this.#isRunning && this.role.isMirror;
    if (isTicking === this.#timers.length > 0) return;
    for (const timer of this.#timers) timer.cancel();
    const tick = (): void => {
      this.#reconcileReplicator();
      const tooStale = this.service.stalenessRefusal();
      if (tooStale !== null) watches.endAll(tooStale);
    };
    const refresh = (): Promise<void> => this.#contact.refresh();
    this.#timers = isTicking ? [every(clock, TICK_MS, tick), everyWhenIdle(this.#context, REFRESH_MS, refresh)] : [];
  }

  #stopReplicator(): void {
    this.#replicator?.running.stop();
    this.#replicator = null;
  }

  #reconcileReplicator(): void {
    const { meta } = this.#context.host;
    const { role, link } = this;
    const { epoch, divergence, fence, mark, promotion } = role.state;
    const isSwitching = (fence !== undefined && mark === null) || isSealing(promotion);
    const isWanted =
      this.#isRunning && role.isMirror && epoch > 0 && divergence === null && !isSwitching && meta.isServing;
    if (!isWanted || this.#replicator?.term !== meta.raft.term) this.#stopReplicator();
    if (!isWanted || link === null || this.#replicator !== null) return;
    this.#replicator = { term: meta.raft.term, running: new SourceReplicator(this.#context, link) };
  }
}

function mustFit({ standby }: MirrorFrom, state: MirrorState, dataDir: string): void {
  const wrong = (text: string): CairnError => new CairnError('configuration', `${dataDir} ${text}`);
  if (standby === '' && state.role === 'source') {
    throw wrong('belongs to a cluster that is not a mirror. An edge needs an empty --data-dir');
  }
  if (standby === '' && state.isStandby) throw wrong('belongs to a standby: start it with --standby');
  if (standby !== '' && !state.isStandby) throw wrong("belongs to an edge, which can't become a standby");
}

const SOURCE_SEARCH_MS = 5000;

/**
 * A mirror diverges if `--mirror-from` leads to an unrelated cluster, but its data is still a copy of its own source.
 * This task keeps looking for that source, so that correcting the address is enough. When the task finds the source,
 * the replicator resumes with its usual checks.
 *
 * Returns null unless the mirror has connected to an unrelated cluster.
 */
function searchForOwnSource(role: Role, link: SourceLink | null): Task | null {
  const { divergence, history } = role.state;
  if (link === null || divergence?.startsWith(UNRELATED) !== true) return null;
  const run = async (): Promise<void> => {
    // The standby name is omitted, so that no cluster registers this mirror as its standby.
    const calls = link.callEach({ standby: '', beat: {} }, SOURCE_SEARCH_MS);
    const answers = await Promise.all(calls.map(({ answer }) => answer.catch(errorOrThrow)));
    const pulses = answers.flatMap((answer) => (answer instanceof CairnError ? [] : (answer.pulse ?? [])));
    const areRelated = pulses.every(
      ({ historyId, ancestors }) => historyId === history!.id || ancestors?.some(({ id }) => id === history!.id),
    );
    if (pulses.length === 0 || !areRelated) return;
    await role.setting.change((state) => (state?.divergence === divergence ? { ...state, divergence: null } : null));
  };
  return { name: 'search', intervalMs: SOURCE_SEARCH_MS, run };
}
