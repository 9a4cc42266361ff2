import { bugPlanted } from '../../../base/mutations.ts';
import { CairnError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoints.ts';
import { encodeConfiguration } from '../../raft/configuration-codec.ts';
import { NO_CONFIGURATION } from '../../raft/configuration.ts';
import { MEMBERS_PER_TERM, NO_MEMBER, type MemberId } from '../../raft/entry.ts';
import type { Message } from '../../raft/message.ts';
import type { Raft } from '../../raft/raft.ts';
import type { Group } from '../group.ts';
import type { TurnLoop, TurnLoopOptions } from './turn-loop.ts';

export interface ReplicaChangesOptions extends Pick<TurnLoopOptions, 'engine' | 'onFatal'> {
  readonly loop: TurnLoop;
  /** Creates a core with an empty log: a new member, or an inactive placeholder if `id` is NO_MEMBER. */
  readonly newCore: (group: Group, id: MemberId) => Raft;
}

/**
 * Adds and removes this node's replicas (rule new-directory-new-member). A node becomes a member when the group's
 * leader sends messages to a newer member id than the node has had. It persists the id before it responds. Ids are
 * never used again, and a group has at most one member on a node. So a message to a newer id also proves that the old
 * member was removed. Term and vote outlive the replica.
 */
export class ReplicaChanges {
  readonly #options: ReplicaChangesOptions;
  /** Groups whose replica is being replaced in the manifest. */
  readonly #replacing = new Set<Group>();

  constructor(options: ReplicaChangesOptions) {
    this.#options = options;
  }

  /** Handles a message for a member id that this node does not have. The message is dropped, and the leader retries. */
  meet(group: Group, message: Message): void {
    const isFromLeader = message.type === 'append' || message.type === 'heartbeat';
    const addedIn = Math.floor(message.to / MEMBERS_PER_TERM);
    // A genuine leader's term is at least the term that added the member. Members of term 0 founded the group, and a
    // new data directory cannot assume their ids, because it lacks their votes.
    if (!isFromLeader || addedIn > message.term || addedIn === 0) return;
    if (message.to <= group.lastMemberId && !bugPlanted('membership-old-id-taken')) return;
    if (this.#replacing.has(group) || group.isInstalling) return;
    this.#replacing.add(group);
    failpoint('cluster-replica-joining');
    this.#join(group, message.to)
      .catch((error: unknown) => this.#options.onFatal(error instanceof Error ? error : new Error(String(error))))
      .finally(() => this.#replacing.delete(group));
  }

  #join(group: Group, id: MemberId): Promise<void> {
    const { loop, newCore } = this.#options;
    const { hardState } = group.raft;
    // From here on nothing of the old replica may reach the disk.
    this.leave(group);
    group.isInstalling = true;
    return this.#empty(group, hardState, { memberId: id, hasLeft: false }, (replicaId) => {
      group.joined(newCore(group, id), replicaId);
      group.isInstalling = false;
      loop.turns.schedule(group);
    });
  }

  /**
   * This node's member was removed for good. Pending writes end as unknown. The data stay for reads
   * that have begun, until a new replica comes or `forget` is called. False while a snapshot is
   * being installed.
   */
  leave(group: Group): boolean {
    if (group.isInstalling) return false;
    if (!group.isPresent) return true;
    const { loop, newCore } = this.#options;
    const gone = new CairnError(
      'not_leader',
      `this node has no replica of partition ${group.partition} any more; retry`,
      {
        extra: { partition: group.partition },
      },
    );
    group.left(newCore(group, NO_MEMBER));
    loop.forget(group, gone);
    failpoint('cluster-replica-left');
    return true;
  }

  /** Drops the data of a replica that has left, durably. */
  async forget(group: Group): Promise<void> {
    if (group.isPresent || this.#replacing.has(group) || group.isInstalling) return;
    const member = { memberId: group.lastMemberId, hasLeft: true };
    this.#replacing.add(group);
    try {
      await this.#empty(group, group.raft.hardState, member, (replicaId) => group.forgotten(replicaId));
    } finally {
      this.#replacing.delete(group);
    }
  }

  /** Replaces the replica by an empty one in the manifest, which keeps the term and the vote. */
  #empty(
    { groupId }: Group,
    { term, vote }: Raft['hardState'],
    member: { readonly memberId: MemberId; readonly hasLeft: boolean },
    onReplaced: (replicaId: number) => void,
  ): Promise<void> {
    const nothing = { appliedIndex: 0, appliedTerm: 0, revision: 0, configIndex: 0, hasOpenTransactions: false };
    const state = { ...nothing, ...member, groupId, term, vote, configuration: encodeConfiguration(NO_CONFIGURATION) };
    let newReplicaId = 0;
    return this.#options.engine.replicas.replace(
      (replicaId) => ({ ...state, replicaId: (newReplicaId = replicaId) }),
      () => onReplaced(newReplicaId),
    );
  }
}
