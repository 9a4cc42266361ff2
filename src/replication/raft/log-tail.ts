import type { Core } from './core.ts';
import { entryBytes, NO_MEMBER, type Entry } from './entry.ts';
import type { TailMessage, VoteMessage } from './message.ts';

/**
 * Sends a candidate the readable entries after the damaged part of this log. No other running member may have them, and
 * this member can neither lead nor vote for a candidate that lacks them. See README.md, "A member that lost entries".
 */
export function offerTail(core: Core, { from, lastIndex, lastTerm }: VoteMessage, term: number): void {
  const tail = core.repair?.tailBehindDamage ?? [];
  const entries = behind(tail, lastIndex, lastTerm, core.options.maxAppendBytes);
  if (entries.length === 0) return;
  const { group, id } = core;
  core.send({ type: 'tail', group, from: id, to: from, term, prevIndex: lastIndex, prevTerm: lastTerm, entries });
}

/** The entries that follow a log with this last entry: at least one, then as many as fit. */
function behind(tail: readonly Entry[], lastIndex: number, lastTerm: number, maxBytes: number): readonly Entry[] {
  const first = tail[0];
  if (first === undefined) return [];
  const start = lastIndex + 1 - first.index;
  // The entry before `first` is lost. If the candidate's last entry has the term of `first`, the
  // same leader wrote both, so `first` follows it.
  const termBefore = start === 0 ? first.term : tail[start - 1]?.term;
  if (termBefore !== lastTerm) return [];
  let end = start;
  for (let bytes = 0; end < tail.length; end++) {
    bytes += entryBytes(tail[end]!);
    if (bytes > maxBytes && end > start) break;
  }
  return tail.slice(start, end);
}

/** Appends the entries of a `tail` message. False if they do not follow this log, or if a leader is known. */
export function takeTail(core: Core, { prevIndex, prevTerm, entries }: TailMessage): boolean {
  const { log, leader } = core;
  if (leader !== NO_MEMBER || log.lastIndex !== prevIndex || log.lastTerm !== prevTerm) return false;
  for (const entry of entries) core.append(entry);
  return entries.length > 0;
}
