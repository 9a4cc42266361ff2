import type { IndexUpkeep, State } from '../../../src/database/commands/state.ts';

const NO_INDEXES: IndexUpkeep = {
  rowCount: 0,
  maxRows: 0,
  isOverBudget: false,
  change: () => undefined,
  dropped: () => undefined,
  leaveOutAfter: () => undefined,
  worstChangeBytes: () => null,
  build: () => true,
  buildRow: () => undefined,
  remove: () => undefined,
};

/** What a `State` knows where a test has no schemas or indexes, and all clocks are right. */
export const PLAIN_STATE: Omit<State, 'revision' | 'read'> = {
  lastChange: 0,
  violation: () => null,
  schemaEpoch: 0,
  clockLag: 0,
  clockSteps: [],
  currentClockSteps: () => [],
  retentionStart: (revision) => revision,
  indexes: NO_INDEXES,
  etcd: null,
  term: 1,
  readQueue: () => null,
  readRange: () => 'needs-fetch',
  checkRanges: () => false,
  unchangedUntil: () => null,
  logRevision: () => 1,
};
