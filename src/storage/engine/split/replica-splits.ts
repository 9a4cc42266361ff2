// What a split of partitions needs from the engine: the sizes of replicas, their copy, and the exchange for the children.

import { makeRowKey, spaceOf } from '../../lsm/row-key.ts';
import type { GroupState } from '../../lsm/version/version-edit.ts';
import { unusedReplicas } from '../../lsm/version/version.ts';
import { ChildTables, type ChildTablesContext, type ParentReplica } from './child-tables.ts';
import { replicaBytes } from './replica-tables.ts';
import { sampleVersions, type SampledVersion } from './sample-versions.ts';
import type { VersionSet } from '../tree/version-set.ts';

export class ReplicaSplits {
  readonly #context: ChildTablesContext;
  readonly #versions: VersionSet;
  readonly #flush: () => Promise<void>;
  /** Resolves when the latest copy for a split uses no file any more. */
  #copying: Promise<unknown> = Promise.resolve();
  readonly #samplings = new Set<Promise<void>>();

  constructor(context: ChildTablesContext, flush: () => Promise<void>) {
    this.#context = context;
    this.#versions = context.versions;
    this.#flush = flush;
  }

  /** The approximate size of the replica's rows in tables, from this key of this namespace on. */
  replicaBytes(replicaId: number, namespace = 0, key: Uint8Array = new Uint8Array(0)): number {
    return replicaBytes(this.#versions.current, replicaId, makeRowKey(spaceOf(replicaId, namespace), key));
  }

  /** Visits one version for each `strideBytes` of the replica's tables. */
  async sampleVersions(
    replicaId: number,
    strideBytes: number,
    visit: (version: SampledVersion) => Promise<void>,
  ): Promise<void> {
    if (this.#context.retry.closing) return;
    const view = this.#versions.pin();
    const visitAll = async (): Promise<void> => {
      for await (const version of sampleVersions(view, replicaId, strideBytes)) {
        if (this.#context.retry.closing) return;
        await visit(version);
      }
    };
    const done = visitAll().finally(() => this.#versions.unpin(view));
    this.#samplings.add(done);
    await done.finally(() => this.#samplings.delete(done));
  }

  /**
   * Copies all that the replicas have applied into their children. `firstReplicaId` is the result of `ChildTables.run`.
   * Only one copy may run at a time.
   */
  copyToChildren(
    parents: readonly ParentReplica[],
    partitionCount: number,
  ): { readonly tables: Pick<ChildTables, 'progress' | 'steps' | 'stop'>; readonly firstReplicaId: Promise<number> } {
    const tables = new ChildTables(this.#context);
    const firstReplicaId = this.#flush().then(() => tables.run(parents, partitionCount));
    this.#copying = firstReplicaId.catch(() => {});
    return { tables, firstReplicaId };
  }

  /** See `Compactor.defer`. Resolves when no compaction or removal runs, which a closing engine would wait for. */
  async deferCompactions(durationMs: number): Promise<void> {
    this.#context.compactor.defer(durationMs);
    await this.#context.compactor.idle();
    await this.#versions.whenRemoved();
  }

  /** The replicas that no group uses: the children of a split that has not committed. */
  unusedReplicas(): number[] {
    return unusedReplicas(this.#versions.current.version);
  }

  /** Drops the children of a split that will not commit. */
  async dropUnusedReplicas(): Promise<void> {
    if (this.unusedReplicas().length === 0) return;
    await this.#versions.commit((version) => ({ droppedReplicas: unusedReplicas(version) }));
    this.#context.compactor.wake();
  }

  /** Gives groups other replicas, which exist already, and drops the replicas that these groups had. */
  async replaceGroups(states: readonly GroupState[]): Promise<void> {
    await this.#versions.commit(({ groups, liveReplicas }) => {
      const former = states.flatMap(({ groupId }) => groups.get(groupId)?.replicaId ?? []);
      return { groups: states, droppedReplicas: former.filter((replicaId) => liveReplicas.has(replicaId)) };
    });
    this.#context.compactor.wake();
  }

  /** Resolves when neither a copy nor a sample uses a file. */
  async idle(): Promise<void> {
    await this.#copying;
    if (this.#samplings.size > 0) await Promise.allSettled(this.#samplings);
  }
}
