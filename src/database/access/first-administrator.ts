// `cairn init` needs an operator who can read a data directory. With --admin-password-file, the leader of the meta group
// creates the first administrator instead. The change fails if any user exists, so it never resets a password.

import type { Timer } from '../../ports/clock.js';
import type { ClusterContext } from '../../replication/cluster/context.js';
import { everyOnMetaLeader } from '../../replication/cluster/jobs.js';
import type { Access } from './access.js';
import type { Logins } from './logins.js';

const POLL_INTERVAL_MS = 250;

export interface FirstAdministratorOptions extends Pick<ClusterContext, 'host' | 'clock' | 'logger'> {
  readonly access: Access;
  readonly logins: Logins;
  readonly password: string;
  readonly onCreated: () => void;
}

/** Tries until the cluster has a user, or until the result is cancelled. */
export function createFirstAdministrator(options: FirstAdministratorOptions): Timer {
  const { access, logins, logger } = options;
  let hash: string | null = null;
  const timer = everyOnMetaLeader(options, POLL_INTERVAL_MS, async () => {
    if (hash === null && access.known.hasUsers) return timer.cancel();
    if (!access.known.hasUsers) {
      access.refuseOnMirror();
      hash ??= await logins.hash(options.password);
      await access.change('', {
        what: 'administrator',
        name: 'admin',
        password: hash,
        isReset: false,
        key: access.newKey(),
      });
      logger.info({}, 'created the administrator "admin" from --admin-password-file');
      options.onCreated();
    }
    // As after `cairn init`, a node that requires tokens turns authentication on for all nodes.
    if (access.known.isForced) await access.change('', { what: 'enabled', isEnabled: true });
    timer.cancel();
  });
  return timer;
}
