// Tracks whether this cluster is a source or a mirror, and configures the lower layers accordingly. A mirror executes
// no writes, reads at its watermark, and retains the history around the watermark.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import { NO_JOB_HOLD, type JobHold, type MirrorRole } from '../../replication/cluster/mirror-role.ts';
import { isSettingInTail, type Setting, type Settings } from '../../replication/cluster/settings.ts';
import { sleep } from '../../ports/backoff.ts';
import type { MirrorView } from '../../database/reads/mirror-view.ts';
import type { Writer } from '../../database/writes/writer.ts';
import type { MirrorFrom } from './link.ts';
import { MIRROR_STATE, rangesOf, SOURCE, type MirrorState, servedPrefixes } from './state.ts';
import { readHighestRevision, lastStepIn } from './apply-step.ts';
import { unlessDamaged } from '../../replication/groups/damage-refusal.ts';
import type { Group } from '../../replication/groups/group.ts';

export interface RoleOptions extends ClusterContext {
  readonly settings: Settings;
  readonly identity: Pick<NodeIdentity, 'mirror' | 'members'>;
  readonly mirrorView: MirrorView;
  readonly writer: Pick<Writer, 'readOnly'>;
  readonly historyWindowMs: number;
  readonly mirrorFrom?: MirrorFrom | undefined;
  /** Returns true while a node that has joined its cluster may not have received the settings yet. */
  readonly lacksSettings: () => boolean;
}

const RETRY_MS = 100;
/** Callers retry a write after `not_ready`. The write may come from a node that already knows of a promotion. */
const NO_WRITES = new CairnError(
  'not_ready',
  'this cluster is a mirror, so it cannot execute the write itself: it stores only the changes of its source; retry',
);

export class Role implements MirrorRole {
  /** `open` sets it. */
  setting!: Setting<MirrorState>;
  state: MirrorState;
  /** The keys that the mirror serves. */
  ranges: readonly KeyRange[];
  /**
   * False after a start, until the role is confirmed: the log may have a change of the role, or the setting may be
   * lost.
   */
  isKnown = true;
  /** The cluster is known to be a source. Each request reads this. */
  isSource = false;
  /** Called after each change of the state. */
  onChanged: () => void = () => {};
  /** `Mirror` sets it before any job starts. */
  jobHold: JobHold = NO_JOB_HOLD;
  readonly #options: RoleOptions;
  #isClosed = false;

  private constructor(options: RoleOptions) {
    const { mirror } = options.identity;
    this.#options = options;
    this.state = mirror === undefined ? SOURCE : { ...SOURCE, ...mirror, role: 'mirror' };
    this.ranges = rangesOf(this.state.prefixes);
  }

  static async open(options: RoleOptions): Promise<Role> {
    const role = new Role(options);
    const { meta } = options.host;
    const setting = await options.settings.open(MIRROR_STATE, (state) => role.#applyState(state));
    role.setting = setting;
    // A damaged log must not stop the writes of a cluster that has never had a mirror.
    role.isKnown = !isSettingInTail(meta, MIRROR_STATE) || (meta.raft.repairing && setting.current === null);
    // A node of a former source may have lost the setting. If it assumed that it is a source, it would accept writes
    // and drop the history at the watermark. Its Raft snapshots would then erase that history on other replicas too.
    if (options.mirrorFrom !== undefined && setting.current === null && !role.isMirror) role.isKnown = false;
    // A disk that was set back to a time before a fence looks intact, so a source with mirrors asks its cluster first.
    // Edges count too, because the disk may be older than the first standby.
    if (setting.current !== null && !role.isMirror) role.isKnown = false;
    if (setting.isUnreadable && meta.hasTemporaryDamage) role.isKnown = false;
    role.#applyState(role.state);
    return role;
  }

  /** A founding node of a mirror stores the role, so that joining nodes receive it. */
  start(): void {
    if (!this.isKnown || (this.isMirror && this.state.epoch === 0)) void this.#settle();
  }

  close(): void {
    this.#isClosed = true;
  }

  get isMirror(): boolean {
    return this.state.role === 'mirror';
  }

  get isEdge(): boolean {
    return this.isMirror && !this.state.isStandby;
  }

  get isUnconfirmedSource(): boolean {
    return !this.isKnown && !this.isMirror && this.state.epoch > 0;
  }

  get isSettled(): boolean {
    return this.setting.isSettled;
  }

  /** False on a node that has joined, and has not received the setting. */
  get isStored(): boolean {
    return this.state.epoch > 0 || this.#options.identity.members.length > 0;
  }

  /** Compactions must keep what is visible from this revision on. */
  get heldFrom(): Revision {
    const { lacksSettings, settings, historyWindowMs } = this.#options;
    if (!this.isKnown || lacksSettings() || settings.awaitsRepair) return 0;
    const { fence, divergence, mark, prefixChange, historyFrom } = this.state;
    // The history may have the only copy of lost writes. Keeping it is cheap, because such a cluster stores no new
    // changes.
    if (fence !== undefined || divergence !== null) return 0;
    if (!this.isMirror) return Infinity;
    const windowFrom = (mark?.revision ?? 0) - historyWindowMs * REVISIONS_PER_MS;
    return prefixChange?.stage === 'purging' ? Math.max(windowFrom, historyFrom) : windowFrom;
  }

  /** Reads the state linearizably. Rejects with `unavailable` while the meta group has no leader. */
  async latest(): Promise<MirrorState> {
    await this.setting.read();
    if (!this.isKnown) {
      this.isKnown = true;
      this.#applyState(this.state);
    }
    return this.state;
  }

  confirm(): Promise<MirrorState> | null {
    return this.isKnown && this.state.epoch === 0 && !this.isMirror ? null : this.latest();
  }

  changeRefusal(what: string): CairnError | null {
    if (!this.isMirror) return null;
    return new CairnError('read_only', `this cluster is a mirror, so ${what} must go to its source`);
  }

  async highestRevision(group: Group): Promise<Revision | null> {
    // A former source has rows that no `ApplyStep` stored. It gets a watermark after all partitions account for them.
    if (this.state.mark === null && this.state.copy === null) return null;
    // A compaction here may have dropped values that expired before the watermark, which other replicas still have.
    return Math.max(await readHighestRevision(this.#options.engine, group), this.state.mark?.revision ?? 0);
  }

  async isSourceAt(group: Group, revision: Revision): Promise<boolean> {
    if (this.state.epoch === 0) return this.isSource;
    // A promotion and a fence both seal each partition with a new generation.
    const step = await unlessDamaged([group], lastStepIn(this.#options.engine, group), null);
    return !this.isMirror && step?.generation === this.state.generation && step.revision <= revision;
  }

  async #settle(): Promise<void> {
    while (!this.#isClosed) {
      try {
        const state = await this.latest();
        if (state.role === 'mirror' && state.epoch === 0)
          await this.setting.update((stored) => (stored ? null : state));
        return;
      } catch (error) {
        // No replica can repair the setting. A cluster without any sign of a mirror must not stop its writes for that.
        if (errorOrThrow(error).code === 'corruption' && !this.isMirror && this.#options.mirrorFrom === undefined) {
          this.isKnown = true;
          return this.#applyState(this.state);
        }
      }
      await sleep(this.#options.clock, RETRY_MS);
    }
  }

  #applyState(state: MirrorState): void {
    const { writer, engine, mirrorView } = this.#options;
    const { role, mark, copy, historyFrom, history } = state;
    const prefixes = servedPrefixes(state);
    if (JSON.stringify(prefixes) !== JSON.stringify(servedPrefixes(this.state))) this.ranges = rangesOf(prefixes);
    this.state = state;
    const isOn = role === 'mirror';
    this.isSource = !isOn && this.isKnown;
    writer.readOnly = this.isSource ? null : NO_WRITES;
    if (historyFrom > engine.history.floor) void engine.history.raise(historyFrom);
    const beganAt = history?.beganAt ?? null;
    mirrorView.move({ isOn, mark: isOn ? mark : null, isCopying: isOn && copy !== null, historyFrom, beganAt });
    this.onChanged();
  }
}
