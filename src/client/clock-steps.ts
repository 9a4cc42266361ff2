import type { ClockSteps } from '../base/clock-steps.js';
import { CALLS_OF } from './calls.js';
import type { BinaryClient } from './client.js';

/** The steps of the cluster's wall clock, as they were when the client's current connection was opened. */
export function clockStepsOf(client: BinaryClient): ClockSteps {
  const steps = CALLS_OF.get(client)?.pool.ready?.server.store?.clockSteps ?? [];
  return steps.map(({ after, revision, wallMs }) => ({
    after: after ?? 0,
    revision: revision ?? 0,
    wallMs: wallMs ?? 0,
  }));
}
