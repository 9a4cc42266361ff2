import { gzipSync } from 'node:zlib';
import { createNodeJobs } from '../node-jobs.ts';
import { EncryptedTarget } from '../../src/streams/backup/encrypted-target.ts';
import { ownerOf, type Owner } from '../../src/streams/backup/ownership.ts';
import { BackupRun } from '../../src/streams/backup/write/backup-run.ts';
import { parseKeep } from '../../src/streams/backup/write/retention.ts';
import type { BackupOptions } from '../../src/streams/backup/plan.ts';
import type { PastItem } from '../../src/streams/backup/format/file-reader.ts';
import { PastState } from '../../src/streams/backup/restore/past-state.ts';
import { planRestore } from '../../src/streams/backup/restore/restore-plan.ts';
import { CairnError } from '../../src/base/errors.ts';
import { keyIdText, PLAIN, type KeyId } from '../../src/base/key-id.ts';
import { SILENT_LOGGER } from '../../src/base/logger.ts';
import type { Prng } from '../prng.ts';
import { revisionToMs } from '../../src/base/times.ts';
import type { NodeJobs } from '../../src/server/node/node-jobs.ts';
import type { BackupTarget } from '../../src/ports/backup-target.ts';
import type { BackupClaim, Restored, RestoredItem } from '../checkers/backups.ts';
import { InvariantViolation } from '../checkers/invariant-violation.ts';
import { storedText } from '../checkers/operation.ts';
import { checkRetention } from '../checkers/retention.ts';
import { JobOwners } from '../checkers/job-owners.ts';
import { INLINE_COMPRESSOR } from '../ports/inline-compressor.ts';
import { MemoryTarget } from '../ports/memory-target.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import type { SimMachine } from '../sim-machine.ts';
import type { FirstKey } from './encryption/key-files.ts';
import type { Oracle } from './features/oracle.ts';
import { stretched } from './features/stretched.ts';
import { BACKUP_TUNING, hasMerged, hasTwoWriters, KEEP, SharedTarget, spansOf } from './shared-target.ts';
import type { SimCluster } from './sim-cluster.ts';

const LATEST_BEGIN_MS = 3000;
const LONGEST_BREAK_MS = 1500;
const LONGEST_TWIN_MS = 4000;
const LONGEST_CUT_OFF_MS = 4000;
const RETRY_MS = 50;
/** Polls are frequent, because a wrong claim of a node shows only until the next full backup completes. */
const LISTEN_MS = 10;
/** How long a second consumer of changes stays at its checkpoint. */
const LAG_MS = 1500;
/** With the longest interval, there is no second full backup unless changes were lost. */
const FULL_EVERY_MS = [300, 2500, 3_600_000];
/** The number of revisions that are restored from each saved state of the target. */
const RESTORES = 3;

export interface BackingUpOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly oracle: Oracle;
  /** As in `AttachOptions`. */
  readonly slowness: number;
  /** Whether other nodes (twins) may write the backup at the same time as the job owner. */
  readonly mayHaveTwins: boolean;
  /** Nodes that encrypt must be told whether the backup is encrypted too. */
  readonly key?: FirstKey;
}

/** An operator who starts a continuous backup, and restores it at the end of the run. */
export class BackingUp {
  readonly #options: BackingUpOptions;
  readonly #target: SharedTarget;
  readonly #claims: BackupClaim[] = [];
  #owners = new JobOwners();
  #isStopped = false;
  #running: Promise<void> = Promise.resolve();

  constructor(options: BackingUpOptions) {
    this.#options = options;
    const { cluster, scheduler, prng, slowness } = options;
    this.#target = new SharedTarget({ scheduler, prng: prng.fork(), reached: cluster.reached });
    cluster.backups = (machine) => this.#target.of(machine);
    cluster.backupTuning = stretched(BACKUP_TUNING, slowness);
  }

  start(): void {
    this.#running = this.#run();
    this.#listen().catch((error: unknown) => this.#options.scheduler.fail(error));
    void this.#lagBehind();
  }

  /** After a rewind, the terms and epochs of the lost branch are used again, with other owners. */
  rewinding(): void {
    this.#owners = new JobOwners();
  }

  /** The target works from now on. */
  heal(): void {
    this.#target.heal();
  }

  /** Resolves when the backup is running, and the operator will not change it again. */
  async end(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Everything up to this revision can be restored. */
  get reach(): number {
    return this.#target.spans.at(-1)?.to ?? 0;
  }

  /** Why the job owner makes no progress, or null. */
  get trouble(): string | null {
    return (
      this.#options.cluster.hosts.map(({ running }) => running?.node.backups?.progress?.trouble).find(Boolean) ?? null
    );
  }

  async #run(): Promise<void> {
    const { cluster, scheduler, prng, slowness, mayHaveTwins } = this.#options;
    const baseEveryMs = prng.pick(FULL_EVERY_MS) * slowness;
    const hasBreaks = prng.chance(0.3);
    const hasTwins = prng.chance(0.3) && mayHaveTwins;
    await scheduler.sleep(prng.unit() * LATEST_BEGIN_MS);
    await this.#set('backup', baseEveryMs);
    if (hasTwins) void this.#runTwins(baseEveryMs);
    if (prng.chance(0.5)) void this.#cutOffOwners();
    while (hasBreaks && !this.#isStopped) {
      await scheduler.sleep(prng.unit() * LATEST_BEGIN_MS * slowness);
      await this.#set('', baseEveryMs);
      cluster.reached.count('breaks of a backup');
      await scheduler.sleep(prng.unit() * LONGEST_BREAK_MS);
      await this.#set('backup', baseEveryMs);
    }
  }

  /** Cuts the job owner off from the target now and then, so that the job is handed over. */
  async #cutOffOwners(): Promise<void> {
    const { cluster, scheduler, prng } = this.#options;
    const target = this.#target;
    while (!this.#isStopped) {
      await scheduler.sleep(prng.unit() * LATEST_BEGIN_MS);
      const owner = cluster.hosts.find(({ running }) => running?.node.backups?.job.assignment)?.running;
      target.cutOff = owner?.machine ?? null;
      await scheduler.sleep(prng.unit() * LONGEST_CUT_OFF_MS);
      target.cutOff = null;
      if (owner?.node.backups!.job.namedOwner) cluster.reached.count('backups with a named owner');
    }
  }

  /** Lets other nodes write the backup too, like a former owner that does not know that it was replaced. */
  async #runTwins(baseEveryMs: number): Promise<void> {
    const { cluster, scheduler, prng } = this.#options;
    const target = this.#target;
    while (!this.#isStopped) {
      const { running } = prng.pick([...cluster.hosts]);
      const plan = running?.node.backups?.plan ?? null;
      if (running !== null && plan !== null) {
        const { machine, node } = running;
        const owner = { clusterId: node.identity.clusterId, id: plan.id, keyId: this.#keyId };
        const run = new BackupRun({
          ...target.of(machine),
          target: this.#withKey(target.of(machine).openTarget('', {}), owner, machine),
          ...owner,
          lease: null,
          consumer: node.backups!.consumer,
          keep: parseKeep(KEEP)!,
          baseEveryMs,
          settings: () => ({ text: '{}', revision: node.host.now() }),
          executor: machine.executor<NodeJobs>(createNodeJobs(machine.disk.blocking, gzipSync, machine.nonces)),
          service: {
            openTables: () => node.localService.openTables(),
            openScan: (options) => node.localService.openScan(options),
          },
          clock: machine.clock,
          tuning: cluster.backupTuning,
          logger: SILENT_LOGGER,
        });
        running.onClosing.push(() => run.stop());
        machine.events.arrive(() => {
          if (!running.hasEnded) run.run().catch((error: unknown) => scheduler.fail(error));
        });
        await scheduler.sleep(prng.unit() * LONGEST_TWIN_MS);
        run.stop();
      }
      await scheduler.sleep(RETRY_MS);
    }
  }

  get #keyId(): KeyId {
    const { key = 'plain' } = this.#options;
    return key === 'plain' ? PLAIN : key.id;
  }

  #withKey(target: BackupTarget, owner: Owner, { random, clock }: SimMachine): BackupTarget {
    const { key = 'plain' } = this.#options;
    return key === 'plain' ? target : new EncryptedTarget(target, { owner, key, random, clock });
  }

  /** Retries until the cluster has accepted the setting. */
  async #set(address: string, baseEveryMs: number): Promise<void> {
    const named = this.#options.key === undefined ? {} : { key: keyIdText(this.#keyId) };
    while (!(await this.#ask({ address, settings: {}, keep: KEEP, baseEveryMs, ...named }))) {
      await this.#options.scheduler.sleep(RETRY_MS);
    }
  }

  /** Waits until the node has answered or ended, so that no earlier request takes effect later. */
  async #ask(plan: BackupOptions): Promise<boolean> {
    const { cluster, scheduler, prng } = this.#options;
    const host = prng.pick([...cluster.hosts]);
    const { running } = host;
    if (running === null) return false;
    const { machine, node } = running;
    let answer: boolean | null = null;
    machine.events.arrive(() => {
      if (running.hasEnded) return;
      node.backups!.set(plan).then(
        () => (answer = true),
        (error: unknown) => {
          if (!(error instanceof CairnError)) scheduler.fail(error);
          answer = false;
        },
      );
    });
    while (answer === null && host.running === running) await scheduler.sleep(RETRY_MS);
    return answer === true;
  }

  /** Records the job owner, and each case in which a node reports more as restorable than the files contain. */
  async #listen(): Promise<void> {
    const { cluster, scheduler, slowness } = this.#options;
    while (!this.#isStopped) {
      const { reach } = this;
      for (const { name, running } of cluster.hosts) {
        this.#owners.see(name, running?.node.backups?.job.assignment ?? null);
        const untilMs = running?.node.backups?.progress?.restorableUntilMs ?? 0;
        if (untilMs > revisionToMs(reach)) this.#claims.push({ untilMs, reach });
      }
      await scheduler.sleep(LISTEN_MS * slowness);
    }
  }

  /** On one node after the other, a second consumer lags behind the backup and is then dropped. */
  async #lagBehind(): Promise<void> {
    const { cluster, scheduler } = this.#options;
    for (let turn = 0; !this.#isStopped; turn++) {
      const host = cluster.hosts[turn % cluster.hosts.length]!;
      const node = host.running?.node;
      const checkpoint = node?.host.now() ?? 0;
      node?.consumers.add({
        name: 'laggard',
        isOn: () => true,
        fetchCheckpoint: () => Promise.resolve(checkpoint),
        historyPollMs: LAG_MS,
        historyMs: Infinity,
        minReserves: 0,
      });
      await scheduler.sleep(LAG_MS);
      const problem = node && host.running?.node === node ? checkRetention(node, checkpoint) : null;
      if (problem !== null) scheduler.fail(new InvariantViolation('retention', `${host.name} ${problem}`));
      node?.consumers.drop('laggard');
    }
  }

  /** Restores and checks some revisions, from the final files and from earlier states of the target. */
  async check(): Promise<void> {
    const { reached } = this.#options.cluster;
    const target = this.#target;
    const restored: Restored[] = [];
    for (const files of [...target.moments, target.files]) {
      const spans = spansOf(files);
      if (spans.length === 0) continue;
      reached.count('backups restored');
      if (typeof this.#options.key === 'object') reached.count('encrypted backups restored');
      if (spans.length > 1) reached.count('backups with a gap');
      for (let i = 0; i < RESTORES; i++) restored.push(await this.#restoreAt(files, this.#anyRevision(spans)));
    }
    if (this.reach > 0) restored.push(await this.#restoreAt(target.files, this.reach));
    const hasGoneOn = [...target.files.keys()].some((name) => name.includes('/whole-'));
    if (hasGoneOn) reached.count('interrupted bases that became whole');
    if (hasTwoWriters(target.files)) reached.count('backups of two writers');
    if (hasMerged(target.files)) reached.count('backups with merged changes');
    await this.#options.oracle.checkBackup(restored, this.#claims);
  }

  /** Often picks a revision at which a client scanned the whole cluster or wrote a key. */
  #anyRevision(spans: readonly { readonly from: number; readonly to: number }[]): number {
    const { prng, oracle } = this.#options;
    const { from, to } = prng.pick([...spans]);
    const isInside = (revision: number): boolean => from <= revision && revision <= to;
    const read = oracle.scannedRevisions().filter(isInside);
    const choices = [
      [from],
      [to],
      [from + Math.floor(prng.unit() * (to - from))],
      read,
      read,
      oracle.writtenRevisions().filter(isInside),
    ];
    return prng.pick(prng.pick(choices.filter(({ length }) => length > 0)));
  }

  async #restoreAt(files: ReadonlyMap<string, Uint8Array>, at: number): Promise<Restored> {
    const stored = new MemoryTarget({ files: new Map(files) });
    const target = this.#withKey(stored, await ownerOf(stored), this.#options.cluster.hosts[0]!.machine);
    const options = { target, compressor: INLINE_COMPRESSOR };
    const items: RestoredItem[] = [];
    const range = { startKey: Buffer.from(this.#options.cluster.rangeStart('')), endKey: null };
    try {
      const state = await PastState.open(await planRestore(target, at), options, range);
      for await (const page of state.unchanged()) items.push(...page.flatMap(shown));
      for await (const page of state.lastChanges()) items.push(...page.flatMap(shown));
    } catch (error) {
      throw new InvariantViolation('backup', `@${at} can not be restored: ${(error as Error).message}`);
    }
    return { at, items, returned: this.#options.oracle.point() };
  }
}

function shown({ key, revision, value }: PastItem): RestoredItem[] {
  if (value === null) return [];
  const text = storedText(value.bytes);
  return [
    { key: key.toString(), value: text, revision, expiresAtMs: value.expiresAt?.getTime() ?? 0, etcd: value.etcd },
  ];
}
