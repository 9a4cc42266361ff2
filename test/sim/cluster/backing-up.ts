import { gzipSync } from 'node:zlib';
import { EncryptedTarget } from '../../../src/backup/encrypted-target.js';
import { ownerOf, type Owner } from '../../../src/backup/ownership.js';
import { BackupRun } from '../../../src/backup/write/backup-run.js';
import { parseKeep } from '../../../src/backup/write/retention.js';
import type { BackupOptions } from '../../../src/backup/plan.js';
import { PastState, type PastItem } from '../../../src/backup/restore/past-state.js';
import { planRestore } from '../../../src/backup/restore/restore-plan.js';
import { CairnError } from '../../../src/base/errors.js';
import { keyName, PLAIN, type KeyId } from '../../../src/base/key-id.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import type { Prng } from '../../../src/base/prng.js';
import { revisionToMs } from '../../../src/base/times.js';
import { createNodeJobs, type NodeJobs } from '../../../src/node/node-jobs.js';
import type { BackupTarget } from '../../../src/ports/backup-target.js';
import type { Restored, RestoredItem } from '../checkers/backups.js';
import { InvariantViolation } from '../checkers/invariant-violation.js';
import { checkRetention } from '../checkers/retention.js';
import { JobOwners } from '../checkers/job-owners.js';
import { INLINE_COMPRESSOR } from '../ports/inline-compressor.js';
import { MemoryTarget } from '../ports/memory-target.js';
import type { Scheduler } from '../ports/scheduler.js';
import type { SimMachine } from '../sim-machine.js';
import type { ClientHistory } from './client-history.js';
import type { FirstKey } from './encryption/key-files.js';
import type { Reached } from './reached.js';
import { BACKUP_TUNING, hasMerged, hasTwoWriters, KEEP, spansOf, type SharedTarget } from './shared-target.js';
import type { SimCluster } from './sim-cluster.js';

const CLIENT = 3000;
const LATEST_BEGIN_MS = 3000;
const LONGEST_BREAK_MS = 1500;
const LONGEST_TWIN_MS = 4000;
const LONGEST_CUT_OFF_MS = 4000;
const RETRY_MS = 50;
/** A new full backup is complete soon, and until then a node may say too much. */
const LISTEN_MS = 10;
/** A second consumer stays at its checkpoint for so long. */
const LAG_MS = 1500;
/** With the last one there is no second full backup unless changes were lost. */
const FULL_EVERY_MS = [300, 2500, 3_600_000];
/** Revisions that are restored from the files of each moment. */
const RESTORES = 3;

export interface BackingUpOptions {
  readonly cluster: SimCluster;
  readonly target: SharedTarget;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly history: ClientHistory;
  readonly reached: Reached;
  /** Nodes that encrypt must be told whether the backup is encrypted too. */
  readonly key?: FirstKey;
}

/** Somebody who has the cluster keep a backup, and restores it when all is over. */
export class BackingUp {
  readonly #options: BackingUpOptions;
  #isStopped = false;
  #running: Promise<void> = Promise.resolve();

  constructor(options: BackingUpOptions) {
    this.#options = options;
  }

  start(): void {
    this.#running = this.#run();
    this.#listen().catch((error: unknown) => this.#options.scheduler.fail(error));
    void this.#lagBehind();
  }

  /** The target works from now on. */
  heal(): void {
    this.#options.target.heal();
  }

  /** Resolves when the cluster keeps its backup for good. */
  async end(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Everything up to this revision can be restored. */
  get reach(): number {
    return this.#options.target.spans.at(-1)?.to ?? 0;
  }

  async #run(): Promise<void> {
    const { scheduler, prng, reached } = this.#options;
    const baseEveryMs = prng.pick(FULL_EVERY_MS);
    const hasBreaks = prng.chance(0.3);
    const hasTwins = prng.chance(0.3);
    await scheduler.sleep(prng.unit() * LATEST_BEGIN_MS);
    await this.#set('backup', baseEveryMs);
    if (hasTwins) void this.#runTwins(baseEveryMs);
    if (prng.chance(0.5)) void this.#cutOffOwners();
    while (hasBreaks && !this.#isStopped) {
      await scheduler.sleep(prng.unit() * LATEST_BEGIN_MS);
      await this.#set('', baseEveryMs);
      reached.count('breaks of a backup');
      await scheduler.sleep(prng.unit() * LONGEST_BREAK_MS);
      await this.#set('backup', baseEveryMs);
    }
  }

  /** Cuts the job owner off from the target now and then, so that the job is handed over. */
  async #cutOffOwners(): Promise<void> {
    const { cluster, target, scheduler, prng, reached } = this.#options;
    while (!this.#isStopped) {
      await scheduler.sleep(prng.unit() * LATEST_BEGIN_MS);
      const owner = cluster.hosts.find(({ running }) => running?.node.backups?.job.duty)?.running;
      target.cutOff = owner?.machine ?? null;
      await scheduler.sleep(prng.unit() * LONGEST_CUT_OFF_MS);
      target.cutOff = null;
      if (owner?.node.backups!.job.namedOwner) reached.count('backups with a named owner');
    }
  }

  /** Other nodes write too, as one does that has not heard that it leads no longer. */
  async #runTwins(baseEveryMs: number): Promise<void> {
    const { cluster, target, scheduler, prng } = this.#options;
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
          tuning: BACKUP_TUNING,
          logger: SILENT_LOGGER,
        });
        machine.events.arrive(() => {
          if (!machine.disk.isOff) run.run().catch((error: unknown) => scheduler.fail(error));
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

  /** Asks again until it is done. */
  async #set(address: string, baseEveryMs: number): Promise<void> {
    const named = this.#options.key === undefined ? {} : { key: keyName(this.#keyId) };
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
      if (machine.disk.isOff) return;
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

  /** Notes whenever a node says that more can be restored than the files have, and who owns the job. */
  async #listen(): Promise<void> {
    const { cluster, scheduler, history } = this.#options;
    const owners = new JobOwners();
    while (!this.#isStopped) {
      const { reach } = this;
      for (const { name, running } of cluster.hosts) {
        owners.see(name, running?.node.backups?.job.duty ?? null);
        const untilMs = running?.node.backups?.progress?.restorableUntilMs ?? 0;
        if (untilMs > revisionToMs(reach)) history.backupClaims.push({ untilMs, reach });
      }
      await scheduler.sleep(LISTEN_MS);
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
        pollIntervalMs: LAG_MS,
        maxHistoryMs: Infinity,
        minFreeBytes: 0,
      });
      await scheduler.sleep(LAG_MS);
      const problem = node && host.running?.node === node ? checkRetention(node, checkpoint) : null;
      if (problem !== null) scheduler.fail(new InvariantViolation('retention', `${host.name} ${problem}`));
      node?.consumers.drop('laggard');
    }
  }

  /** Restores some revisions, from the files of the end and of moments before. */
  async restore(): Promise<void> {
    const { cluster, target, scheduler, history, reached } = this.#options;
    for (const files of [...target.moments, target.files]) {
      const spans = spansOf(files);
      if (spans.length === 0) continue;
      reached.count('backups restored');
      if (typeof this.#options.key === 'object') reached.count('encrypted backups restored');
      if (spans.length > 1) reached.count('backups with a gap');
      for (let i = 0; i < RESTORES; i++) history.restored.push(await this.#restoreAt(files, this.#anyRevision(spans)));
    }
    const hasGoneOn = [...target.files.keys()].some((name) => name.includes('/whole-'));
    if (hasGoneOn) reached.count('interrupted bases that became whole');
    if (hasTwoWriters(target.files)) reached.count('backups of two writers');
    if (hasMerged(target.files)) reached.count('backups with merged changes');
    // Their history may be gone.
    for (const { at } of history.restored) {
      const range = { startKey: '', endKey: null, at, pageLimit: 100 };
      const started = history.beginScan(CLIENT, range);
      const outcome = await scheduler.run(cluster.client().scan(range));
      history.finishScan(started, outcome);
      if (outcome.kind === 'snapshot') reached.count('backups compared with the history of a node');
    }
  }

  /** Often one at which somebody read the whole cluster, or wrote something. */
  #anyRevision(spans: readonly { readonly from: number; readonly to: number }[]): number {
    const { prng, history } = this.#options;
    const { from, to } = prng.pick([...spans]);
    const isInside = (revision: number): boolean => from <= revision && revision <= to;
    const read = history.scans.map(({ at }) => at).filter(isInside);
    const written = history.operations.flatMap(({ outcome }) => ('revision' in outcome ? [outcome.revision] : []));
    const choices = [
      [from],
      [to],
      [from + Math.floor(prng.unit() * (to - from))],
      read,
      read,
      written.filter(isInside),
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
      for await (const item of state.unchanged()) items.push(...shown(item));
      for await (const item of state.lastChanges()) items.push(...shown(item));
    } catch (error) {
      throw new InvariantViolation('backup', `@${at} can not be restored: ${(error as Error).message}`);
    }
    return { at, items, returned: this.#options.history.point() };
  }
}

function shown({ key, revision, value }: PastItem): RestoredItem[] {
  if (value === null) return [];
  const text = JSON.parse(Buffer.from(value.bytes).toString()) as string;
  return [{ key: key.toString(), value: text, revision, expiresAtMs: value.expiresAt?.getTime() ?? 0 }];
}
