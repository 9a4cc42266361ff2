import { CairnError } from '../../../base/errors.ts';
import type { DataDirectory } from '../../raft/configuration.ts';
import { NO_MEMBER, type MemberId } from '../../raft/entry.ts';
import type { Group } from '../group.ts';
import type { Leaders } from '../leaders.ts';

/** Maps members to data directories, using the newest or committed configuration, or else the member's last message. */
export class MemberNodes {
  readonly #heard = new Map<Group, Map<MemberId, DataDirectory>>();
  readonly #directory: Leaders;

  constructor(groups: readonly Group[], directory: Leaders) {
    this.#directory = directory;
    for (const group of groups) this.#heard.set(group, new Map());
  }

  /** Records the sender's directory after the core has accepted a message. */
  heard(group: Group, member: MemberId, directory: DataDirectory): void {
    if (!group.raft.configuration.has(member)) this.#heard.get(group)!.set(member, directory);
  }

  directoryOf(group: Group, member: MemberId): DataDirectory | null {
    const { raft } = group;
    // A leader's last messages to a member leave after it has appended the entry that removes it.
    const known =
      raft.configuration.member(member) ?? raft.configurationAt(raft.commitIndex)?.configuration.member(member);
    return known ?? this.#heard.get(group)!.get(member) ?? null;
  }

  /** The node that leads the group, as far as its leader or other nodes have told this one. */
  leaderOf(group: Group): string | null {
    const { leader, term } = group.raft;
    const heard = leader === NO_MEMBER ? null : (this.directoryOf(group, leader)?.nodeId ?? null);
    return this.#directory.latestLeaderOf(group.partition, term, heard);
  }

  /** The error for a request to a group that this node does not serve as leader. */
  notServing(group: Group): CairnError {
    const leader = this.leaderOf(group);
    const { partition, raft, name } = group;
    if (raft.role === 'leader') {
      return new CairnError('not_ready', `the new leader of ${name} is not ready yet; retry`);
    }
    return leader === null
      ? new CairnError('not_leader', `${name} has no leader now; retry`, { extra: { partition } })
      : new CairnError(
          'not_leader',
          `this node cannot handle the request, because ${name} is led by node "${leader}"`,
          {
            extra: { partition, leader },
          },
        );
  }
}
