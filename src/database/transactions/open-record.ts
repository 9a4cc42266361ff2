import type { Revision } from '../../base/times.ts';
import type { Retry } from '../commands/command.ts';
import type { Attempt } from './attempt.ts';
import type { Age } from '../writes/step.ts';
import { decodeCommitRecord, decodeIntentHeader, type CommitRecord, type IntentHeader } from './records.ts';

// Rows of the namespace TRANSACTIONS that are not deleted yet. Every replica has them in memory,
// but only leaders and readers look into them, so they are decoded lazily.

/** The intent of an attempt in one partition. */
export class OpenIntent {
  readonly attempt: Attempt;
  /** The revision of the intent's entry. */
  readonly revision: Revision;
  /** When this node has applied or read it. */
  readonly sinceMs: number;
  /** The term in which this node, as leader, has appended its resolve; 0 if it has not. */
  resolvingTerm = 0;
  /** Until then its resolve waits for an entry to share. */
  resolveDueMs = -Infinity;
  /** Until then this node does not ask for the outcome of the attempt. Infinity while it asks. */
  askDueMs = -Infinity;
  /** The idempotency key or session of its request. The row lacks it, so only the node that has appended the row knows it. */
  retry: Retry | undefined | 'not-known' = 'not-known';
  /** Its keys are in the index of `OpenRecords`. */
  isIndexed = false;
  readonly #row: Uint8Array;
  #header: IntentHeader | null = null;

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

  get writtenKeys(): readonly Uint8Array[] {
    return this.#read().writtenKeys;
  }

  /** False if the intent only locks ranges. Its resolve then changes nothing, so no reader depends on its outcome. */
  get mayWrite(): boolean {
    return this.keys.length > 0;
  }

  get ranges(): IntentHeader['ranges'] {
    return this.#read().ranges;
  }

  #read(): IntentHeader {
    return (this.#header ??= decodeIntentHeader(this.#row));
  }
}

/** A committed transaction whose intents may not all be resolved. */
export class OpenCommitRecord {
  readonly attempt: Attempt;
  /** The revision of the transaction. */
  readonly revision: Revision;
  /** When this node has applied it, or last notified its participants. Infinity while it does. */
  notifiedMs: number;
  readonly #row: Uint8Array;

  /** The bytes of `row` must not change. */
  constructor(attempt: Attempt, row: Uint8Array, revision: Revision, sinceMs: number) {
    this.attempt = attempt;
    this.#row = row;
    this.revision = revision;
    this.notifiedMs = sinceMs;
  }

  read(): CommitRecord {
    return decodeCommitRecord(this.#row);
  }
}
