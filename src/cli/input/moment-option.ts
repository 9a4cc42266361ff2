import { InvalidArgumentError, Option } from 'commander';
import { durationToMs, readTimestampAtMs, timeToMs } from '../../base/times.js';
import { HistoryGoneError } from '../../client/index.js';
import { say, timeOf, type Terminal } from '../terminal/output.js';

const FORMS = 'a revision, a time such as 2026-11-22T19:45:17Z, or how long ago, such as 10m';

/** An option that takes a moment in the past. */
export function revisionOption(flag: string, description: string): Option {
  return new Option(`${flag} <when>`, `${description}: ${FORMS}`).argParser(pastRevision);
}

/** A moment in the past, and whether it was named by its revision and not by a time. */
export interface Moment {
  readonly revision: number;
  readonly isExact: boolean;
}

/** An option like `revisionOption` whose value is a Moment. */
export function momentOption(flag: string, description: string): Option {
  return revisionOption(flag, description).argParser(pastMoment);
}

export function pastMoment(text: string): Moment {
  return { revision: pastRevision(text), isExact: /^\d+$/.test(text) };
}

/**
 * Returns the `at` of a read. For a time before the store was created, the read sees an empty store and the user is
 * told so. A revision from that time belongs to another store, so the read rejects it. `probe` makes a small read that
 * the user has the right to.
 */
export async function readAt(
  terminal: Terminal,
  moment: Moment | undefined,
  probe: (at: number) => Promise<unknown>,
): Promise<{ readonly at?: number }> {
  if (moment === undefined) return {};
  try {
    if (!moment.isExact) await probe(moment.revision);
    return { at: moment.revision };
  } catch (error) {
    if (!(error instanceof HistoryGoneError) || error.extra['storeBegin'] !== error.minRevision) throw error;
    say(terminal, `The store was created at ${timeOf(error.minRevision)}, and had no keys before then.`);
    return { at: error.minRevision };
  }
}

/** A parser for commander. Returns a revision. */
export function pastRevision(text: string): number {
  const revision = /^\d+$/.test(text) ? Number(text) : readTimestampAtMs(momentMs(text));
  // A read takes 0 as "now".
  if (Number.isSafeInteger(revision) && revision > 0) return revision;
  throw new InvalidArgumentError(`expected ${FORMS}; found "${text}"`);
}

function momentMs(text: string): number {
  const agoMs = text === 'now' ? 0 : durationToMs(text);
  return Number.isNaN(agoMs) ? timeToMs(text) : Date.now() - agoMs;
}
