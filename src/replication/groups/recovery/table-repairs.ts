// A damaged table leaves holes in some of this node's replicas. Their logs and votes are intact, and other members have
// the missing rows. So this file tells the cores of those replicas about the damage, and has each core ask its leader
// for a snapshot. The engine removes the table once no replica needs it (rule damaged-replicas-are-replaced).
//
// A replica applies nothing between its request and the install, so that the snapshot is never behind its applied
// index. Its new entries stay in memory meanwhile. Therefore only a few replicas wait for a snapshot at a time, and an
// attempt ends soon if no snapshot arrives. raft/README.md, "A member with damaged rows", has the protocol.

import type { Logger } from '../../../base/logger.js';
import type { Features } from '../../../base/versions.js';
import type { Engine } from '../../../storage/engine/engine.js';
import { NO_MEMBER } from '../../raft/entry.js';
import type { Group } from '../group.js';
import type { ReplicaChanges } from '../host/replica-changes.js';
import type { TurnLoop } from '../host/turn-loop.js';
import { MAX_RECEIVED } from '../snapshot-streams.js';

/** A request is repeated every 250 ms, because it may be lost, or the leader may be sending other snapshots. */
const TICKS_PER_REQUEST = 5;
/** An attempt fails if no snapshot has begun to arrive after 2 s. */
const MAX_WAIT_TICKS = 40;
/** The pause after a failed attempt doubles from 250 ms to 30 s. The disk may be too full for the snapshot. */
const MIN_PAUSE_TICKS = 5;
const MAX_PAUSE_TICKS = 600;
/** A replica that waits for its snapshot accepts no more entries after it has received this many bytes of them. */
const MAX_WAITING_BYTES = 16 << 20;

export interface TableRepairsOptions {
  readonly groups: readonly Group[];
  readonly engine: Pick<Engine, 'damage'>;
  readonly loop: TurnLoop;
  readonly changes: Pick<ReplicaChanges, 'forget'>;
  readonly onFatal: (error: Error) => void;
  readonly features: Features;
  readonly logger: Logger;
}

interface ReplicaRepair {
  /** The damaged replica. */
  readonly replicaId: number;
  /** When the current attempt began, or when the next attempt may begin. */
  startTick: number;
  /** Whether the snapshot of the current attempt has begun to arrive. */
  hasStream: boolean;
  pauseTicks: number;
  /** The size of the entries that were in memory when the current attempt began. */
  startBytes: number;
}

/** Replaces the replicas that damaged tables touch. */
export class TableRepairs {
  /** The number of damaged replicas that snapshots have replaced since the start. */
  repairedCount = 0;
  readonly #options: TableRepairsOptions;
  readonly #repairs = new Map<Group, ReplicaRepair>();
  #ticks = 0;

  constructor(options: TableRepairsOptions) {
    this.#options = options;
    // The cores must know of the damage before the read that found it rejects, so that the read is routed elsewhere.
    options.engine.damage.onChange(() => this.#tellCores());
    // A stream may begin and fail between two ticks.
    options.loop.snapshots.onReceiving = (group) => {
      const repair = this.#repairs.get(group);
      if (repair !== undefined) repair.hasStream = true;
    };
    this.#tellCores();
  }

  /** The groups whose damaged replica waits for a snapshot, or receives it. */
  get repairing(): Group[] {
    return [...this.#repairs.keys()].filter(({ raft }) => raft.isWithdrawn);
  }

  /** The groups whose damaged replica goes on serving its intact keys, because no member can replace it now. */
  get unrepairable(): Group[] {
    return [...this.#repairs.keys()].filter((group) => this.#isDamaged(group) && !group.raft.isWithdrawn);
  }

  /** Whether the replica waits for its snapshot, and has no room for more entries. */
  isFull(group: Group): boolean {
    const { raft } = group;
    return raft.awaitsRows && raft.bytesInMemory - (this.#repairs.get(group)?.startBytes ?? 0) > MAX_WAITING_BYTES;
  }

  tick(): void {
    if (this.#options.engine.damage.replicas.size > 0) this.#replacePlaceholders();
    if (this.#repairs.size === 0) return;
    this.#ticks++;
    for (const [group, repair] of this.#repairs) {
      if (group.replicaId !== repair.replicaId || !this.#isDamaged(group)) this.#end(group, repair);
      else if (group.raft.awaitsRows) this.#continueAttempt(group, repair);
    }
    // The cluster version may have risen.
    this.#tellCores();
    this.#beginAttempts();
  }

  /**
   * A group without a member on this node still has an empty replica, whose id may lie within a hole. No snapshot comes
   * for that replica, so only a new id releases the table.
   */
  #replacePlaceholders(): void {
    const { groups, engine, changes, onFatal } = this.#options;
    for (const group of groups) {
      const isPlaceholder = !group.isPresent && group.appliedIndex === 0;
      if (isPlaceholder && engine.damage.replicas.has(group.replicaId)) changes.forget(group).catch(onFatal);
    }
  }

  #isDamaged({ isPresent, replicaId }: Group): boolean {
    return isPresent && this.#options.engine.damage.replicas.has(replicaId);
  }

  #tellCores(): void {
    const { groups, features, loop } = this.#options;
    for (const group of groups) {
      const { raft, replicaId } = group;
      const isDamaged = this.#isDamaged(group);
      if (isDamaged && !this.#repairs.has(group)) {
        this.#repairs.set(group, {
          replicaId,
          startTick: this.#ticks,
          hasStream: false,
          startBytes: 0,
          pauseTicks: MIN_PAUSE_TICKS,
        });
      }
      if (raft.isDamaged === isDamaged || !features.has('table-repair')) continue;
      raft.reportDamage(isDamaged);
      loop.turns.schedule(group);
    }
  }

  #beginAttempts(): void {
    const { groups, loop } = this.#options;
    let attempts = groups.filter(({ raft }) => raft.awaitsRows).length;
    // The meta group is the first, because the node may reject requests until it can read its settings.
    for (const group of groups) {
      if (attempts >= MAX_RECEIVED) return;
      const repair = this.#repairs.get(group);
      if (repair === undefined || repair.startTick > this.#ticks || group.raft.awaitsRows) continue;
      // A former leader first applies its own writes. The install would make their outcome unknown.
      if (!hasIntactLeader(group) || group.isInstalling || group.pendingCount > 0) continue;
      // A snapshot that came too late for its attempt may be stale, and blocks the next snapshot until it ends.
      if (loop.snapshots.isReceiving(group)) continue;
      attempts++;
      repair.startTick = this.#ticks;
      repair.hasStream = false;
      repair.startBytes = group.raft.bytesInMemory;
      this.#request(group);
      loop.applying.paused(group);
    }
  }

  #continueAttempt(group: Group, repair: ReplicaRepair): void {
    const { loop } = this.#options;
    const waitedTicks = this.#ticks - repair.startTick;
    if (group.isInstalling || loop.snapshots.isReceiving(group)) return;
    if (repair.hasStream || waitedTicks >= MAX_WAIT_TICKS || !hasIntactLeader(group)) {
      repair.startTick = this.#ticks + repair.pauseTicks;
      repair.pauseTicks = Math.min(2 * repair.pauseTicks, MAX_PAUSE_TICKS);
      group.raft.resumeApplying();
      loop.turns.schedule(group);
    } else if (waitedTicks % TICKS_PER_REQUEST === 0) this.#request(group);
  }

  #request(group: Group): void {
    group.raft.requestRows();
    this.#options.loop.turns.schedule(group);
  }

  /** A snapshot has replaced the replica, or the replica has left this node, or its table is readable again. */
  #end(group: Group, { replicaId }: ReplicaRepair): void {
    this.#repairs.delete(group);
    if (group.replicaId === replicaId || group.appliedIndex === 0) return;
    this.repairedCount++;
    this.#options.logger.info({ partition: group.partition }, 'a snapshot has replaced a damaged replica');
  }
}

function hasIntactLeader({ raft }: Group): boolean {
  return raft.isWithdrawn && raft.role === 'follower' && raft.leader !== NO_MEMBER;
}
