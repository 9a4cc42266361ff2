// A damaged table leaves holes in some of this node's replicas. Their logs and votes are intact, so they stay ordinary
// voters and continue to apply entries. This file tells their cores about the damage, so that intact members lead and
// serve until the holes are repaired (cluster/table-repair.ts). See raft/README.md, "A member with damaged rows".

import type { Engine } from '../../../storage/engine/engine.ts';
import type { Group } from '../group.ts';
import type { ReplicaChanges } from '../host/replica-changes.ts';
import type { TurnLoop } from '../host/turn-loop.ts';

export interface TableRepairsOptions {
  readonly groups: readonly Group[];
  readonly engine: Pick<Engine, 'damage'>;
  readonly loop: TurnLoop;
  readonly changes: Pick<ReplicaChanges, 'forget'>;
  readonly onFatal: (error: Error) => void;
}

/** The state of the replicas that damaged tables touch. */
export class TableRepairs {
  /** The number of damaged replicas that have become intact since the start. */
  repairedCount = 0;
  readonly #options: TableRepairsOptions;
  readonly #damaged = new Set<Group>();
  /** The damaged groups whose repair has failed repeatedly. */
  readonly #stalled = new Set<Group>();
  #removedTables = 0;

  constructor(options: TableRepairsOptions) {
    this.#options = options;
    // The cores must know of the damage before the read that found it rejects, so that the read is routed elsewhere.
    options.engine.damage.onChange(() => this.#update());
    this.#update();
  }

  /** The groups whose damaged replica is being repaired. */
  get repairing(): Group[] {
    return [...this.#damaged].filter(({ isBeingRepaired }) => isBeingRepaired);
  }

  /** The groups whose damaged replica cannot be repaired now. */
  get unrepairable(): Group[] {
    return [...this.#damaged].filter(({ isBeingRepaired }) => !isBeingRepaired);
  }

  /** Requests that meet the holes of these replicas stop waiting for the repair. */
  stalled(replicaIds: readonly number[]): void {
    for (const group of this.#damaged) if (replicaIds.includes(group.replicaId)) this.#stalled.add(group);
    this.#update();
  }

  tick(): void {
    const { groups, engine, changes, onFatal } = this.#options;
    if (engine.damage.replicas.size === 0) return;
    // A replica that has left its group cannot be repaired. Dropping the replica turns its holes into garbage.
    for (const group of groups) {
      if (!group.isPresent && engine.damage.replicas.has(group.replicaId)) changes.forget(group).catch(onFatal);
    }
    // The members of a group may have changed.
    this.#update();
  }

  #update(): void {
    const { groups, engine, loop } = this.#options;
    const hasRemovedTable = engine.damage.removedCount > this.#removedTables;
    this.#removedTables = engine.damage.removedCount;
    for (const group of groups) {
      const { raft, isPresent, replicaId } = group;
      const isDamaged = isPresent && engine.damage.replicas.has(replicaId);
      if (isDamaged) this.#damaged.add(group);
      else if (this.#damaged.delete(group)) {
        this.#stalled.delete(group);
        if (hasRemovedTable) this.repairedCount++;
      }
      group.isBeingRepaired = isDamaged && raft.configuration.members.length > 1 && !this.#stalled.has(group);
      if (raft.isDamaged === isDamaged) continue;
      raft.reportDamage(isDamaged);
      loop.turns.schedule(group);
    }
  }
}
