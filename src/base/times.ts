/**
 * A timestamp of the cluster's hybrid clock (groups/revision-clock.ts), an integer in [0, 2^53).
 * Each entry of a log has one, and so has each version of a key that the entry writes. A *read
 * timestamp* is a revision that a read uses: it sees the newest versions at or below it.
 */
export type Revision = number;

/** 2025-01-01T00:00:00Z: revisions count milliseconds from here, so that they stay exact until 2094. */
export const REVISION_EPOCH_MS = 1_735_689_600_000;
/** Revisions within one millisecond. */
export const REVISIONS_PER_MS = 4096;
/**
 * The rate of the revision clock while it is ahead of the wall clock, after a crash or a backward clock step. It runs at
 * 15/16 of real time, so the wall clock makes up the 3 s of a crash in 48 s.
 */
export const REVISIONS_PER_MS_AHEAD: number = (REVISIONS_PER_MS * 15) / 16;

/** A ttl is one millisecond to 31 years, so that the expiry is within the range of revisions. */
export const MIN_TTL_SECONDS = 0.001;
export const MAX_TTL_SECONDS = 1_000_000_000;

const RFC_3339 = /^(\d{4}-\d\d-\d\d)[Tt](?:[01]\d|2[0-4]):\d\d:\d\d(?:\.\d+)?(?:[Zz]|[+-]\d\d:\d\d)$/;
const DURATION = /^(\d+(?:\.\d+)?(?:[eE][+-]?\d+)?)(ms|s|m|h|d)?$/;
const UNITS_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

export type DurationUnit = keyof typeof UNITS_MS;

export function revisionAtMs(wallMs: number): number {
  return Math.max(0, (wallMs - REVISION_EPOCH_MS) * REVISIONS_PER_MS);
}

/**
 * The timestamp that a time names, wherever a user gives one: the last revision of its millisecond.
 * So it includes every write that is printed with this time. 0 before the epoch.
 */
export function readTimestampAtMs(wallMs: number): number {
  return Math.max(0, revisionAtMs(Math.floor(wallMs) + 1) - 1);
}

export function revisionToMs(revision: number): number {
  return Math.floor(revision / REVISIONS_PER_MS) + REVISION_EPOCH_MS;
}

/** An RFC 3339 time in milliseconds since the Unix epoch; NaN for anything else. 24:00:00 ends a day. */
export function timeToMs(text: string): number {
  const day = RFC_3339.exec(text)?.[1];
  return day !== undefined && isDay(day) ? Date.parse(text) : Number.NaN;
}

/** `Date.parse` takes 2026-02-30 as 2 March, so the day of the month must come back. */
function isDay(day: string): boolean {
  return new Date(`${day}T00:00:00Z`).getUTCDate() === Number(day.slice(-2));
}

/**
 * Reads every duration that a user gives: 90, 500ms, 10m, 1.5h or 30d. The result has `unit`, and
 * so has a bare number. NaN for other text.
 */
export function parseDuration(text: string, unit: DurationUnit): number {
  const match = DURATION.exec(text);
  if (match === null) return Number.NaN;
  const count = Number(match[1]);
  const given = (match[2] ?? unit) as DurationUnit;
  // The rounding keeps 1.1h from becoming 3960.0000000000005 seconds.
  const value = given === unit ? count : Number(((count * UNITS_MS[given]) / UNITS_MS[unit]).toPrecision(15));
  return Number.isFinite(value) ? value : Number.NaN;
}

/** The whole milliseconds of a duration, where a bare number is seconds. */
export function secondsOrDurationToMs(text: string): number {
  return Math.round(parseDuration(text, 's') * 1000);
}

/** The whole milliseconds of a duration where a bare number would be ambiguous, and so gives NaN. */
export function durationToMs(text: string): number {
  return /\d$/.test(text) ? Number.NaN : Math.round(parseDuration(text, 'ms'));
}

export function isoTime(milliseconds: number): string {
  return new Date(milliseconds).toISOString();
}

/** The longest interval between progress events that a watch may request. */
export const MAX_PROGRESS_SECONDS = 60;
