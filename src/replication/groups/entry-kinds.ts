import type { LoggedEntry } from '../../storage/log/entry-reader.ts';
import type { Entry, EntryKind } from '../raft/entry.ts';

/**
 * The log stores the kind of an entry as its index here. A normal entry has rows (rows.ts), a
 * config entry a Raft configuration (raft/configuration-codec.ts).
 */
const KINDS: readonly EntryKind[] = ['noop', 'normal', 'config'];
export const ENTRY_WRITE = 1;

/** The kind's number in the log. */
export function entryKindOf(kind: EntryKind): number {
  return kind === 'normal' ? ENTRY_WRITE : KINDS.indexOf(kind);
}

/**
 * Flags an entry that tail-copy.ts has copied to the end of the log. A copy can span many log records, and is valid
 * only if its last entry is present. That entry also has the flag COPY_ENDS.
 */
export const COPIED = 0x40;
export const COPY_ENDS = 0x80;

/** Undefined if this version does not know the number. */
export function kindOfEntry(number: number): EntryKind | undefined {
  return KINDS[number & ~(COPIED | COPY_ENDS)];
}

/** Null if this version does not know the kind of an entry. */
export function asEntries(found: readonly LoggedEntry[]): Entry[] | null {
  const entries: Entry[] = [];
  for (const { term, index, revision, kind, data } of found) {
    const known = kindOfEntry(kind);
    if (known === undefined) return null;
    entries.push({ term, index, kind: known, revision, data });
  }
  return entries;
}
