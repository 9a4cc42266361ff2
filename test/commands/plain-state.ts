import type { State } from '../../src/commands/state.js';

/** What a `State` knows where a test has no schemas, and all clocks are right. */
export const PLAIN_STATE: Pick<State, 'violation' | 'schemaEpoch' | 'clockLag' | 'lastChange'> = {
  lastChange: 0,
  violation: () => null,
  schemaEpoch: 0,
  clockLag: 0,
};
