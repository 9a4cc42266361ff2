import { AssertionFailure } from '../base/assert.js';
import { CairnError } from '../base/errors.js';
import type { Plan, Planner, Planning } from './plan.js';

function scanPlan({ request: { index }, order }: Planning): Plan {
  if (typeof index === 'string') throw new CairnError('index_not_found', `there is no index "${index}"`);
  if (index === true) throw new CairnError('index_refused', 'no index fits this query');
  return { index: null, order: order ?? [], sortsInMemory: order !== null && order.length > 0 };
}

/** The planner of a node without indexes. */
export const SCAN_PLANNER: Planner = {
  choose: scanPlan,
  explain(planning) {
    const { sortsInMemory } = scanPlan(planning);
    return { plan: { index: null, ...(planning.request.kind === 'query' && { sortsInMemory }) }, rejected: [] };
  },
  suggest: () => Promise.resolve(null),
  open() {
    throw new AssertionFailure('a scan reads no index');
  },
};
