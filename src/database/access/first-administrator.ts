// `cairn init` needs an operator who can read a data directory. With --admin-password-file, the nodes create the first
// administrator instead. Every node with the option tries, because the leader may lack the option. The change fails if
// any user exists, so only one node succeeds, and no password is ever reset.

import type { Timer } from '../../ports/clock.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { everyWhenIdle } from '../../replication/cluster/jobs.ts';
import type { Access } from './access.ts';
import type { AccessChange } from './auth-config.ts';
import type { Logins } from './logins.ts';

const POLL_INTERVAL_MS = 250;

export interface FirstAdministratorOptions extends Pick<ClusterContext, 'clock' | 'logger'> {
  readonly access: Access;
  readonly logins: Logins;
  readonly password: string;
  /** Stores a change, and records it in the audit log. */
  readonly store: (change: AccessChange) => Promise<unknown>;
  readonly onCreated: () => void;
}

/** Tries until the cluster has a user, or until the result is cancelled. */
export function createFirstAdministrator(options: FirstAdministratorOptions): Timer {
  const { access, logins, logger, store } = options;
  /** Null until this node has found the cluster without users. */
  let hash: string | null = null;
  const timer = everyWhenIdle(options, POLL_INTERVAL_MS, async () => {
    if (hash === null && access.known.hasUsers) return timer.cancel();
    access.refuseOnMirror();
    // The local copy of a node that has just joined lacks the cluster's users.
    const current = await access.latest();
    if (current === null || current.users.length === 0) {
      hash ??= await logins.hash(options.password);
      await store({ what: 'administrator', name: 'admin', password: hash, isReset: false, key: access.newKey() });
      logger.info({}, 'created the administrator "admin" from --admin-password-file');
      options.onCreated();
    }
    // As after `cairn init`, a node that requires tokens turns authentication on for all nodes.
    const { isForced, isEnabled } = access.known;
    if (hash !== null && isForced && !isEnabled) await store({ what: 'enabled', isEnabled: true });
    timer.cancel();
  });
  return timer;
}
