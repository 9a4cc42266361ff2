import type { ClusterContext } from '../../replication/cluster/context.js';
import { everyOnMetaLeader } from '../../replication/cluster/jobs.js';
import type { Settings } from '../../replication/cluster/settings.js';
import type { Timer } from '../../ports/clock.js';
import type { Access } from './access.js';

const CHECK_INTERVAL_MS = 1000;
const MAX_KEY_AGE_MS = 90 * 24 * 3_600_000;

/**
 * The leader of the meta group replaces the key that signs tokens when it is 90 days old. A standby
 * does that only after its promotion.
 */
export function rotateKeys(
  context: ClusterContext & { readonly settings: Pick<Settings, 'role'> },
  access: Pick<Access, 'known' | 'handle' | 'newKey'>,
): Timer {
  const { known } = access;
  return everyOnMetaLeader(context, CHECK_INTERVAL_MS, async () => {
    if (context.settings.role.isMirror) return;
    const key = known.set?.keys.at(-1);
    if (!known.isRequired || key === undefined || context.clock.wallMs() - key.createdAtMs < MAX_KEY_AGE_MS) return;
    const change = { what: 'key', key: access.newKey(), isOnly: false } as const;
    await access.handle({ kind: 'change', by: '', epoch: known.epoch, change });
    context.logger.info({}, 'the cluster signs tokens with a new key');
  });
}
