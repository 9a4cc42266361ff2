import type { Clock, Timer } from '../../../ports/clock.ts';
import type { GroupHost } from '../../groups/group-host.ts';
import { NO_MEMBER } from '../../raft/entry.ts';
import { every } from '../jobs.ts';

/** The other voters reopen at about the same time, so a campaign is repeated until they respond. */
const CAMPAIGN_INTERVAL_MS = 20;
/** After this time, election timeouts take over. */
const CAMPAIGNS_MS = 2000;

/**
 * After a split, clients wait until the new partitions have leaders. All replicas of a new partition have the same log,
 * so one of its voters campaigns at once, and nobody waits for an election timeout.
 *
 * The voter stops once it has voted in a new term, for itself or for another voter. A group also lacks a leader while
 * its first leader hands it over. A campaign could then depose the successor, and lose with its shorter log.
 */
export function campaignAfterSplit(host: GroupHost, clock: Clock, leadsMeta: boolean): Timer {
  const untilMs = clock.monotonicMs() + CAMPAIGNS_MS;
  const chosen = host.groups.filter(({ partition, raft: { id, configuration } }) => {
    const { voters } = configuration;
    return voters.length > 0 && voters[partition % voters.length] === id;
  });
  let waiting = [...(leadsMeta ? [host.meta] : []), ...chosen].map((group) => ({ group, term: group.raft.term }));
  const timer = every(clock, CAMPAIGN_INTERVAL_MS, () => {
    waiting = waiting.filter(({ group: { raft }, term }) => {
      const hasVoted = raft.term > term && raft.hardState.vote !== NO_MEMBER;
      return raft.leader === NO_MEMBER && !hasVoted;
    });
    if (waiting.length === 0 || clock.monotonicMs() > untilMs) timer.cancel();
    else for (const { group } of waiting) host.campaign(group);
  });
  return timer;
}
