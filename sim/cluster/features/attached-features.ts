// Encryption, a backup and feeds work on any cluster, whatever its clients do. Every kind of run
// attaches them with this class, before the nodes start. It then calls `start`, `inflict`, `heal`,
// `settle` and `finish`, in this order.

import type { MasterKey } from '../../../src/encoding/codec/encryption-keys.ts';
import type { Prng } from '../../prng.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import { BackingUp } from '../backing-up.ts';
import { drawKeyFaults, Encrypting, type KeyFault } from '../encryption/encrypting.ts';
import { Feeding } from '../feeds/feeding.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { diceOf, type Features } from './features.ts';
import type { Oracle } from './oracle.ts';

/** The share of encrypted backups, among clusters with encryption at rest. */
const ENCRYPTED_BACKUP_SHARE = 0.7;
/** The maximum lag of a backup, before it is multiplied by the slowness. */
const BACKED_UP_MS = 10_000;
const FED_MS = 40_000;

export interface AttachOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly oracle: Oracle;
  readonly features: Features;
  readonly seed: number;
  /** Stretches the times of jobs and operators, for a run that is longer or has slower links than an ordinary one. */
  readonly slowness: number;
}

export class AttachedFeatures {
  readonly #options: AttachOptions;
  readonly #keyDice: Prng;
  readonly #encrypting: Encrypting | null;
  readonly #backingUp: BackingUp | null;
  readonly #feeding: Feeding | null;
  #isRewound = false;

  constructor(options: AttachOptions) {
    this.#options = options;
    const { features, seed } = options;
    const keyDice = (this.#keyDice = diceOf('encryption', seed).fork());
    const encryptsBackup = features.backups && keyDice.chance(ENCRYPTED_BACKUP_SHARE);
    this.#encrypting = features.encryption
      ? new Encrypting({ ...options, prng: keyDice.fork(), encryptsBackup })
      : null;
    const key = this.#encrypting && { key: this.#encrypting.files.backupKey ?? ('plain' as const) };
    // A twin (a second backup writer) has no lease, and would keep writing in a cluster that is no longer the source.
    const backup = { ...options, ...key, prng: diceOf('backups', seed), mayHaveTwins: !features.mirrors };
    this.#backingUp = features.backups ? new BackingUp(backup) : null;
    this.#feeding = features.feeds ? new Feeding({ ...options, prng: diceOf('feeds', seed).fork() }) : null;
  }

  /** All keys that a node of the run may use. */
  get encryptionKeys(): readonly MasterKey[] {
    return this.#encrypting?.files.keys ?? [];
  }

  /** The faults that the features add to the plan of a run. They are fewer than 100. */
  drawFaults(firstNumber: number, durationMs: number): KeyFault[] {
    return this.#encrypting === null
      ? []
      : drawKeyFaults(this.#keyDice, firstNumber, durationMs, this.#options.slowness);
  }

  start(): void {
    this.#backingUp?.start();
    this.#feeding?.start();
  }

  /** Resolves when all are undone. */
  async inflict(faults: readonly KeyFault[]): Promise<void> {
    await this.#encrypting?.run(faults);
  }

  /** The cluster is down, and is about to go back to older directories. Its backup may be refused from now on. */
  rewinding(): void {
    this.#isRewound = true;
    this.#backingUp?.rewinding();
    this.#feeding?.rewinding();
  }

  /** The backup target and the receivers work from now on. */
  heal(): void {
    this.#backingUp?.heal();
    this.#feeding?.heal();
  }

  /** Resolves when the backup is running and will not be changed again. The last write of a run must come later. */
  async settle(): Promise<void> {
    if (!this.#isRewound) await this.#backingUp?.end();
  }

  /** Runs the world until backup and feeds have the last write, and checks all features. A node may restart. */
  async finish(newest: number): Promise<void> {
    if (!this.#isRewound) await this.#awaitBackup(newest);
    await this.#backingUp?.check();
    await this.#awaitFeeds(newest);
    this.#feeding?.check();
    await this.#encrypting?.finish();
  }

  /** As `finish`, for a cluster that is a mirror in the end. Its backup and feeds may have stopped anywhere. */
  async finishAsMirror(): Promise<void> {
    await this.#backingUp?.check();
    this.#feeding?.check();
    await this.#encrypting?.finish();
  }

  async #awaitBackup(newest: number): Promise<void> {
    const { scheduler, slowness } = this.#options;
    const backingUp = this.#backingUp;
    const limitMs = BACKED_UP_MS * slowness;
    if (backingUp === null || (await scheduler.runUntil(() => backingUp.reach >= newest, limitMs))) return;
    const end = `the backup ends @${backingUp.reach}, ${limitMs} ms after the last write @${newest}`;
    throw new Error(`liveness: ${end}; its trouble: ${backingUp.trouble ?? 'none'}`);
  }

  async #awaitFeeds(newest: number): Promise<void> {
    const feeding = this.#feeding;
    if (feeding === null) return;
    feeding.finishAt(newest);
    if (await this.#options.scheduler.runUntil(() => feeding.isFinished, FED_MS)) return;
    throw new Error(`liveness: ${feeding.unfinished}, ${FED_MS} ms after the last write @${newest}`);
  }
}
