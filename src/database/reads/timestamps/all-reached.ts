import { CairnError } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import type { Timer } from '../../../ports/clock.ts';
import type { Group } from '../../../replication/groups/group.ts';
import type { GroupHost } from '../../../replication/groups/group-host.ts';

/**
 * How often the history floor is checked while a replica is behind: the snapshot that it needs may
 * wait for the end of this very read.
 */
const FLOOR_CHECK_MS = 20;

/**
 * A replica that is behind for longer than this was removed and does not know it yet, or it hangs.
 * Other nodes have what it lacks.
 */
export const TIMEOUT_MS = 250;
export const IS_BEHIND = 'not_ready';

export interface ReachingHost extends Pick<ClusterContext, 'roundTrips' | 'clock'> {
  readonly host: Pick<GroupHost, 'whenReached'>;
  readonly engine: Pick<Engine, 'history'>;
}

/**
 * Resolves when the local replicas have applied these indexes, one for each group; null if they
 * have. Rejects with the code IS_BEHIND after `timeoutMs` and a round trip, and with `unavailable`
 * if the history at `revision`, which the caller has pinned, must go.
 */
export function allReached(
  { host, engine, clock, roundTrips }: ReachingHost,
  groups: readonly Group[],
  indexes: readonly number[],
  revision: Revision,
  timeoutMs: number,
): Promise<void> | null {
  const behind = groups.map((group, i) => host.whenReached(group, indexes[i]!)).filter((reached) => reached !== null);
  if (behind.length === 0) return null;
  return new Promise((resolve, reject) => {
    let timer: Timer;
    const untilMs = clock.monotonicMs() + timeoutMs + roundTrips.longestMs;
    const check = (): void => {
      if (engine.history.floor > revision) reject(overtaken());
      else if (clock.monotonicMs() >= untilMs)
        reject(new CairnError(IS_BEHIND, "this node's replica has not caught up enough to serve the read; retry"));
      else timer = clock.setTimer(FLOOR_CHECK_MS, check);
    };
    timer = clock.setTimer(FLOOR_CHECK_MS, check);
    Promise.all(behind)
      .finally(() => timer.cancel())
      .then(() => resolve(), reject);
  });
}

export function overtaken(): CairnError {
  return new CairnError(
    'unavailable',
    "the read was interrupted, because a snapshot from another node is replacing this node's replica; retry",
  );
}
