/**
 * Identifies one member of one group: `term * MEMBERS_PER_TERM + n`. `term` is the term of the
 * configuration entry that added the member, `n` counts the members that this term's leader added.
 * A term has one leader, so no id is given twice. An index would be used again after a truncation.
 */
export type MemberId = number;

export const NO_MEMBER: MemberId = 0;
/** The first members of a group have the ids 1, 2, 3... of term 0. */
export const MEMBERS_PER_TERM = 65_536;

export type EntryKind = 'normal' | 'noop' | 'config';

export interface Entry {
  readonly term: number;
  readonly index: number;
  readonly kind: EntryKind;
  /** Hybrid-logical timestamp below 2^53; ascends in a log. */
  readonly revision: number;
  /** A command, nothing, or an encoded configuration. */
  readonly data: Uint8Array;
}

/** Added to the size of each entry, so that byte limits also apply to empty entries. */
export const ENTRY_OVERHEAD_BYTES = 32;

export function entryBytes(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

export const NO_DATA: Uint8Array = new Uint8Array(0);
