import type { Clock, Timer } from '../../../ports/clock.js';
import type { GroupHost } from '../../groups/group-host.js';
import { NO_MEMBER } from '../../raft/entry.js';
import { every } from '../jobs.js';

/** The other voters reopen at about the same time, so a campaign is repeated until they respond. */
const CAMPAIGN_INTERVAL_MS = 20;
/** After this time, election timeouts take over. */
const CAMPAIGNS_MS = 2000;

/**
 * After a split, clients wait until the new partitions have leaders. All replicas of a new partition have the same log,
 * so one of its voters campaigns at once, and nobody waits for an election timeout.
 */
export function campaignAfterSplit(host: GroupHost, clock: Clock, leadsMeta: boolean): Timer {
  const untilMs = clock.monotonicMs() + CAMPAIGNS_MS;
  const chosen = host.groups.filter(({ partition, raft: { id, configuration } }) => {
    const { voters } = configuration;
    return voters.length > 0 && voters[partition % voters.length] === id;
  });
  const timer = every(clock, CAMPAIGN_INTERVAL_MS, () => {
    const leaderless = [...(leadsMeta ? [host.meta] : []), ...chosen].filter(({ raft }) => raft.leader === NO_MEMBER);
    if (leaderless.length === 0 || clock.monotonicMs() > untilMs) timer.cancel();
    else for (const group of leaderless) host.campaign(group);
  });
  return timer;
}
