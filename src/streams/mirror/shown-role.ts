import { CairnError } from '../../base/errors.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { MirrorRole } from '../../replication/cluster/mirror-role.js';
import { highestRevisionIn } from './apply-step.js';
import type { Role } from './role.js';

/** The role as the layers below see it: settings, logins, index builds, backups and feeds. */
export function shownRole(role: Role, engine: Pick<Engine, 'read'>): MirrorRole {
  return {
    get isMirror() {
      return role.isMirror;
    },
    get isEdge() {
      return role.isMirror && !role.state.isStandby;
    },
    get isSettled() {
      return role.setting.isSettled;
    },
    get jobHold() {
      return role.jobHold;
    },
    confirm: () => (role.isKnown && role.state.epoch === 0 && !role.isMirror ? null : role.latest()),
    changeRefusal: (what) =>
      role.isMirror ? new CairnError('read_only', `this cluster is a mirror, so ${what} must go to its source`) : null,
    async highestRevision(group) {
      // A former source has rows that no step has counted. Its mark is stored after all partitions have learnt of them.
      const { mark, copy } = role.state;
      if (mark === null && copy === null) return null;
      // A compaction here may have dropped values that expired before the mark, which other replicas still have.
      return Math.max(await highestRevisionIn(engine, group), role.state.mark?.revision ?? 0);
    },
  };
}
