import { readTimestampAtTime, type ClockSteps } from '../../../../base/clock-steps.ts';
import { invalidRequest } from '../../../../base/errors.ts';
import { timeToMs, type Revision } from '../../../../base/times.ts';
import type { ReadOptions } from '../../../../database/reads/scan.ts';
import { decodePercent } from './key.ts';
import { TTL_REMEDY } from './ttl.ts';

export type Query = ReadonlyMap<string, string>;
export const EMPTY_QUERY: Query = new Map();
/** Each GET at an edge has this query, so it is not parsed, and a handler knows it by its identity. */
export const STALE_QUERY: Query = new Map([['consistency', 'stale']]);

/**
 * Parses a query; `+` is a space. Throws `invalid_request` for an unknown name, and for one that
 * comes twice, unless it is `repeatable`: `allValues` has the others.
 */
export function parseUrlQuery(text: string | undefined, known: ReadonlySet<string>, repeatable = ''): Query {
  if (text === undefined || text === '') return EMPTY_QUERY;
  if (text === 'consistency=stale' && known.has('consistency')) return STALE_QUERY;
  const query = new Map<string, string>();
  // `split` would call into the runtime, which costs more than the rest of this loop.
  for (let start = 0, end = 0; start < text.length; start = end + 1) {
    end = text.indexOf('&', start);
    if (end === -1) end = text.length;
    const part = text.slice(start, end);
    if (part === '') continue;
    const equals = part.indexOf('=');
    const name = decode(equals === -1 ? part : part.slice(0, equals), 'a parameter name');
    if (!known.has(name)) {
      const expected = known.size === 0 ? 'no parameters' : `parameters ${[...known].join(', ')}`;
      const remedy = name === 'ttl' ? `; ${TTL_REMEDY}` : '';
      throw invalidRequest(`expected ${expected}; found "${name}"${remedy}`);
    }
    if (query.has(name) && name === repeatable) continue;
    if (query.has(name)) throw invalidRequest(`the parameter "${name}" appears twice`);
    query.set(name, equals === -1 ? '' : decode(part.slice(equals + 1), `parameter "${name}"`));
  }
  return query;
}

/** All values of a parameter in a query that `parseUrlQuery` has accepted. */
export function allValues(text: string | undefined, name: string): string[] {
  const parts = (text ?? '').split('&').filter((part) => part === name || part.startsWith(`${name}=`));
  return parts.map((part) => decode(part.slice(name.length + 1), `parameter "${name}"`));
}

function decode(text: string, what: string): string {
  return decodePercent(text.includes('+') ? text.replaceAll('+', ' ') : text, what, 'invalid_request');
}

/** Accepts true, false, 1 and 0. Missing means false, no value (`?reverse`) means true. */
export function booleanParameter(query: Query, name: string): boolean {
  const value = query.get(name);
  if (value === undefined || value === 'false' || value === '0') return false;
  if (value === 'true' || value === '1' || value === '') return true;
  throw invalidRequest(`${name}: expected true or false, found "${value}"`);
}

/** The bounds have the names of a JSON Schema, so that they can describe the parameter too. */
export function integerParameter(
  query: Query,
  name: string,
  bounds: Record<'minimum' | 'maximum' | 'default', number>,
): number {
  const text = query.get(name) ?? String(bounds.default);
  if (/^\d+$/.test(text) && Number(text) >= bounds.minimum && Number(text) <= bounds.maximum) return Number(text);
  throw invalidRequest(
    `${name}: expected a whole number from ${bounds.minimum} to ${bounds.maximum}, found "${text.slice(0, 40)}"`,
  );
}

/** How old the answer to a read may be. It is empty for a linearizable read. */
export type Consistency = Pick<ReadOptions, 'consistency' | 'minRevision'>;
export const LINEARIZABLE: Consistency = {};
export const STALE: Consistency = { consistency: 'stale' };

/** Reads `?consistency=` and `?minRevision=`. A linearizable read includes every acknowledged revision anyway. */
export function consistencyOf(query: Query): Consistency {
  const text = query.get('minRevision') ?? '0';
  const minRevision = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(minRevision)) {
    throw invalidRequest(`minRevision: expected the revision of a write, found "${text}"`);
  }
  if (!isStaleRead(query)) return LINEARIZABLE;
  return minRevision === 0 ? STALE : { consistency: 'stale', minRevision };
}

/** `?consistency=`: true for `stale`. */
function isStaleRead(query: Query): boolean {
  const value = query.get('consistency');
  if (value === undefined || value === 'linearizable') return false;
  if (value === 'stale') return true;
  throw invalidRequest(`consistency: expected linearizable or stale, found "${value}"`);
}

/** The header that a stale read adds to its answer, with its line break; else ''. */
export function stalenessHeader(isStale: boolean, stalenessMs: number | undefined): string {
  // The service leaves the staleness out when its answer can't lag.
  return isStale ? `\r\nX-Cairn-Staleness-Ms: ${stalenessMs ?? 0}` : '';
}

/** What turns a time into a revision of this store. */
export interface StoreTimes {
  storeBegin(): Revision;
  clockSteps(): ClockSteps;
}

/** A time before `storeBegin` shows the empty store. Throws `invalid_request` if the time is ambiguous. */
export function timestampAtTime(store: StoreTimes, timeMs: number): Revision {
  return Math.max(1, store.storeBegin(), readTimestampAtTime(store.clockSteps(), timeMs));
}

/**
 * Parses a revision or an RFC 3339 time; 0 if the parameter is absent. A revision before `storeBegin` belongs to another
 * store, and the service rejects it.
 */
export function timestampParameter(query: Query, store: StoreTimes, name: 'at' | 'since' = 'at'): Revision {
  const value = query.get(name);
  if (value === undefined) return 0;
  if (/^\d+$/.test(value)) {
    const revision = Number(value);
    if (!Number.isSafeInteger(revision)) {
      throw invalidRequest(`${name}: revision ${value} is in the future`);
    }
    // The service reads 0 as "now". Revision 1 shows the same as 0: the empty store.
    return Math.max(1, revision);
  }
  // A plus sign that the client did not encode has become a space.
  const milliseconds = timeToMs(value.replace(' ', '+'));
  if (Number.isNaN(milliseconds)) {
    throw invalidRequest(`${name}: expected a revision or an RFC 3339 time, found "${value}"`);
  }
  return timestampAtTime(store, milliseconds);
}
