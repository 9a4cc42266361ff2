import type { Revision } from '../lsm/row-key.js';
import type { Age, Attempt } from './attempt.js';
import { decodeCommitRecord, decodeLockClaim, type CommitRecord, type LockClaim } from './records.js';

// Rows of the namespace TRANSACTIONS that are not deleted yet. Every replica has them in memory, and
// only leaders and readers look into them. So a row is decoded when somebody does.

/** Keys that an attempt keeps from others in one partition. */
export class OpenIntent {
  readonly attempt: Attempt;
  /** Of the lock's entry. */
  readonly revision: Revision;
  /** When this node has heard of it. */
  readonly sinceMs: number;
  /** The term in which this node has appended its end, as leader; 0 if it has not. */
  endingTerm = 0;
  /** Until then its end waits for an entry to share. */
  endDueMs = -Infinity;
  /** This node is asking the home what became of the attempt. */
  isAskedAbout = false;
  /** Its keys are in the index of `OpenRecords`. */
  isIndexed = false;
  readonly #row: Uint8Array;
  #claim: LockClaim | null = null;

  /** The bytes of `row` must not change. */
  constructor(attempt: Attempt, row: Uint8Array, revision: Revision, sinceMs: number) {
    this.attempt = attempt;
    this.#row = row;
    this.revision = revision;
    this.sinceMs = sinceMs;
  }

  get age(): Age {
    return this.#read().age;
  }

  get keys(): readonly Uint8Array[] {
    return this.#read().keys;
  }

  #read(): LockClaim {
    return (this.#claim ??= decodeLockClaim(this.#row));
  }
}

/** A committed transaction whose locks elsewhere may still be there. */
export class OpenCommitRecord {
  readonly attempt: Attempt;
  /** Of the transaction. */
  readonly revision: Revision;
  /** When this node has heard of it, or has last told its partitions. Infinity while it tells them. */
  toldMs: number;
  readonly #row: Uint8Array;

  /** As for `OpenIntent`. */
  constructor(attempt: Attempt, row: Uint8Array, revision: Revision, sinceMs: number) {
    this.attempt = attempt;
    this.#row = row;
    this.revision = revision;
    this.toldMs = sinceMs;
  }

  read(): CommitRecord {
    return decodeCommitRecord(this.#row);
  }
}
