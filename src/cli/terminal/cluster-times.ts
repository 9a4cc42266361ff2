// A command talks to one cluster, so all of its times are converted with the steps of that cluster's wall clock.
import { NO_STEPS, type ClockSteps } from '../../base/clock-steps.ts';

let current: ClockSteps = NO_STEPS;

/** None until the command has connected. */
export function clusterClockSteps(): ClockSteps {
  return current;
}

export function useClockSteps(steps: ClockSteps): void {
  current = steps;
}
