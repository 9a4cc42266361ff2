import { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { Engine } from './engine.ts';
import type { RevisionPin } from './tree/history.ts';

export function historyGone(revision: Revision, floor: Revision): CairnError {
  return new CairnError(
    'history_gone',
    `revision ${revision} is no longer in the history, which begins at revision ${floor}`,
    {
      extra: { minRevision: floor },
    },
  );
}

/** Keeps the versions at `revision` from compaction. Throws `history_gone` if it is too late. */
export function pinHistory(engine: Pick<Engine, 'history'>, revision: Revision): RevisionPin {
  if (revision < engine.history.floor) throw historyGone(revision, engine.history.floor);
  return engine.history.pin(revision);
}

/**
 * Throws if the history at `revision` is gone. That can happen although it is pinned: a snapshot
 * from another node waits only some seconds for readers.
 */
export function mustBeKept(engine: Pick<Engine, 'history'>, revision: Revision): void {
  if (revision < engine.history.keptFrom) throw historyGone(revision, engine.history.keptFrom);
}
