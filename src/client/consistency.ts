// A mirror forwards a write to its source, and gets the change a moment after the answer. A stale
// read in between would show the old value. So a client with `consistency: 'stale'` remembers the
// highest revision that its writes were answered with, and each stale read demands it.

import { wire, type ResponseFields } from '../encoding/codec/client-protocol.ts';
import type { ConsistencyOptions } from './options.ts';

/** The fields of a read in proto/client.proto. */
export interface ConsistencyFields {
  readonly consistency: 0 | 1;
  readonly minRevision: number;
}

export type GivenConsistency = { readonly [Name in keyof ConsistencyOptions]?: ConsistencyOptions[Name] | undefined };

export const LINEARIZABLE_FIELDS: ConsistencyFields = { consistency: wire.Consistency.LINEARIZABLE, minRevision: 0 };

/** Chooses the consistency of each read of one client. */
export class ReadConsistency {
  /** Reads are stale unless their options say otherwise. */
  readonly isStale: boolean;
  #minRevision = 0;

  constructor(isStale: boolean) {
    this.isStale = isStale;
  }

  fieldsOf({ consistency, minRevision }: GivenConsistency): ConsistencyFields {
    if (consistency === undefined ? !this.isStale : consistency !== 'stale') return LINEARIZABLE_FIELDS;
    const demanded = minRevision === 0 ? 0 : Math.max(minRevision ?? 0, this.#minRevision);
    return { consistency: wire.Consistency.STALE, minRevision: demanded };
  }

  /** Later stale reads show all changes up to this revision. */
  demand(revision: number | null | undefined): void {
    if (revision && revision > this.#minRevision) this.#minRevision = revision;
  }

  wrote({ put, delete: deleted, txn, deleteUnchanged, updateOne, batch }: ResponseFields): void {
    this.demand((put ?? deleted ?? txn ?? deleteUnchanged ?? updateOne)?.revision);
    for (const { revision } of batch?.results ?? []) this.demand(revision);
  }
}
