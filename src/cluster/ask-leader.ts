import { CairnError } from '../base/errors.js';
import type { GroupHost } from '../groups/group-host.js';
import type { Group } from '../groups/group.js';
import { Backoff } from '../ports/backoff.js';
import type { Clock } from '../ports/clock.js';
import type { MetaDocument } from './settings.js';

export interface MetaLeaderCallOptions {
  readonly host: GroupHost;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

const FIRST_PAUSE_MS = 20;
const LAST_PAUSE_MS = 500;

/**
 * Asks the leader of a group, again and again until the request timeout. So `ask` must be safe to
 * repeat: it names the state that is wanted, not a step. After `deadline_exceeded` the leader may
 * have done it. `hint` is the node to ask first; '' means the leader that this node knows.
 */
export async function callMetaLeader<Answer>(
  { host, clock, requestTimeoutMs }: MetaLeaderCallOptions,
  group: Group,
  hint: string,
  ask: (leader: string) => Promise<Answer>,
): Promise<Answer> {
  const attempts = new Backoff(clock, requestTimeoutMs, FIRST_PAUSE_MS, LAST_PAUSE_MS);
  for (;;) {
    const leader = hint === '' ? host.leaderOf(group) : hint;
    hint = '';
    try {
      if (leader === null) throw new CairnError('unavailable', `${group.name} has no leader now; retry`);
      return await ask(leader);
    } catch (error) {
      if (!(error instanceof CairnError) || !RETRYABLE.has(error.code)) throw error;
      const named = error.extra?.['leader'];
      if (typeof named === 'string' && named !== leader) hint = named;
      if (attempts.areOver) throw error;
    }
    await attempts.pause();
  }
}

/** What a document says now, also when the leader of the meta group has just died. */
export function latestOf<T extends { readonly epoch: number }>(
  options: MetaLeaderCallOptions,
  document: Pick<MetaDocument<T>, 'latest'>,
): Promise<T | null> {
  return callMetaLeader(options, options.host.meta, '', () => document.latest());
}

const RETRYABLE: ReadonlySet<string> = new Set([
  'not_leader',
  'not_ready',
  'unavailable',
  'overloaded',
  'shutting_down',
  'deadline_exceeded',
]);
