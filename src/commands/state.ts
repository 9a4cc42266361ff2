import type { CairnError } from '../base/errors.js';
import type { Revision } from '../lsm/row-key.js';
import type { Key } from './key.js';

/**
 * The latest state of one partition, unapplied writes included, at the instant of the evaluation.
 */
export interface State {
  /**
   * The revision for an answer that writes nothing, at least 1. At this revision all keys are as
   * `read` has returned them.
   */
  readonly revision: Revision;
  /**
   * The key's version; null if it is absent, NOT_HERE if it must be read from disk first. Valid
   * until the next call. `namespace`: USER_DATA by default.
   */
  read(key: Key, namespace?: number): Version | null;
  /** The revision of the newest version that the last `read` met, also of a deletion. 0: there was none. */
  readonly lastChange: Revision;
  /** The error of a write that would store a value against the schema of its key's prefix, or null. */
  violation(key: Key, value: ValueToStore): CairnError | null;
  /** Of the schemas that `violation` knows. */
  readonly schemaEpoch: number;
  /** As `GroupHost.clockLag`. Everything that is kept for a time is kept so much longer. */
  readonly clockLag: Revision;
}

export interface ValueToStore {
  readonly value: Uint8Array;
  readonly contentType: string;
}

export interface Version {
  readonly revision: Revision;
  /** The record (lsm/record.ts) is `bytes[recordStart .. recordStart + recordLength)`. */
  readonly bytes: Uint8Array;
  readonly recordStart: number;
  readonly recordLength: number;
}

/**
 * Stands for a version that is not in memory. `evaluate` then returns 'needs-fetch'.
 */
export const NOT_HERE: Version = { revision: -1, bytes: new Uint8Array(0), recordStart: 0, recordLength: 0 };

/** The caller must read keys from disk and evaluate the command again. */
export type NeedsFetch = 'needs-fetch';
