import { InvalidArgumentError, Option } from 'commander';
import { readTimestampAtTime } from '../../base/clock-steps.ts';
import { clusterClockSteps } from '../terminal/cluster-times.ts';
import { durationToMs, readTimestampAtMs, timeToMs } from '../../base/times.ts';
import { HistoryGoneError } from '../../client/index.ts';
import { say, timeOf, type Terminal } from '../terminal/output.ts';

const FORMS = 'a revision, a time such as 2026-11-22T19:45:17Z, or how long ago, such as 10m';

/** A moment in the past. Only the cluster can tell the revision of a time, so `revisionOf` comes after connecting. */
export type Moment = { readonly revision: number } | { readonly timeMs: number };

/** An option that takes a moment in the past. */
export function momentOption(flag: string, description: string): Option {
  return new Option(`${flag} <when>`, `${description}: ${FORMS}`).argParser(pastMoment);
}

/** A parser for commander. */
export function pastMoment(text: string): Moment {
  const moment = /^\d+$/.test(text) ? { revision: Number(text) } : { timeMs: momentMs(text) };
  const revision = 'timeMs' in moment ? readTimestampAtMs(moment.timeMs) : moment.revision;
  // A read takes 0 as "now".
  if (Number.isSafeInteger(revision) && revision > 0) return moment;
  throw new InvalidArgumentError(`expected ${FORMS}; found "${text}"`);
}

/** Throws `invalid_request` if the moment is an ambiguous time. */
export function revisionOf(moment: Moment): number {
  return 'timeMs' in moment ? readTimestampAtTime(clusterClockSteps(), moment.timeMs) : moment.revision;
}

/**
 * Returns the `at` of a read. For a time before the store was created, the read sees an empty store and the user is
 * told so. A revision from that time belongs to another store, so the read rejects it. `probe` makes a small read that
 * the user has the right to.
 */
export async function resolveMoment(
  terminal: Terminal,
  moment: Moment | undefined,
  probe: (at: number) => Promise<unknown>,
): Promise<{ readonly at?: number }> {
  if (moment === undefined) return {};
  const at = revisionOf(moment);
  try {
    if ('timeMs' in moment) await probe(at);
    return { at };
  } catch (error) {
    if (!(error instanceof HistoryGoneError) || error.extra['storeBegin'] !== error.minRevision) throw error;
    say(terminal, `The store was created at ${timeOf(error.minRevision)}, and had no keys before then.`);
    return { at: error.minRevision };
  }
}

function momentMs(text: string): number {
  const agoMs = text === 'now' ? 0 : durationToMs(text);
  return Number.isNaN(agoMs) ? timeToMs(text) : Date.now() - agoMs;
}
