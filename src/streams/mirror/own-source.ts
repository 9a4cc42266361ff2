// A mirror diverges if `--mirror-from` leads to an unrelated cluster, but its data is still a copy of its own
// source. So it keeps looking for that source, and a corrected address costs no new data directory.

import { errorOrThrow, CairnError } from '../../base/errors.js';
import type { SourceLink } from './link.js';
import type { Role } from './role.js';
import type { Task } from './standby/task-runner.js';
import { UNRELATED } from './succession.js';

const INTERVAL_MS = 5000;

/** Null unless the mirror has met an unrelated cluster. The follower then checks the source as after any absence. */
export function searchForOwnSource(role: Role, link: SourceLink | null): Task | null {
  const { divergence, history } = role.state;
  if (link === null || divergence?.startsWith(UNRELATED) !== true) return null;
  const run = async (): Promise<void> => {
    // Without a name, no cluster lists this mirror as its standby.
    const calls = link.callEach({ standby: '', beat: {} }, INTERVAL_MS);
    const answers = await Promise.all(calls.map(({ answer }) => answer.catch(errorOrThrow)));
    const pulses = answers.flatMap((answer) => (answer instanceof CairnError ? [] : (answer.pulse ?? [])));
    const areRelated = pulses.every(
      ({ historyId, ancestors }) => historyId === history!.id || ancestors?.some(({ id }) => id === history!.id),
    );
    if (pulses.length === 0 || !areRelated) return;
    await role.setting.change((state) => (state?.divergence === divergence ? { ...state, divergence: null } : null));
  };
  return { name: 'search', intervalMs: INTERVAL_MS, run };
}
