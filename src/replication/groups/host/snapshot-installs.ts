import { assert } from '../../../base/assert.ts';
import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { failpoint } from '../../../base/failpoints.ts';
import type { ReplicaImporter } from '../../../storage/engine/snapshot/replica-importer.ts';
import { encodeConfiguration } from '../../raft/configuration-codec.ts';
import type { SnapshotMessage, SnapshotMeta } from '../../raft/message.ts';
import type { SnapshotVerdict } from '../../raft/ready.ts';
import type { Group } from '../group.ts';
import type { RevisionClock } from '../revision-clock.ts';
import type { Applying } from './applying.ts';
import type { Persisting, Writing } from './persisting.ts';
import type { TurnSchedule } from './turn-schedule.ts';

interface Install {
  /** Received. The core has not decided yet whether it wants the snapshot. */
  imported: ReplicaImporter | null;
  /** Resolves when the latest install has ended. */
  ended: Promise<void>;
  /** Persist requests that wait until the snapshot is installed. */
  readonly held: Writing[];
}

export interface SnapshotInstallsOptions {
  readonly groups: readonly Group[];
  readonly revisionClock: RevisionClock;
  readonly turns: TurnSchedule;
  readonly persisting: Persisting;
  readonly applying: Applying;
  /** Calls `ready()` of the scheduled cores. */
  readonly collect: () => void;
  readonly onFatal: (error: Error) => void;
}

/**
 * Installs received snapshots. The group's core decides whether it wants one. Then one manifest
 * edit replaces the data and the log.
 */
export class SnapshotInstalls {
  readonly #options: SnapshotInstallsOptions;
  readonly #installs = new Map<Group, Install>();

  constructor(options: SnapshotInstallsOptions) {
    this.#options = options;
    for (const group of options.groups)
      this.#installs.set(group, { imported: null, ended: Promise.resolve(), held: [] });
  }

  /** Resolves when the snapshot is installed or discarded. */
  received(group: Group, message: SnapshotMessage, importer: ReplicaImporter): Promise<void> {
    const install = this.#installs.get(group)!;
    // The core would ignore the message, and the unfinished import would block all later imports.
    if (group.raft.id !== message.to)
      throw new CairnError(
        'unavailable',
        "the snapshot was discarded, because this node's replica was removed while the snapshot was arriving",
      );
    if (group.isInstalling || install.imported !== null) {
      throw new CairnError(
        'unavailable',
        `cannot accept a snapshot now, because partition ${group.partition} is installing another snapshot`,
      );
    }
    install.imported = importer;
    failpoint('cluster-snapshot-received');
    group.raft.step(message);
    this.#options.turns.schedule(group);
    // Collect synchronously, because the snapshot may have replaced entries that are waiting to be applied.
    this.#options.collect();
    // Compactions are paused until the core decides.
    assert(install.imported === null, 'the core decides at once whether it wants a snapshot');
    return install.ended;
  }

  judged(group: Group, verdict: SnapshotVerdict): void {
    if (verdict === 'install') return;
    const install = this.#installs.get(group)!;
    void install.imported?.abort();
    install.imported = null;
  }

  /** Drops what waited for an install: the replica is gone. */
  forget(group: Group): void {
    this.#installs.get(group)!.held.length = 0;
  }

  /** Intercepts a request that installs a snapshot or must wait for an install. The request is logged afterwards. */
  takes(writing: Writing): boolean {
    const { group, request } = writing;
    const isBehind = group.isInstalling && !bugPlanted('cluster-install-overtaken');
    if (request.snapshot === null && !isBehind) return false;
    // The install goes through the log too, although the manifest edit has its hard state. Earlier requests may not be
    // durable yet, and the core must be notified of all requests in order.
    if (request.snapshot === null) this.#installs.get(group)!.held.push(writing);
    else this.#install(writing, request.snapshot);
    return true;
  }

  /** The core has replaced its log by the snapshot. Now one manifest edit replaces the data. */
  #install(writing: Writing, meta: SnapshotMeta): void {
    const { group, request } = writing;
    const { revisionClock, turns, persisting, applying, onFatal } = this.#options;
    const install = this.#installs.get(group)!;
    const importer = install.imported;
    assert(importer !== null, 'a snapshot is installed after it was received');
    install.imported = null;
    group.isInstalling = true;
    // The snapshot covers these entries.
    applying.dropCommitted(group);
    const { term, vote } = request.hardState ?? group.raft.hardState;
    const lowest = Math.max(meta.revision, meta.floor);
    revisionClock.raise(lowest);
    const installed = {
      groupId: group.groupId,
      replicaId: importer.replicaId,
      appliedIndex: meta.index,
      appliedTerm: meta.term,
      revision: meta.revision,
      term,
      vote,
      memberId: group.raft.id,
      hasLeft: false,
      configIndex: meta.configIndex,
      configuration: encodeConfiguration(meta.configuration),
      hasOpenTransactions: true,
    };
    const onInstalled = (): void => {
      group.installed(importer.replicaId, meta.index, meta.term, meta.revision);
      group.isInstalling = false;
      group.raft.applied(meta.index);
    };
    failpoint('cluster-snapshot-installing');
    install.held.push(writing);
    install.ended = importer.finish(installed, { floor: meta.floor, clockBound: lowest, onInstalled }).then(
      () => {
        failpoint('cluster-snapshot-installed');
        for (const held of install.held.splice(0)) persisting.append(held);
        applying.skippedTo(group, meta.index);
        turns.schedule(group);
      },
      (error: unknown) => onFatal(error instanceof Error ? error : new Error(String(error))),
    );
  }
}
