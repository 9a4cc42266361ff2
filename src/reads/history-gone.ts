import { CairnError } from '../base/errors.js';
import type { Engine } from '../engine/engine.js';
import type { Revision } from '../lsm/row-key.js';

export function historyGone(revision: Revision, floor: Revision): CairnError {
  return new CairnError('history_gone', `revision ${revision} is below the history floor ${floor}`, {
    extra: { minRevision: floor },
  });
}

/**
 * Throws if the history at `revision` is gone. That can happen although it is pinned: a snapshot
 * from another node waits only some seconds for readers.
 */
export function mustBeKept(engine: Pick<Engine, 'keptFrom'>, revision: Revision): void {
  if (revision < engine.keptFrom) throw historyGone(revision, engine.keptFrom);
}
